package systemd

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// mysqld also sends systemd notifications, so it must not inherit the socket. A re-executed node
// must inherit it.
func TestNotifySocketIsHiddenFromChildren(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notify")
	l, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	t.Setenv(notifySocket, path)
	s := Find()
	if v, ok := os.LookupEnv(notifySocket); ok {
		t.Errorf("children get %s=%s", notifySocket, v)
	}
	if !slices.Contains(s.Environ(), notifySocket+"="+path) {
		t.Error("a re-executed node does not inherit the socket")
	}
	s.Notify(slog.Default(), "READY=1")
	b := make([]byte, 64)
	if n, err := l.Read(b); err != nil || string(b[:n]) != "READY=1" {
		t.Errorf("%q, %v", b[:n], err)
	}
}

// The node reads its log for ten minutes, and then its start hangs. The timeout must be extended
// only during the reading.
func TestStartTimeoutIsExtendedOnlyWhileReadingLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reading = 10 * time.Minute
		ctx, cancel := context.WithTimeout(t.Context(), 2*reading)
		defer cancel()
		began := time.Now()
		deadline := began.Add(90 * time.Second)
		ExtendStart(ctx, func() uint64 { return uint64(min(time.Since(began), reading).Seconds()) << 20 }, func(state string) {
			if state != "EXTEND_TIMEOUT_USEC=90000000" || time.Now().After(deadline) {
				t.Errorf("got %s after %v", state, time.Since(began))
			}
			deadline = time.Now().Add(startExtension)
		})
		if got := deadline.Sub(began); got != reading+startExtension {
			t.Errorf("systemd gives up after %v", got)
		}
	})
}
