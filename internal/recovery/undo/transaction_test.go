package undo

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestVerdict(t *testing.T) {
	for _, c := range []struct {
		outcome
		partial bool
		want    verdict
	}{
		{outcome{markedComplete: true}, false, accept},
		{outcome{markedComplete: true}, true, accept},
		{outcome{outdated: true}, false, repeat},
		{outcome{conflicts: true}, false, reject},
		{outcome{conflicts: true, outdated: true}, false, reject},
		{outcome{conflicts: true}, true, accept},
		{outcome{conflicts: true, outdated: true}, true, repeat},
		{outcome{conflicts: true, markedComplete: true}, true, repeat},
	} {
		if got := c.verdict(c.partial); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

// status returns a global status variable.
func (f *fixture) status(name string) (n int) {
	if err := f.conn.QueryRowContext(f.Context(), "SHOW GLOBAL STATUS LIKE '"+name+"'").Scan(new(string), &n); err != nil {
		f.Fatal(err)
	}
	return n
}

// fill creates the table t with the rows (1, 0, 0) to (rows, 0, 0).
func (f *fixture) fill(key string, rows int) {
	f.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (id INT NOT NULL "+key+", a INT, b INT); SET cte_max_recursion_depth = 100000",
		fmt.Sprintf("INSERT t WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < %d) SELECT n, 0, 0 FROM c", rows))
}

// testOnePass checks that a partial undo writes each row once, and lists every row that it skips.
func testOnePass(f *fixture) {
	const rows, conflicts = 3000, 1000
	for _, key := range []string{"PRIMARY KEY", "UNIQUE"} {
		f.fill(key, rows)
		req := api.UndoRequest{GTIDs: f.exec(increment), Commit: true, Partial: true}
		f.exec(increment + " WHERE id <= 2000 AND id % 2 = 0") // the first batches have no conflict
		before := f.status("Innodb_rows_updated")
		res, _, err := f.undo(req)
		if written := f.status("Innodb_rows_updated") - before; err != nil || written != rows-conflicts {
			f.Fatalf("%s: wrote %d rows; error: %v", key, written, err)
		}
		f.expect("SELECT SUM(a) FROM t", strconv.Itoa(2*conflicts))
		if ids := skippedIDs(res); len(ids) != conflicts || f.value("SELECT COUNT(*) FROM t WHERE a = 2 AND id IN ("+strings.Join(ids, ",")+")") != "1000" {
			f.Errorf("%s: listed %d skipped rows: %v", key, len(ids), ids)
		}
		f.requirePartial(req)
	}
}

// skippedIDs returns the first column of each skipped row.
func skippedIDs(res api.UndoResult) (ids []string) {
	for _, s := range res.Steps {
		if !s.Done {
			ids = append(ids, *s.Change.Before[0].Value)
		}
	}
	for _, group := range res.MoreSkipped {
		for _, row := range group.Rows {
			ids = append(ids, *row[0])
		}
	}
	return ids
}

// requirePartial checks that the log records the undo of a request as partial.
func (f *fixture) requirePartial(req api.UndoRequest) {
	f.Helper()
	if _, _, err := f.undo(req); !strings.Contains(fmt.Sprint(err), "partially reverted") {
		f.Errorf("repeated undo: %v", err)
	}
}

// testLateConflict has its only conflict after the last write of the first pass. The second pass
// must mark the undo as partial, and must not have released the row locks.
func testLateConflict(f *fixture) {
	f.fill("PRIMARY KEY", keyedRows+1)
	req := api.UndoRequest{GTIDs: f.exec(increment), Commit: true, Partial: true}
	f.exec(increment + " WHERE id = 1")
	// The undo waits for row 1, and a writer waits for row 2, which the undo has reverted.
	blocker, writer := connect(f.T, f.source), connect(f.T, f.source)
	tablegen.Exec(f, blocker, "BEGIN", "DO (SELECT a FROM test.t WHERE id = 1 FOR UPDATE)")
	undone, written := f.start(req), make(chan error, 1)
	f.awaitLockWaits(1)
	go func() {
		_, err := writer.ExecContext(f.Context(), "UPDATE test.t SET a = a + 10 WHERE id = 2")
		written <- err
	}()
	f.awaitLockWaits(2)
	tablegen.Exec(f, blocker, "ROLLBACK")
	if undo, write := <-undone, <-written; undo != nil || write != nil {
		f.Fatal(undo, write)
	}
	f.expect("SELECT GROUP_CONCAT(a ORDER BY id) FROM t WHERE a > 0", "2,10")
	f.requirePartial(req)
}

// testDeadlock makes the undo the victim of a deadlock with a larger transaction.
func testDeadlock(f *fixture) {
	f.fill("PRIMARY KEY", 100)
	req := api.UndoRequest{GTIDs: f.exec(increment + " WHERE id <= 2"), Commit: true, Merge: true}
	writer := connect(f.T, f.source)
	tablegen.Exec(f, writer, "BEGIN", "UPDATE test.t SET b = 1 WHERE id >= 2")
	undone := f.start(req)
	f.awaitLockWaits(1)
	tablegen.Exec(f, writer, "UPDATE test.t SET b = 1 WHERE id = 1", "COMMIT")
	if err := <-undone; err != nil {
		f.Fatal(err)
	}
	f.expect("SELECT CONCAT(SUM(a), ' ', SUM(b)) FROM t", "0 100")
}

// testChangeDuringUndo commits a change and its opposite while the undo waits for the row.
func testChangeDuringUndo(f *fixture) {
	for _, key := range []string{"PRIMARY KEY", ""} {
		f.fill(key, 2)
		req := api.UndoRequest{GTIDs: f.exec(increment), Commit: true, Partial: true}
		writer := connect(f.T, f.source)
		tablegen.Exec(f, writer, "USE test", "BEGIN", thereAndBack)
		undone := f.start(req)
		f.awaitLockWaits(1)
		tablegen.Exec(f, writer, "COMMIT")
		if err := <-undone; err != nil {
			f.Fatal(err)
		}
		f.expect(allRows, "1:0:0 2:1:0")
		f.requirePartial(req)
	}
}

// testUndoneLaterChange checks that a later transaction conflicts only while it is in effect.
func testUndoneLaterChange(f *fixture) {
	f.exec(withKey)
	mistake := f.exec(increment)
	redone := f.revert(f.revert(f.exec("UPDATE t SET b = 1")))
	if res, _, err := f.undo(api.UndoRequest{GTIDs: mistake}); err != nil || res.Changed != 2 {
		f.Errorf("%d conflicts, %v", res.Changed, err)
	}
	f.revert(redone)
	f.revert(mistake)
	f.expect(allRows, original)
}

// start runs an undo in the background.
func (f *fixture) start(req api.UndoRequest) <-chan error {
	env, done := f.environment(), make(chan error, 1)
	go func() {
		_, err := run(f.Context(), env, req)
		discard(env.conn)
		discard(env.scratch)
		done <- err
	}()
	return done
}

func (f *fixture) awaitLockWaits(n int) {
	testenv.Eventually(f, "lock waits", func() bool { return f.status("Innodb_row_lock_current_waits") == n })
}
