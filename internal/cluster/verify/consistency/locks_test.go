package consistency

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

type testDatabase struct{ *mysqld.Server }

func (testDatabase) Executed(context.Context) (*gtid.Set, error) { return new(gtid.Set), nil }

// client returns a session in the schema s that writes without the binary log.
func (h testDatabase) client(t *testing.T) *sql.Conn {
	t.Helper()
	conn, end, err := h.Session(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(end)
	for _, q := range []string{"SET sql_log_bin = 0, lock_wait_timeout = 30", "SET GLOBAL read_only = OFF", "CREATE DATABASE IF NOT EXISTS s", "USE s"} {
		run(t, conn, q)
	}
	return conn
}

func (h testDatabase) snapshot(t *testing.T) *reader {
	t.Helper()
	r, end, err := openReader(t.Context(), h)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(end)
	if err := r.takeSnapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

// awaitSession waits until a session matches a condition on the process list.
func awaitSession(t *testing.T, conn *sql.Conn, condition string, args ...any) {
	t.Helper()
	testenv.Eventually(t, condition, func() (found bool) {
		return conn.QueryRowContext(t.Context(), "SELECT 1 FROM information_schema.processlist WHERE "+condition, args...).Scan(&found) == nil
	})
}

func background(f func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	return done
}

func TestCheckToleratesConcurrentDDL(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	h := testDatabase{managed.Start(t, mysqld.Config{})}
	for name, test := range map[string]func(*testing.T, testDatabase){
		"PauseHoldsNoLock": pauseHoldsNoLock, "QueryGivesWay": queryYieldsToDDL, "LockedTableIsUnknown": lockedTableIsUnknown,
		"CanceledScanEnds": canceledScanEnds, "ReadersAgree": readersAgree,
		"SwapIsNoticed": swapIsNoticed, "AlteredTablesAreFound": alteredTablesAreFound,
	} {
		t.Run(name, func(t *testing.T) { test(t, h) })
	}
}

func wholeTable(name string) Chunk {
	return Chunk{Table: Table{"s", name}, Checksum: table.LatestChecksum}
}

func pauseHoldsNoLock(t *testing.T, h testDatabase) {
	conn := h.client(t)
	run(t, conn, "CREATE TABLE paused WITH RECURSIVE n AS (SELECT 1 i UNION ALL SELECT i + 1 FROM n WHERE i < 900) SELECT i FROM n")
	r := h.snapshot(t)
	run(t, conn, "DELETE FROM paused LIMIT 1")
	ctx, cancel := context.WithCancel(t.Context())
	done := background(func() error { // the rate limit makes this call pause for 900 seconds
		_, err := r.sumAll(ctx, []Chunk{wholeTable("paused"), wholeTable("paused")}, 1, false)
		return err
	})
	awaitSession(t, conn, `id = ? AND command = 'Sleep' AND EXISTS (SELECT 1 FROM performance_schema.events_statements_summary_by_digest
		WHERE digest_text LIKE '%BIT\\_XOR%paused%')`, r.id)
	run(t, conn, "LOCK TABLES paused WRITE")
	run(t, conn, "UNLOCK TABLES")
	cancel()
	<-done
	if sum, err := ChunkChecksum(t.Context(), r, wholeTable("paused")); err != nil || sum.Rows != 900 {
		t.Errorf("the snapshot is lost: %+v, %v", sum, err)
	}
}

func queryYieldsToDDL(t *testing.T, h testDatabase) {
	conn := h.client(t)
	run(t, conn, "CREATE TABLE slow SELECT 1 v")
	r := h.snapshot(t)
	if !r.instrumented {
		t.Error("the Performance Schema is not used")
	}
	for _, r.instrumented = range []bool{true, false} {
		done := background(func() error {
			return r.read(t.Context(), Table{"s", "slow"}, func() error { return table.Exec(t.Context(), r, "SELECT SLEEP(900) FROM s.slow") })
		})
		awaitSession(t, conn, "id = ? AND state = 'User sleep'", r.id)
		run(t, conn, "RENAME TABLE slow TO other, other TO slow")
		if err := <-done; !errors.Is(err, errLocked) {
			t.Errorf("instrumented %v: got %v", r.instrumented, err)
		}
	}
}

// readersAgree checks that parallel sessions return the same checksums as a single session, even if
// rows change after the snapshot.
func readersAgree(t *testing.T, h testDatabase) {
	conn, r := h.client(t), &Round{Rate: 1e6}
	for i := range 7 {
		run(t, conn, fmt.Sprintf("CREATE TABLE shared%d SELECT %[1]d v", i))
		r.Chunks = append(r.Chunks, wholeTable(fmt.Sprint("shared", i)))
	}
	want, wantErr := readers{h.snapshot(t)}.sumAll(t.Context(), r)
	all, end, err := openSnapshots(t.Context(), h, maxReaders)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	run(t, conn, "DELETE FROM shared6")
	if got, err := all.sumAll(t.Context(), r); err != nil || wantErr != nil || len(got.Sums) != 7 || !slices.Equal(got.Sums, want.Sums) {
		t.Errorf("got %+v, %v, want %+v, %v", got, err, want, wantErr)
	}
}

func canceledScanEnds(t *testing.T, h testDatabase) {
	conn := h.client(t)
	run(t, conn, "CREATE TABLE scanned SELECT 1 v")
	r := h.snapshot(t)
	ctx, cancel := context.WithCancel(t.Context())
	done := background(func() error {
		return r.read(ctx, Table{"s", "scanned"}, func() error {
			return table.Exec(ctx, r, "SELECT COUNT(*) FROM s.scanned WHERE BENCHMARK(1e9, SHA2(v, 256)) = 0")
		})
	})
	awaitSession(t, conn, "id = ? AND state = 'executing'", r.id)
	// Run a statement that contains an emoji. Queries of information_schema.processlist fail while
	// such a statement runs.
	other := h.client(t)
	run(t, conn, "DO GET_LOCK('emoji', 0)")
	waiting := background(func() error { return table.Exec(t.Context(), other, "DO GET_LOCK('emoji', 900), '😀'") })
	defer func() {
		run(t, conn, "DO RELEASE_LOCK('emoji')")
		<-waiting
	}()
	testenv.EventuallyNil(t, "the statement with an emoji", func() error {
		var n int
		if err := queryValue(t.Context(), conn, &n, "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock'"); err != nil || n == 0 {
			return errors.Join(errors.New("it does not wait"), err)
		}
		return nil
	})
	cancel()
	<-done
	run(t, conn, "DROP TABLE scanned")
}

// lockedTableIsUnknown checks that the checksum of a locked table is unknown. The lock request
// comes from an ALTER TABLE that waits behind an open transaction. This happens on a follower that
// runs an ALTER TABLE concurrently with the master.
func lockedTableIsUnknown(t *testing.T, h testDatabase) {
	conn, ddl := h.client(t), h.client(t)
	for _, q := range []string{"CREATE TABLE held SELECT 1 v", "CREATE TABLE idle SELECT 1 v", "BEGIN", "SELECT * FROM held"} {
		run(t, conn, q)
	}
	done := background(func() error { return table.Exec(t.Context(), ddl, "ALTER TABLE held FORCE") })
	awaitSession(t, conn, "state = 'Waiting for table metadata lock'")
	r := h.snapshot(t)
	if err := table.Exec(t.Context(), r, "SET lock_wait_timeout = 900"); err != nil {
		t.Fatal(err)
	}
	for _, r.instrumented = range []bool{true, false} {
		res, err := r.sumAll(t.Context(), []Chunk{wholeTable("held"), wholeTable("idle"), wholeTable("held")}, 1e6, false)
		if err != nil || !res.Sums[0].busy() || res.Sums[1].Rows != 1 || !res.Sums[2].busy() {
			t.Errorf("instrumented %v: got %+v, %v", r.instrumented, res, err)
		}
	}
	if _, err := readCatalog(t.Context(), h); err != nil {
		t.Error(err)
	}
	if _, err := estimate(t.Context(), h); err != nil {
		t.Error(err)
	}
	run(t, conn, "COMMIT")
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// swapIsNoticed replaces a table with another table, by RENAME TABLE, after the snapshot is taken.
// It checks that the master does not send the replacement's rows as the content of the original
// table.
func swapIsNoticed(t *testing.T, h testDatabase) {
	conn := h.client(t)
	run(t, conn, "CREATE TABLE live SELECT 1 v")
	run(t, conn, "CREATE TABLE staged SELECT 2 v")
	var m roundTracker
	local := m.register(t.Context(), request{ID: "round"})
	local.source.open(h.snapshot(t), []Chunk{wholeTable("live"), wholeTable("unrelated")})
	const swap = "RENAME TABLE live TO spare, staged TO live"
	m.observe(queryevent.Query{Schema: "s", Text: swap})
	run(t, conn, swap)
	for chunk, want := range []error{errChanged, nil} {
		err := local.readChunk(t.Context(), chunk, func(s Session, p Chunk) error {
			_, err := RowChecksums(t.Context(), s, p)
			return err
		})
		if !errors.Is(err, want) {
			t.Errorf("chunk %d: got %v, want %v", chunk, err, want)
		}
	}
}

func TestCheckSkipsTablesCreatedByGhOst(t *testing.T) {
	p := checkRun{tables: []Table{{"s", "_t_del"}, {"s", "_t_gho"}}, rate: 5000} // the check has no session, so any read would panic
	chunks, err := (&roundBuilder{checkRun: &p, maxWork: firstWork}).build(t.Context())
	if err != nil || chunks != nil || !p.res.Incomplete || !strings.Contains(fmt.Sprint(p.res.Skipped), "s._t_gho") {
		t.Errorf("got %v, %+v, %v", chunks, p.res, err)
	}
	for _, name := range []string{"t_gho", "_gho", "_t_ghost", "_t_new"} {
		if isGhost(Table{"s", name}) {
			t.Errorf("%s is never compared", name)
		}
	}
}
