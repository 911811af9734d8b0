package mysqld

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

func harmlessFlush(q string) bool { return strings.HasPrefix(q, "FLUSH") }

// What a read-only server writes into its binary log waits for nobody and is recognised; a
// server that takes writes never lets a commit pass, however late it is told to.
func TestReadOnlyServerWaitsForNobody(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	held := func() *gtid.Set {
		set, err := gtid.ParseSet(executed(t, s))
		if err != nil {
			t.Fatal(err)
		}
		return set
	}
	if err := s.Binlog.ReleaseCommits(bounded(t)); err != nil {
		t.Fatal(err)
	}
	must(t, s, "USE mysql")
	must(t, s, "FLUSH STATUS")
	must(t, s, "FLUSH BINARY LOGS")
	must(t, s, "FLUSH TABLES")
	set := held()
	if set.Count() != 2 {
		t.Fatalf("the server holds %v", set)
	}
	found, err := s.Binlog.Logged(bounded(t), set, harmlessFlush)
	if err != nil || !found.Equal(set) {
		t.Errorf("found %v, %v, want %v", found, err, set)
	}
	if found, err = s.Binlog.Logged(bounded(t), set, func(string) bool { return false }); err != nil || !found.Empty() {
		t.Errorf("found %v, %v, want nothing", found, err)
	}
	if err := s.Binlog.HoldCommits(bounded(t)); err != nil {
		t.Fatal(err)
	}
	writable(t, s, false)
	if err := s.Binlog.ReleaseCommits(bounded(t)); err != nil { // a statement that comes late
		t.Fatal(err)
	}
	if err := s.Binlog.CommitsHeld(bounded(t)); err != nil {
		t.Error(err)
	}
	background(t, s, "CREATE DATABASE d")
	testenv.Eventually(t, "the commit waits", func() bool { return waiting(t, s) == 1 })
}

// The log's empty transactions take the master's binary log, and rows are never harmless.
func TestEmptyTransactions(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	set, err := gtid.ParseSet("11111111-1111-1111-1111-111111111111:3-4")
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Binlog.ExecuteEmpty(bounded(t), set); err == nil {
		t.Error("a read-only server takes them")
	}
	writable(t, s, true)
	must(t, s, "CREATE DATABASE d")
	must(t, s, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	must(t, s, "INSERT INTO d.t VALUES (1)")
	for range 2 {
		if err := s.Binlog.ExecuteEmpty(bounded(t), set); err != nil {
			t.Fatal(err)
		}
	}
	if !strings.Contains(executed(t, s), set.String()) {
		t.Errorf("the server holds %s", executed(t, s))
	}
	all, err := gtid.ParseSet(executed(t, s))
	if err != nil {
		t.Fatal(err)
	}
	found, err := s.Binlog.Logged(bounded(t), all, func(q string) bool { return strings.HasPrefix(q, "CREATE") })
	if err != nil || all.Count() != 5 || found.Count() != 4 {
		t.Errorf("of %v all but the row is found: %v, %v", all, found, err)
	}
	// What precedes the moment when it became read-only is not looked at: it may be long.
	if err := s.Binlog.SetReadOnly(bounded(t), true); err != nil {
		t.Fatal(err)
	}
	if found, err = s.Binlog.Logged(bounded(t), all, func(string) bool { return true }); err != nil || !found.Empty() {
		t.Errorf("found %v, %v", found, err)
	}
}

func TestWithoutUse(t *testing.T) {
	for info, want := range map[string]string{
		"use `d`; FLUSH STATUS": "FLUSH STATUS", "FLUSH STATUS": "FLUSH STATUS", "use `a``; b`; DROP TABLE t": "DROP TABLE t", "use `": "use `",
	} {
		if got := withoutUse(info); got != want {
			t.Errorf("%q: %q", info, got)
		}
	}
}
