package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// openAs opens the source server with a new account that has only some global privileges.
func openAs(t *testing.T, old *sourceServer, user, privileges string) *Source {
	t.Helper()
	run(t, old.db, "CREATE USER "+user,
		"GRANT SELECT, PROCESS, SHOW VIEW, TRIGGER, EVENT, REPLICATION SLAVE, REPLICATION CLIENT, "+privileges+" ON *.* TO "+user)
	config := old.Clone()
	config.User = user
	o, err := OpenSource(testContext(t), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { o.Close() })
	return o
}

// insertConcurrently starts writers that each insert one row per transaction, until the returned
// function is called. A write that waits for a metadata lock for more than two seconds fails the
// test.
func insertConcurrently(t *testing.T, db *sql.DB, writers int) (stop func()) {
	ctx, cancel := context.WithCancel(testContext(t))
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			conn, err := db.Conn(t.Context())
			if err != nil {
				t.Error(err)
				return
			}
			defer reconnect.Discard(conn)
			_, err = conn.ExecContext(t.Context(), "SET SESSION lock_wait_timeout = 2")
			for err == nil && ctx.Err() == nil {
				_, err = conn.ExecContext(t.Context(), "INSERT INTO app.t VALUES ()")
			}
			if err != nil {
				t.Errorf("a writer failed: %v", err)
			}
		})
	}
	return func() { cancel(); all.Wait() }
}

func writers(t *testing.T, old *sourceServer, n int) func() (stop func()) {
	return func() func() { return insertConcurrently(t, old.db, n) }
}

// binlogEvents returns the rows of SHOW BINLOG EVENTS between two positions.
func binlogEvents(t *testing.T, db *sql.DB, from, to Position) [][]string {
	t.Helper()
	events, err := table.Strings(testContext(t), db, fmt.Sprintf("SHOW BINLOG EVENTS IN '%s' FROM %d", from.File, from.Offset))
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(events, func(e []string) bool {
		start, _ := strconv.ParseUint(e[1], 10, 64)
		return start >= to.Offset
	})
}

// commitsBefore counts the InnoDB transactions in the binary log between two positions.
func commitsBefore(t *testing.T, db *sql.DB, from, to Position) (n int) {
	t.Helper()
	for _, e := range binlogEvents(t, db, from, to) {
		if e[2] == "Xid" {
			n++
		}
	}
	return n
}

func awaitState(t *testing.T, db *sql.DB, state string) (id string) {
	t.Helper()
	testenv.Eventually(t, "a session in the state "+state, func() bool {
		id = scanText(t, db, "SELECT MAX(id) FROM information_schema.processlist WHERE state = '"+state+"'")
		return id != ""
	})
	return id
}

// Each snapshot must see exactly the transactions before its binary log position, and no writer may
// wait for long. The source server runs with binlog_group_commit_sync_delay, which delays each
// commit after its write to the binary log. With several writers, some commit is then always in
// progress, so a consistent snapshot is hard to take.
func TestSnapshotsAreConsistentWithoutStallingWriters(t *testing.T) {
	t.Parallel()
	for series, options := range map[string][]string{
		"5.7": {"--binlog-format=ROW"},
		"8.0": {"--gtid-mode=ON", "--enforce-gtid-consistency=ON"},
	} {
		t.Run(series, func(t *testing.T) {
			t.Parallel()
			old := startSeries(t, series, append(options, "--sync-binlog=1", "--binlog-group-commit-sync-delay=20000")...)
			run(t, old.db, "CREATE DATABASE app", "CREATE TABLE app.t (id INT AUTO_INCREMENT PRIMARY KEY)", "INSERT INTO app.t VALUES ()")
			full, hosted := openAs(t, old, "full", "RELOAD, LOCK TABLES, CREATE TEMPORARY TABLES"), openAs(t, old, "hosted", "LOCK TABLES")
			var report sync.WaitGroup
			report.Go(func() { _, _ = old.db.ExecContext(testContext(t), "SELECT SLEEP(300) FROM app.t LIMIT 1") })
			id := awaitState(t, old.db, "User sleep")
			t.Run("with RELOAD", func(t *testing.T) { checkSnapshots(t, old, full, writers(t, old, 6)) })
			t.Run("without RELOAD", func(t *testing.T) { checkSnapshots(t, old, hosted, writers(t, old, 1)) })
			t.Run("in the caller's session", func(t *testing.T) { checkLocatedSnapshot(t, old, full, writers(t, old, 6)) })
			run(t, old.db, "KILL "+id)
			report.Wait()
			t.Run("a reader yields to DDL", func(t *testing.T) { checkYield(t, old, hosted) })
			t.Run("DDL that leaves no trace", func(t *testing.T) { checkTransientDDL(t, old, full) })
			t.Run("from a read-only replica", func(t *testing.T) { checkReplica(t, old, series, options) })
			t.Run("an abandoned pause ends", func(t *testing.T) { checkAbandonedPause(t, old, full) })
		})
	}
}

