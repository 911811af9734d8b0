package sqladmin

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func harmlessFlush(q string) bool { return strings.HasPrefix(q, "FLUSH") }

// MySQL 9.7.4 writes the first four events if it completes an interrupted statement early in its start.
func TestEventsOfFileDoNotBelongToTransaction(t *testing.T) {
	const next = "SET @@SESSION.GTID_NEXT= '100396c3-0940-11f2-881d-02fc00000001:"
	var verdicts []bool
	judge := transactionJudge{pass: func(_ gtid.GTID, ok bool) { verdicts = append(verdicts, ok) }, harmless: queryevent.ChangesNothing}
	for _, event := range [][2]string{
		{"Format_desc", "Server ver: 9.7.4-2, Binlog ver: 4"},
		{"Gtid", next + "1'"}, {"Query", "ALTER TABLESPACE mysql ENCRYPTION = 'Y' /* xid=2 */"}, {"Previous_gtids", ""},
		{"Gtid", next + "2'"}, {"Query", "BEGIN"}, {"Table_map", ""}, {"Write_rows", ""}, {"Xid", ""},
		{"Gtid", next + "3'"}, {"Query", "FLUSH STATUS"}, {"Rotate", ""},
	} {
		if err := judge.add(event[0], event[1]); err != nil {
			t.Fatal(err)
		}
	}
	judge.end()
	if want := []bool{true, false, true}; !slices.Equal(verdicts, want) {
		t.Errorf("harmless: %v, want %v", verdicts, want)
	}
}

// A read-only server still writes statements such as FLUSH STATUS to its binary log, where
// Binlog.FindHarmless finds them. These statements must not wait for a semi-sync acknowledgement.
// On a writable server, every commit must wait, even after a late call of DisableSemiSync.
func TestSemiSyncIsDisabledOnlyWhileReadOnly(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	held := func() *gtid.Set {
		set, err := gtid.ParseSet(sqltest.Executed(t, s))
		if err != nil {
			t.Fatal(err)
		}
		return set
	}
	if err := s.Binlog.DisableSemiSync(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	sqltest.Exec(t, s, "USE mysql")
	sqltest.Exec(t, s, "FLUSH STATUS")
	sqltest.Exec(t, s, "FLUSH BINARY LOGS")
	sqltest.Exec(t, s, "FLUSH TABLES")
	set := held()
	if set.Count() != 2 {
		t.Fatalf("the server holds %v", set)
	}
	found, err := s.Binlog.FindHarmless(sqltest.Context(t), set, harmlessFlush)
	if err != nil || !found.Equal(set) {
		t.Errorf("found %v, %v, want %v", found, err, set)
	}
	if found, err = s.Binlog.FindHarmless(sqltest.Context(t), set, func(string) bool { return false }); err != nil || !found.Empty() {
		t.Errorf("found %v, %v, want nothing", found, err)
	}
	if err := s.Binlog.EnableSemiSync(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	sqltest.SetWritable(t, s, false)
	if err := s.Binlog.DisableSemiSync(sqltest.Context(t)); err != nil { // simulates a DisableSemiSync that reaches the server late
		t.Fatal(err)
	}
	if err := s.Binlog.CheckSemiSync(sqltest.Context(t)); err != nil {
		t.Error(err)
	}
	sqltest.ExecInBackground(t, s, "CREATE DATABASE d")
	testenv.Eventually(t, "the commit waits", func() bool { return waiting(t, s) == 1 })
}

// ExecuteEmpty writes empty transactions to the master's binary log. FindHarmless finds them, but
// never returns a transaction with row events.
func TestEmptyTransactionsAreWrittenToBinlog(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	set, err := gtid.ParseSet("11111111-1111-1111-1111-111111111111:3-4")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Binlog.ExecuteEmpty(sqltest.Context(t), set); err == nil {
		t.Error("a read-only server executed empty transactions")
	}
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	sqltest.Exec(t, s, "INSERT INTO d.t VALUES (1)")
	for range 2 {
		if err := s.Binlog.ExecuteEmpty(sqltest.Context(t), set); err != nil {
			t.Fatal(err)
		}
	}
	if !strings.Contains(sqltest.Executed(t, s), set.String()) {
		t.Errorf("the server holds %s", sqltest.Executed(t, s))
	}
	all, err := gtid.ParseSet(sqltest.Executed(t, s))
	if err != nil {
		t.Fatal(err)
	}
	found, err := s.Binlog.FindHarmless(sqltest.Context(t), all, func(q string) bool { return strings.HasPrefix(q, "CREATE") })
	if err != nil || all.Count() != 5 || found.Count() != 4 {
		t.Errorf("want all of %v except the row transaction: %v, %v", all, found, err)
	}
	// Binlog.FindHarmless examines only what was logged since the server became read-only, because
	// the earlier part of the binary log may be long.
	if err := s.Binlog.SetReadOnly(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	if found, err = s.Binlog.FindHarmless(sqltest.Context(t), all, func(string) bool { return true }); err != nil || !found.Empty() {
		t.Errorf("found %v, %v", found, err)
	}
}

func TestLeadingUseStatementIsStripped(t *testing.T) {
	for info, want := range map[string]string{
		"use `d`; FLUSH STATUS": "FLUSH STATUS", "FLUSH STATUS": "FLUSH STATUS", "use `a``; b`; DROP TABLE t": "DROP TABLE t", "use `": "use `",
	} {
		if got := withoutUse(info); got != want {
			t.Errorf("%q: %q", info, got)
		}
	}
}

func TestAbandonedStatementDoesNotStayQueued(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	ctx := sqltest.Context(t)
	holder, end, err := s.Session(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	if err := errors.Join(s.Binlog.SetReadOnly(ctx, false), table.Exec(ctx, holder, "LOCK TABLES mysql.time_zone WRITE")); err != nil {
		t.Fatal(err)
	}
	queued := func(n int) func() bool {
		return func() bool {
			ids, err := s.Sessions.Where(ctx, "state = 'Waiting for global read lock'")
			return err == nil && len(ids) == n
		}
	}
	setting, abandon := context.WithCancel(ctx)
	go s.Binlog.SetReadOnly(setting, true)
	testenv.Eventually(t, "the statement waits", queued(1))
	abandon()
	testenv.Eventually(t, "the statement has ended", queued(0))
}
