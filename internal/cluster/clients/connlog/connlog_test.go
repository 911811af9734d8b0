package connlog

import (
	"bufio"
	"encoding/json"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

func newTestConnectionLog(t *testing.T) *Log {
	l := New(filepath.Join(t.TempDir(), "clients.log"), 2, slog.New(slog.DiscardHandler), func(string) paxos.NodeID { return 1 })
	l.On.Store(true)
	return l
}

// If clients connect faster than lines can be written, lines are dropped without blocking, and the
// file records how many. Client-supplied text cannot break the line format.
func TestConnectionLogDropsLinesUnderOverload(t *testing.T) {
	l := newTestConnectionLog(t)
	v := proxy.ConnectionEvent{
		Kind: proxy.LoginRefused, At: time.Now(), Client: netip.MustParseAddrPort("10.1.2.3:50412"),
		Port: "rw", User: "a\n\xff\"" + strings.Repeat("x", 1000), TLS: true,
		Server: "db1:3306", Connection: 4711, Lasted: time.Second, Code: 1045, Reason: "Access denied",
	}
	for range maxQueuedLines + 7 {
		l.Enqueue(v)
	}
	go l.Run(t.Context())
	var lines []map[string]any
	testenv.Eventually(t, "all lines", func() bool {
		lines = linesOf(t, l.path)
		return len(lines) > maxQueuedLines
	})
	if got := lines[0]; got["event"] != "refused" || got["client"] != "10.1.2.3:50412" ||
		got["session"] != "1:4711" || got["tls"] != true || got["code"] != 1045.0 ||
		!strings.HasPrefix(got["user"].(string), "a\n?\"xx") || len(got["user"].(string)) > maxFieldBytes {
		t.Errorf("%v", got)
	}
	if got := lines[1]; got["event"] != "left_out" || got["count"] != 7.0 {
		t.Errorf("%v", got)
	}
}

func linesOf(t *testing.T, path string) (lines []map[string]any) {
	t.Helper()
	f, err := os.Open(path)
	if os.IsNotExist(err) {
		return nil
	} else if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		var line map[string]any
		if json.Unmarshal(s.Bytes(), &line) != nil {
			return lines // the last line is still being written
		}
		lines = append(lines, line)
	}
	return lines
}

// Nothing is queued while the connection log is disabled.
func TestDisabledConnectionLogQueuesNothing(t *testing.T) {
	l := newTestConnectionLog(t)
	l.On.Store(false)
	l.Enqueue(proxy.ConnectionEvent{})
	if len(l.queue) != 0 {
		t.Error("an event was queued")
	}
}
