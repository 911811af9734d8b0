package sqladmin

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// Every kind of unlogged change to mysql.gtid_executed is found and reverted. The server's own
// updates of that table are never mistaken for such a change.
func TestGTIDTableIsRestoredAfterUnloggedChanges(t *testing.T) {
	t.Parallel()
	s, ctx := startServer(t, sqltest.Config{}), sqltest.Context(t)
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (id SERIAL)")
	if err := s.GTIDTable.Protect(ctx); err != nil {
		t.Fatal(err)
	}
	check := func(when string, want bool) {
		t.Helper()
		if changed, err := s.GTIDTable.Changed(ctx); err != nil || changed != want {
			t.Fatalf("%s: changed is %t, error %v", when, changed, err)
		}
	}
	var writers sync.WaitGroup
	done := make(chan struct{})
	for range 4 {
		writers.Go(func() {
			for i := range 300 {
				statement := "INSERT INTO d.t VALUES ()"
				if i%100 == 99 {
					statement = "FLUSH LOCAL BINARY LOGS" // compresses the table
				}
				if _, err := s.DB().ExecContext(ctx, statement); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	go func() { writers.Wait(); close(done) }()
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		check("under load", false)
	}

	const other = "INSERT INTO mysql.gtid_executed (source_uuid, gtid_tag, interval_start, interval_end) VALUES ('%s', '', 1, 1)"
	sqltest.Exec(t, s, "FLUSH LOCAL BINARY LOGS")
	check("after a rotation", false)
	for _, change := range []string{
		"UPDATE mysql.gtid_executed SET interval_end = interval_end + 1",
		"UPDATE mysql.gtid_executed SET interval_end = interval_end - 1",
		"DELETE FROM mysql.gtid_executed",
		fmt.Sprintf(other, "3e11fa47-71ca-11e1-9e33-c80aa9429562"),
		fmt.Sprintf(other, "not a UUID"),
	} {
		sqltest.Exec(t, s, change)
		check(change, true)
		if err := s.GTIDTable.Restore(ctx); err != nil {
			t.Fatal(err)
		}
		check("after the repair of "+change, false)
		stored, valid, err := readGTIDTable(ctx, s.DB(), "")
		if executed, _ := s.GTIDExecuted(ctx); err != nil || !valid || stored.String() != executed {
			t.Errorf("%s: the table has %v, want %s; %v", change, stored, executed, err)
		}
	}
	s.GTIDTable.Release()
	sqltest.Exec(t, s, "DELETE FROM mysql.gtid_executed")
	check("after Release", false)
}

func TestOwnedGTIDsWithSeveralUUIDsAreRead(t *testing.T) {
	t.Parallel()
	s, ctx := startServer(t, sqltest.Config{}), sqltest.Context(t)
	sqltest.SetWritable(t, s, true)
	want := []string{
		"12345678-0000-4000-8000-000000000001:7", "12345678-0000-4000-8000-000000000001:9",
		"9c964d33-0000-4000-8000-000000000002:1", "abcdef00-0000-4000-8000-000000000003:tag:5",
	}
	for _, id := range want {
		conn, end, err := s.Session(ctx)
		if err == nil {
			defer end()
			_, err = conn.ExecContext(ctx, "SET gtid_next = '"+id+"'")
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	owned, _ := gtid.ParseSet(strings.Join(want, ","))
	if _, committing, err := s.GTIDTable.inMemory(ctx); err != nil || !committing.Equal(owned) {
		t.Errorf("owned GTIDs: %v, %v; want %v", committing, err, owned)
	}
}

func TestLargeGTIDTableIsCheckedLessOften(t *testing.T) {
	t.Parallel()
	s, ctx := startServer(t, sqltest.Config{}), sqltest.Context(t)
	checks := func() (count int) {
		if err := s.GTIDTable.Protect(ctx); err != nil {
			t.Fatal(err)
		}
		for range 12 {
			if !s.GTIDTable.CheckIsDue() {
				continue
			}
			count++
			if changed, err := s.GTIDTable.Changed(ctx); changed || err != nil {
				t.Fatalf("changed is %t, error %v", changed, err)
			}
		}
		return count
	}
	few := checks()
	var entries []string
	for n := range 1500 {
		entries = append(entries, fmt.Sprintf("%08x-71ca-11e1-9e33-c80aa9429562:1", n))
	}
	sqltest.Exec(t, s, "SET GLOBAL gtid_purged = ?", "+"+strings.Join(entries, ","))
	if many := checks(); few != 12 || many != 2 {
		t.Errorf("%d checks in 12 periods with few UUIDs, and %d with 1,500", few, many)
	}
}