func checkSnapshots(t *testing.T, old *sourceServer, from *Source, write func() (stop func())) {
	ctx := testContext(t)
	first, err := from.snapshot(ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	first.close()
	rowsAtFirst, _ := strconv.Atoi(scanText(t, old.db, "SELECT COUNT(*) FROM app.t"))
	defer write()()
	for range 8 {
		s, err := from.awaitSnapshot(ctx, 3, func(s string) { t.Log(s) })
		if err != nil {
			t.Fatal(err)
		}
		want := commitsBefore(t, old.db, first.at, s.at)
		for _, r := range s.readers {
			var rows int
			if err := r.QueryRowContext(ctx, "SELECT COUNT(*) FROM app.t").Scan(&rows); err != nil || rows-rowsAtFirst != want {
				t.Errorf("a reader sees %d new rows, but %d transactions precede %+v (%v)", rows-rowsAtFirst, want, s.at, err)
			}
		}
		before, _ := gtid.ParseSet(first.at.GTIDs)
		if s.at.GTIDs != "" {
			if set, _ := gtid.ParseSet(s.at.GTIDs); int(set.Count()-before.Count()) != want {
				t.Errorf("the GTID set %v does not have %d more transactions than %v", set, want, before)
			}
		}
		t.Logf("%d transactions, writers paused for %v", want, s.writePause)
		s.close()
	}
}

// checkLocatedSnapshot checks the position of a snapshot that another session starts on a busy server.
func checkLocatedSnapshot(t *testing.T, old *sourceServer, from *Source, write func() (stop func())) {
	ctx := testContext(t)
	conn, err := old.db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer reconnect.Discard(conn)
	locate := func() (at Position, rows int) {
		testenv.EventuallyNil(t, "a snapshot", func() (err error) {
			at, _, err = from.LocateSnapshot(ctx, true, func(ctx context.Context) error { return table.Exec(ctx, conn, startSnapshot) })
			return err
		})
		if err := conn.QueryRowContext(ctx, "SELECT COUNT(*) FROM app.t").Scan(&rows); err != nil {
			t.Fatal(err)
		}
		return at, rows
	}
	first, rowsAtFirst := locate()
	defer write()()
	for range 3 {
		at, rows := locate()
		if want := commitsBefore(t, old.db, first, at); rows-rowsAtFirst != want {
			t.Errorf("the session sees %d new rows, but %d transactions precede %+v", rows-rowsAtFirst, want, at)
		}
	}
}

// checkReplica tests taking snapshots of a source server that is a read-only replica. The
// difficulty is that a paused applier owns a GTID even though it is not committing.
func checkReplica(t *testing.T, primary *sourceServer, series string, options []string) {
	testenv.OnlyLong(t)
	replica := startSeries(t, series, append(options, "--server-id=8", "--log-slave-updates", "--sync-binlog=1", "--binlog-group-commit-sync-delay=30000")...)
	run(t, replica.db, "CREATE DATABASE app", "CREATE TABLE app.t (id INT AUTO_INCREMENT PRIMARY KEY, extra INT)")
	from := openAs(t, replica, "mover", "RELOAD, LOCK TABLES")
	_, at, end, err := openAs(t, primary, "replicator", "RELOAD").StartSnapshot(testContext(t))
	if err != nil {
		t.Fatal(err)
	}
	end()
	host, port, _ := net.SplitHostPort(primary.server.Addr)
	run(t, replica.db, "SET GLOBAL read_only = ON",
		fmt.Sprintf("CHANGE MASTER TO MASTER_HOST = '%s', MASTER_PORT = %s, MASTER_USER = 'replicator', MASTER_LOG_FILE = '%s', MASTER_LOG_POS = %d", host,
			port, at.File, at.Offset), "START SLAVE")
	checkSnapshots(t, replica, from, func() func() { return insertConcurrently(t, primary.db, 4) })
}

func checkYield(t *testing.T, old *sourceServer, from *Source) {
	s, err := from.snapshot(testContext(t), 1)
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	ended := make(chan error, 1)
	go func() {
		ended <- s.readers[0].use(testContext(t), table.Name{Schema: "app", Name: "t"}, func(ctx context.Context) error {
			_, err := s.readers[0].ExecContext(ctx, "SELECT SLEEP(300) FROM app.t LIMIT 1")
			return err
		})
	}()
	awaitState(t, old.db, "User sleep")
	run(t, old.db, "SET SESSION lock_wait_timeout = 3", "ALTER TABLE app.t ADD extra INT")
	if err := <-ended; !isSnapshotLost(err) || !strings.Contains(err.Error(), "app.t") {
		t.Errorf("the read ended with %v", err)
	}
}

// checkTransientDDL tests how the import detects DDL that runs while it reads the source's
// definitions. It must notice a table that is created and dropped between two readings. It must not
// mistake its own temporary tables for DDL of another session.
func checkTransientDDL(t *testing.T, old *sourceServer, from *Source) {
	run(t, old.db, "CREATE TABLE app.members (e ENUM('a', 'b?') CHARACTER SET utf8mb4)")
	read := func() definitionsReading {
		r, err := from.readDefinitions(testContext(t))
		if err != nil || r.own == 0 {
			t.Fatalf("the reading has run %d DDL statements: %v", r.own, err)
		}
		return r
	}
	// Retry, because the server's global statement counters can be inexact while a session ends.
	testenv.Eventually(t, "two readings without DDL", func() bool { return !read().overlapsDDL(read()) })
	before := read()
	run(t, old.db, "CREATE TABLE app.transient (id INT)", "DROP TABLE app.transient")
	if after := read(); checksumAll(before.objects) != checksumAll(after.objects) || !before.overlapsDDL(after) {
		t.Errorf("the DDL counts are %d, %d, %d and %d", before.first, before.own, after.own, after.last)
	}
}

// checkAbandonedPause verifies that writers resume even if the import never ends its pause, as
// happens when the import is disconnected.
func checkAbandonedPause(t *testing.T, old *sourceServer, from *Source) {
	sessions, err := from.sessions(testContext(t), 2)
	if err != nil {
		t.Fatal(err)
	}
	defer reconnect.Discard(sessions[0].Conn)
	p := &pause{source: from, killer: sessions[1]}
	defer p.resume()
	if paused, err := p.requestGlobalLock(testContext(t), sessions[0]); !paused {
		t.Fatal(errors.Join(errors.New("the writers are not paused"), err))
	}
	run(t, old.db, "SET SESSION lock_wait_timeout = 3", "INSERT INTO app.t VALUES ()")
	const errLockWaitTimeout = 1205
	<-p.requests[0].done
	if !wire.HasCode(p.requests[0].err, errLockWaitTimeout) {
		t.Errorf("the lock request ended with %v; it must never be granted", p.requests[0].err)
	}
}

func TestWatchdogRecognizesStatementsThatReaderMayBlock(t *testing.T) {
	r := tableRead{table: table.Name{Schema: "app", Name: "t"}}
	for text, want := range map[string]bool{
		"ALTER TABLE app.T ADD c INT": true, "LOCK TABLES `t` WRITE": true, "DROP DATABASE app": true, "DROP TRIGGER app.audit": true,
		"ALTER TABLE app.other ADD c INT": false, "DROP DATABASE other": false,
	} {
		if got := r.mayBlock([]string{"1", "Waiting for table metadata lock", text}); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}

// In MySQL 9.7, every query of information_schema.processlist fails while another session runs a
// statement that contains a 4-byte character. A snapshot must still succeed.
func TestSnapshotToleratesEmojiInConcurrentStatement(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	old := startSource(t)
	run(t, old.db, "CREATE DATABASE app", "CREATE TABLE app.t (id INT AUTO_INCREMENT PRIMARY KEY)", "INSERT INTO app.t VALUES ()")
	var report sync.WaitGroup
	report.Go(func() { _, _ = old.db.ExecContext(testContext(t), "SELECT SLEEP(300), '😀'") })
	var sleeping [][]string
	testenv.EventuallyNil(t, "the statement", func() (err error) {
		if sleeping, err = table.Strings(t.Context(), old.db,
			"SELECT id FROM information_schema.processlist WHERE state = ?", "User sleep"); len(sleeping) == 0 {
			return fmt.Errorf("it is not listed: %w", err)
		}
		return nil
	})
	checkSnapshots(t, old, openAs(t, old, "full", "RELOAD, LOCK TABLES"), writers(t, old, 1))
	run(t, old.db, "KILL "+sleeping[0][0])
	report.Wait()
}
