package proxy

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/state"
)

func TestErrorNamesTheReasonAndTheStatement(t *testing.T) {
	n := startClaimingNodes(t)
	n.exec(t, "INSERT INTO t.r (id, n) VALUES (1, 0)")
	const insert = "INSERT INTO r (u) VALUES (4711)"
	long := strings.Repeat("4711 ", 1000)
	for i, c := range []struct {
		statements      []string
		next            string
		reason, culprit string
	}{
		{[]string{insert, "SELECT n FROM r WHERE id < 4711"}, "COMMIT", "differs", "select n from r where id < ?"},
		{[]string{"SELECT n FROM r WHERE id < ? <- 4711", insert}, "SELECT 1", "differs", "select n from r where id < ?"},
		{[]string{"SELECT n, '" + long + "' AS `é` FROM r"}, "COMMIT", "differs", "select n ,"},
		{[]string{"SELECT 4711 INTO @x", insert}, "COMMIT", "statement", "select ? into @"},
		{[]string{insert, "UPDATE r SET at = SYSDATE() WHERE u = 4711"}, "COMMIT", "statement", "update r set at = sysdate"},
		{[]string{insert, "!UPDATE r SET n = 'x4711'", "SELECT 1"}, "COMMIT", "error", "update r set n = ?"},
		{[]string{insert, "UPDATE r SET n = lowest() WHERE u = 4711"}, "COMMIT", "changed", "update r set n = lowest"},
		{[]string{"SELECT COUNT(*) FROM sales"}, "SELECT 4711 FROM k", "snapshot", "select ? from k"},
	} {
		conn, _ := n.connect(i, append([]string{"BEGIN"}, c.statements...)...)
		n.logChange("k")
		n.failOver("UPDATE t.r SET n = n + 1")
		got := n.ask(conn, c.next)
		_, loss, _ := strings.Cut(got, "; reason ")
		if !strings.HasPrefix(got, "error: Error 1213") || !strings.HasPrefix(loss, "("+c.reason+"): ") || !strings.Contains(loss, ": "+c.culprit) ||
			strings.Contains(got, "4711") || len(got) > 512 {
			t.Errorf("%.80q: %s", c.statements, got)
		}
		harmed, _ := n.all[i%len(n.all)].Harmed(time.Time{})
		if len(harmed) == 0 || !strings.HasSuffix(harmed[len(harmed)-1].Reason, loss) {
			t.Errorf("the client has got %s, but the report has %+v", loss, harmed)
		}
		conn.Close()
	}
}

// The first statement stands for one that was slow only because the machine was.
func TestSlowStatementIsGivenUpOnlyAfterCrash(t *testing.T) {
	n := startClaimingNodes(t, func(o *Options) { o.RecoveryTime = time.Second })
	for _, planned := range []bool{false, true} {
		for role := 1; role <= 2; role++ {
			conn, _ := n.connect(n.master+role, "SELECT GET_LOCK('slow', 9)", "BEGIN", "DO SLEEP(0.6)", "INSERT INTO r () VALUES ()")
			n.planned.Store(planned)
			n.failOver()
			if holds := n.ask(conn, "SELECT RELEASE_LOCK('slow')"); n.continues(conn) != planned || holds != "1" {
				t.Errorf("planned %t, role %d: the lock has %s, and %d are too slow", planned, role, holds, n.rolledBack(state.ReplayLimit))
			}
		}
	}
}

func TestArgumentOfExecuteIsLostOnlyIfItCanBeAnOutput(t *testing.T) {
	n := startClaimingNodes(t)
	for text, want := range map[string]string{"UPDATE r SET n = 1 WHERE id = ?": "5", "SELECT ? + 1 INTO @i": "lost_value", "CALL raise(?)": "lost_value"} {
		conn, _ := n.connect(1, "PREPARE p FROM '"+text+"'", "SET @i = 5", "EXECUTE p USING @i")
		n.failOver()
		if got := n.ask(conn, "SELECT @i"); got != want && (want == "5" || !strings.Contains(got, want)) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
		conn.Close()
	}
}
