package control

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestTimelineReportsEachPhaseOnce(t *testing.T) {
	var out bytes.Buffer
	at := time.Unix(100, 0)
	tl := timeline{log: slog.New(slog.NewTextHandler(&out, nil))}
	tl.mark(markReady, at) // ignored, because no promotion has begun
	tl.begin("the old leader is gone", at)
	tl.mark(markElected, at.Add(time.Second))
	tl.mark(markElected, at.Add(2*time.Second))
	tl.mark(markEpoch, at.Add(1500*time.Millisecond))
	tl.finish(at.Add(3*time.Second), 9)
	tl.finish(at.Add(4*time.Second), 9)
	for _, want := range []string{"epoch=9", "duration=3s", "phases.elected=1s", "phases.epoch_chosen=500ms", "phases.gate_open=1.5s"} {
		if strings.Count(out.String(), want) != 1 {
			t.Errorf("no single %q in %s", want, out.String())
		}
	}
}
