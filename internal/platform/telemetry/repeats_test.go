package telemetry

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// A repeated record neither floods the log nor suppresses other records.
func TestRepeatedLogMessagesAreSuppressed(t *testing.T) {
	var b bytes.Buffer
	log, err := NewLogger(&b, LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	node := log.With(KeyNode, 1)
	for i := range 1000 {
		node.Warn("connection refused", KeyClient, "10.0.0.1:"+strings.Repeat("7", i%4+1), KeyReason, "wrong_secret")
		node.Info("asked", KeyCount, i)
	}
	node.Warn("connection refused", KeyClient, "10.0.0.1:1", KeyReason, "wrong_cluster")
	out := b.String()
	if n := strings.Count(out, "wrong_secret"); n != repeatWarn {
		t.Errorf("%d warnings", n)
	}
	if n := strings.Count(out, "msg=asked"); n != repeatInfo {
		t.Errorf("%d notes", n)
	}
	if n := strings.Count(out, KeyQuietUntil+"="); n != 2 {
		t.Errorf("%d records say that there will be no more like them", n)
	}
	if !strings.Contains(out, "wrong_cluster") {
		t.Error("another reason is left out")
	}
	b.Reset()
	later := slog.NewRecord(time.Now().Add(repeatWindow), slog.LevelWarn, "connection refused", 0)
	later.Add(KeyClient, "10.0.0.1:9", KeyReason, "wrong_secret")
	if err := node.Handler().Handle(context.Background(), later); err != nil || !strings.Contains(b.String(), "left_out=980") {
		t.Errorf("after a while: %s, %v", b.String(), err)
	}
}
