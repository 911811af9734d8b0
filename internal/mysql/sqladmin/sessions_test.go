package sqladmin

import (
	"context"
	"database/sql"
	"net"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestLockWaitersAreKilledOnlyWhileReplicationIsBlocked(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	holder, err := db.Conn(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := holder.ExecContext(sqltest.Context(t), "LOCK TABLES d.t READ"); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := db.ExecContext(sqltest.Context(t), "LOCK TABLES d.t WRITE")
		ended <- err
	}()
	testenv.Eventually(t, "the other one waits", func() bool {
		ids, err := s.IDs(sqltest.Context(t), "SELECT id FROM information_schema.processlist WHERE "+WaitsForLock)
		return err == nil && len(ids) == 1
	})
	var n int
	s.Sessions.Disconnect = func(uint32, string) { n++ }
	if err := s.Sessions.EndLockWaiters(sqltest.Context(t), 0); err != nil || n != 0 {
		t.Errorf("%d sessions were killed without replication: %v", n, err)
	}
	if err := s.Sessions.endLockWaiters(sqltest.Context(t), time.Hour, "user = 'app'"); err != nil || n != 0 {
		t.Errorf("%d sessions that have waited for an hour were ended: %v", n, err)
	}
	if err := s.Sessions.endLockWaiters(sqltest.Context(t), 0, "user = 'app'"); err != nil || n != 1 {
		t.Errorf("%d sessions were ended: %v", n, err)
	}
	if err := <-ended; err == nil {
		t.Error("a session that was ended got its lock")
	}
	if err := holder.PingContext(sqltest.Context(t)); err != nil {
		t.Errorf("the lock holder was killed too: %v", err)
	}
}

func TestSessionsCanBeListedAndKilled(t *testing.T) {
	t.Parallel()
	s, db := withClient(t)
	connect := func() *sql.Conn {
		conn, err := db.Conn(sqltest.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	busy, idle := connect(), connect()
	for _, q := range []string{"START TRANSACTION", "INSERT INTO d.t VALUES (1)"} {
		if _, err := busy.ExecContext(sqltest.Context(t), q); err != nil {
			t.Fatal(err)
		}
	}
	all := []*sql.Conn{busy, idle}
	for _, name := range []string{"event_scheduler", "system user", "unauthenticated user"} { // clients that imitate the server's own sessions
		sqltest.Exec(t, s, "CREATE USER ? IDENTIFIED BY 'pw'", name)
		conn, err := sqltest.Connect(t, s, name, "pw").Conn(sqltest.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		// The server confirms a login before its process list stops showing it as one in progress.
		if err := conn.PingContext(sqltest.Context(t)); err != nil {
			t.Fatal(err)
		}
		all = append(all, conn)
	}
	sqltest.Exec(t, s, "SET GLOBAL event_scheduler = ON")
	schedulers := func() int {
		return sqltest.Scan[int](t, s, "SELECT COUNT(*) FROM information_schema.processlist WHERE command = 'Daemon'")
	}
	testenv.Eventually(t, "the event scheduler runs", func() bool { return schedulers() == 1 })
	loggingIn, err := net.Dial("unix", s.Socket()) // it could be the agent's next connection
	if err != nil {
		t.Fatal(err)
	}
	defer loggingIn.Close()
	if _, err := loggingIn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	if n, err := s.Sessions.KillClients(sqltest.Context(t)); err != nil || n != len(all) {
		t.Errorf("killed %d, %v", n, err)
	}
	if n := schedulers(); n != 1 {
		t.Errorf("%d event schedulers run", n)
	}
	for _, conn := range all {
		if err := conn.PingContext(context.Background()); err == nil {
			t.Error("a killed session answers")
		}
	}
	if err := s.Ping(sqltest.Context(t)); err != nil {
		t.Error(err)
	}
}
