package control

import (
	"testing"
	"time"
)

func TestDrainIsExtendedWhileSessionsMigrate(t *testing.T) {
	start := time.Now()
	var p requests
	p.ask(&switchover{deadline: start.Add(16 * time.Second), drain: 2 * time.Second})
	p.switchover.approached(false, start)
	for _, step := range []struct {
		progress time.Time
		want     time.Duration
	}{
		{time.Time{}, 2 * time.Second},
		{start.Add(time.Second), 2 * time.Second},
		{start.Add(1900 * time.Millisecond), 2400 * time.Millisecond},
		{start.Add(7900 * time.Millisecond), 8 * time.Second},
	} {
		p.extendDrain(step.progress)
		if got := p.at(start).DrainLeft; got != step.want {
			t.Errorf("progress after %v: the drain ends after %v, want %v", step.progress.Sub(start), got, step.want)
		}
	}
}
