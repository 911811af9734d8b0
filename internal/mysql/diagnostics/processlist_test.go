package diagnostics

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// While a statement with a 4-byte character runs, MySQL 9.7 fails every query of
// information_schema.processlist.
func TestSessionInspectionToleratesEmojiInRunningStatement(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	ctx := sqltest.Context(t)
	inspector, err := s.NewInspector()
	if err != nil {
		t.Fatal(err)
	}
	defer inspector.Close()
	long := "SELECT SLEEP(300), '😀', '" + strings.Repeat("x", 1000) + "'"
	var running sync.WaitGroup
	running.Go(func() { _, _ = db.ExecContext(ctx, long) })
	var id uint32
	testenv.EventuallyNil(t, "the statement", func() error {
		return inspector.QueryRow(ctx, "find it", "SELECT id FROM information_schema.processlist WHERE state = 'User sleep'", &id)
	})
	if _, statement, err := inspector.Activity(ctx, id); err != nil || !strings.HasSuffix(statement, long[len(long)-1002:]) {
		t.Errorf("the statement is %q: %v", statement, err)
	}
	// The sample deliberately has no valid digest. Explain compares digests only after it has read
	// the process list, so errMisread proves that reading the list has succeeded.
	if _, err := (Queries{Sessions: s.Sessions}).Explain(ctx, Sample{Text: "SELECT 1", Normalized: "SELECT ?"}); !errors.Is(err, errMisread) {
		t.Errorf("Explain: %v", err)
	}
	if err := inspector.Exec(ctx, "end it", fmt.Sprint("KILL ", id)); err != nil {
		t.Fatal(err)
	}
	running.Wait()
}
