package agent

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

func newTestVisitLog(t *testing.T) *visitLog {
	l := newVisitLog(filepath.Join(t.TempDir(), "clients.log"), 2, slog.New(slog.DiscardHandler), func(string) paxos.NodeID { return 1 })
	l.on.Store(true)
	return l
}

// Clients that come faster than the disk takes lines cost neither memory nor time, and the file says
// how many are missing. What they send breaks no line.
func TestClientsAreWrittenDown(t *testing.T) {
	l := newTestVisitLog(t)
	v := proxy.Visit{
		Kind: proxy.LoginRefused, At: time.Now(), Client: netip.MustParseAddrPort("10.1.2.3:50412"), Port: "rw", User: "a\n\xff\"" + strings.Repeat("x", 1000), TLS: true,
		Server: "db1:3306", Connection: 4711, Lasted: time.Second, Code: 1045, Reason: "Access denied",
	}
	for range maxVisits + 7 {
		l.note(v)
	}
	go l.run(t.Context())
	var lines []map[string]any
	testenv.Eventually(t, "all lines", func() bool {
		lines = linesOf(t, l.path)
		return len(lines) > maxVisits
	})
	if got := lines[0]; got["event"] != "refused" || got["client"] != "10.1.2.3:50412" || got["session"] != "1:4711" || got["tls"] != true || got["code"] != 1045.0 ||
		!strings.HasPrefix(got["user"].(string), "a\n?\"xx") || len(got["user"].(string)) > maxVisitText {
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
			return lines // being written
		}
		lines = append(lines, line)
	}
	return lines
}

// While nobody wants it nothing is kept.
func TestClientsAreNotWrittenDown(t *testing.T) {
	l := newTestVisitLog(t)
	l.on.Store(false)
	l.note(proxy.Visit{})
	if len(l.wait) != 0 {
		t.Error("a client is waiting to be written down")
	}
}
