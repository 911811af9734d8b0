package diagnostics

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestDigestsOmitValuesWithoutQuotes(t *testing.T) {
	testenv.OnlyFull(t)
	e := startExplained(t)
	conn := e.client(t, "UPDATE t SET note = n WHERE id = 0")
	var id uint32
	if err := conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{
		"UPDATE t SET note = hunter2 WHERE id = 1", "UPDATE t SET note = SHA2(`hunter2`, 256)", "INSERT INTO t (id, note) VALUES (0, hunter2)",
		"SELECT id FROM t WHERE note IN ('a', hunter2)", "SELECT id FROM t WHERE note <> ‘hunter2’", "SET @password = hunter2",
		"CREATE USER u IDENTIFIED BY hunter2", "SET PASSWORD = hunter2", "CALL login('a', hunter2)",
	} {
		if _, err := conn.ExecContext(t.Context(), text); err == nil {
			t.Fatalf("%s has succeeded", text)
		}
		testenv.Eventually(t, "the server has recorded the statement", func() bool {
			var ended bool
			const query = "SELECT end_event_id IS NOT NULL FROM performance_schema.events_statements_current WHERE thread_id = PS_THREAD_ID(?)"
			return e.clients.QueryRowContext(t.Context(), query, id).Scan(&ended) == nil && ended
		})
		current, err := e.sessions.CurrentStatements(t.Context(), []uint32{id})
		if err != nil || len(current) != 1 || strings.Contains(current[id].Normalized, "hunter2") {
			t.Errorf("after %s: %v, %v", text, current, err)
		}
	}
	digests, err := e.sessions.Digests(t.Context(), time.Hour)
	all := fmt.Sprint(digests)
	if err != nil || strings.Contains(all, "hunter2") || !strings.Contains(all, "`note` = `n` WHERE") || !strings.Contains(all, "`note` = `?` WHERE `id`") {
		t.Errorf("digests: %s, %v", all, err)
	}
}
