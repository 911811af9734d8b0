package alter

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// A follower commits a concurrent ALTER TABLE under a GTID of its own, and crashes. After the
// restart, it again reads the log entry that announced the statement, and must not run the
// statement a second time. The test provides no server, so starting the statement would panic.
func TestAlterIsNotRepeatedAfterFollowerCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		statement := gtidOf(1)
		executed := &gtid.Set{}
		before, err := openMarkers(dir)
		if err != nil {
			t.Fatal(err)
		}
		marker, err := before.allocate(gtid.UUID{9}, executed)
		if err == nil {
			err = before.record(statement, marker)
		}
		if err != nil {
			t.Fatal(err)
		}
		executed.Add(marker)

		f, err := NewFollower(t.Context(), Options{
			Engine: func() string { return "" },
			Dir:    dir, Executed: func(context.Context) (*gtid.Set, error) { return executed.Clone(), nil }, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		n := noticeOf("ALTER TABLE t ADD INDEX (a)", true, false)
		text, err := n.encode()
		if err != nil {
			t.Fatal(err)
		}
		f.Notice(1, text, executed)
		<-time.After(silenceLimit / 2)
		<-f.Statement(statement, n.Statement.Transaction(statement, 1), executed)
		if applied, err := f.Applied(t.Context(), statement); !applied || err != nil {
			t.Errorf("applied: %v, %v", applied, err)
		}
		if applied, err := f.Applied(t.Context(), gtidOf(2)); applied || err != nil {
			t.Errorf("another statement counts as applied: %v, %v", applied, err)
		}
	})
}

// A follower commits a concurrent ALTER TABLE under a GTID of its own, the marker. The follower may
// be cloned or backed up once its server has both the marker and the master's GTID. The marker need
// not be in the log, because no marker enters the log while the cluster is in read-only mode.
func TestFollowerCanBeClonedOnceItHasMastersGTIDOfAlter(t *testing.T) {
	statement, executed := gtidOf(1), &gtid.Set{}
	f, err := NewFollower(t.Context(), Options{
		Engine: func() string { return "" },
		Dir:    t.TempDir(), Server: managed.Open(t, mysqld.Config{}),
		Executed: func(context.Context) (*gtid.Set, error) { return executed.Clone(), nil }, Logged: func() *gtid.Set { return &gtid.Set{} },
	})
	if err != nil {
		t.Fatal(err)
	}
	marker := gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{9, 9}}, GNO: 1}
	if err := f.markers.record(statement, marker); err != nil {
		t.Fatal(err)
	}
	executed.Add(marker)
	if !f.Unsettled(t.Context()) {
		t.Error("data that lacks the master's GTID may be cloned")
	}
	executed.Add(statement)
	if f.Unsettled(t.Context()) {
		t.Error("data with both GTIDs may not be cloned")
	}
}
