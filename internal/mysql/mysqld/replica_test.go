package mysqld

import (
	"context"
	"database/sql"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// forward gives a server's socket a TCP port, as replication needs one.
func forward(t *testing.T, s *Server) Source {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			up, err := net.Dial("unix", s.Socket())
			if err != nil {
				_ = c.Close()
				continue
			}
			go pipe(up, c)
			go pipe(c, up)
		}
	}()
	user, password := s.Agent()
	return Source{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port, User: user, Password: password}
}

func pipe(dst, src net.Conn) {
	_, _ = io.Copy(dst, src)
	_ = dst.Close()
}

// pair starts a writable server without semi-sync, and a replica of it.
func pair(t *testing.T) (source, replica *Server) {
	t.Helper()
	source = startServer(t, testConfig(t))
	writable(t, source, true)
	cfg := testConfig(t)
	cfg.ServerID = 8
	replica = startServer(t, cfg)
	if err := replica.Replica.Start(bounded(t), forward(t, source)); err != nil {
		t.Fatal(err)
	}
	return source, replica
}

func caughtUp(t *testing.T, source, replica *Server) {
	t.Helper()
	if err := replica.Replica.WaitForExecuted(bounded(t), executed(t, source)); err != nil {
		t.Fatal(err)
	}
}

func TestReplicaFollowsAndStops(t *testing.T) {
	t.Parallel()
	source, replica := pair(t)
	must(t, source, "CREATE DATABASE d")
	must(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	if err := source.Accounts.Create(bounded(t), "app", "it's \\ secret"); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, source, replica)
	if diff := cmp.Diff(executed(t, source), executed(t, replica)); diff != "" {
		t.Error(diff)
	}
	grants := "SELECT COUNT(*) FROM mysql.global_grants WHERE user = 'app'"
	if a, b := scan[int](t, source, grants), scan[int](t, replica, grants); a != b || a == 0 {
		t.Errorf("%d and %d dynamic privileges", a, b)
	}
	st, err := replica.Replica.Status(bounded(t))
	if err != nil || !st.IO || !st.SQL || st.Err() != nil || st.Retrieved != executed(t, source) {
		t.Errorf("%+v, %v", st, err)
	}
	// The replica's own commits do not wait for acknowledgements, and are not logged.
	if n := waiting(t, replica); n != 0 {
		t.Errorf("%d sessions wait on the replica", n)
	}
	// Change the source's password while the replica keeps running.
	if err := source.Agents.Rotate(bounded(t), secretA); err != nil {
		t.Fatal(err)
	}
	at := forward(t, source) // with the new password
	if err := replica.Replica.Login(bounded(t), at); err != nil {
		t.Fatal(err)
	}
	if err := source.Agents.ForgetOld(bounded(t)); err != nil {
		t.Fatal(err)
	}
	must(t, source, "CREATE TABLE d.u (a INT PRIMARY KEY)")
	caughtUp(t, source, replica)
	checkNoStoredCredentials(t, replica, AgentUser, secretA)
	if err := replica.Replica.Stop(bounded(t), true); err != nil {
		t.Fatal(err)
	}
	if err := replica.Replica.Login(bounded(t), at); err != nil {
		t.Errorf("a server that is not a replica: %v", err)
	}
	if st, err := replica.Replica.Status(bounded(t)); err != nil || st.Configured {
		t.Errorf("%+v, %v", st, err)
	}
}

// checkNoStoredCredentials fails if the replication tables, which are part of every clone, contain
// credentials for the source.
func checkNoStoredCredentials(t *testing.T, s *Server, secrets ...string) {
	t.Helper()
	for _, table := range []string{"slave_master_info", "slave_relay_log_info", "slave_worker_info"} {
		rows, err := s.db.QueryContext(bounded(t), "SELECT * FROM mysql."+table)
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close()
		columns, err := rows.Columns()
		if err != nil {
			t.Fatal(err)
		}
		values, into := make([]sql.NullString, len(columns)), make([]any, len(columns))
		for i := range values {
			into[i] = &values[i]
		}
		for rows.Next() {
			if err := rows.Scan(into...); err != nil {
				t.Fatal(err)
			}
			for i, v := range values {
				if slices.Contains(secrets, v.String) || columns[i] == "User_password" && v.String != "" {
					t.Errorf("mysql.%s has %s = %q", table, columns[i], v.String)
				}
			}
		}
		if err := rows.Err(); err != nil {
			t.Fatal(err)
		}
	}
}

// Earlier releases stored the replication credentials in a table. A start removes them.
func TestStartRemovesStoredReplicationCredentials(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	must(t, s, "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = 1, SOURCE_USER = 'old', SOURCE_PASSWORD = 'secret'")
	if got := scan[string](t, s, "SELECT User_password FROM mysql.slave_master_info"); got != "secret" {
		t.Fatalf("the server keeps %q", got)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	start(t, s)
	checkNoStoredCredentials(t, s, "old", "secret")
}

// A killed replica restarts with exactly the transactions in its storage engine, and resumes
// replication.
func TestKilledReplicaResumes(t *testing.T) {
	t.Parallel()
	source, replica := pair(t)
	must(t, source, "CREATE DATABASE d")
	must(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY AUTO_INCREMENT)")
	for range 20 {
		must(t, source, "INSERT INTO d.t VALUES (), ()")
	}
	if err := replica.Kill(); err != nil {
		t.Fatal(err)
	}
	start(t, replica)
	if st, err := replica.Replica.Status(bounded(t)); err != nil || st.SQL || st.IO {
		t.Errorf("replication runs after a start: %+v, %v", st, err)
	}
	if err := replica.Replica.Start(bounded(t), forward(t, source)); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, source, replica)
	if n := scan[int](t, replica, "SELECT COUNT(*) FROM d.t"); n != 40 {
		t.Errorf("%d rows", n)
	}
	stopIsAbandoned(t, source, replica)
}

func TestStoppedReplicaReportsItsError(t *testing.T) {
	t.Parallel()
	source, replica := pair(t)
	must(t, replica, "SET GLOBAL read_only = OFF")
	must(t, replica, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	must(t, replica, "CREATE DATABASE d")
	must(t, source, "CREATE DATABASE d")
	testenv.Eventually(t, "the applier stops", func() bool {
		st, err := replica.Replica.Status(bounded(t))
		return err == nil && !st.SQL
	})
	st, err := replica.Replica.Status(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	if st.Err() == nil || !strings.Contains(st.Err().Error(), "database exists") {
		t.Error(st.Err())
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := replica.Replica.WaitForExecuted(ctx, executed(t, source)); err == nil {
		t.Error("a broken replica has executed everything")
	}
}

func eventStatus(t *testing.T, s *Server) map[string]string {
	t.Helper()
	rows, err := s.db.QueryContext(bounded(t), "SELECT event_name, status FROM information_schema.events")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close() //nolint:errcheck // the test is over
	out := map[string]string{}
	for rows.Next() {
		var name, status string
		if err := rows.Scan(&name, &status); err != nil {
			t.Fatal(err)
		}
		out[name] = status
	}
	if err := rows.Err(); err != nil {
		t.Fatal(err)
	}
	return out
}

func eventText(t *testing.T, s *Server, name string) string {
	t.Helper()
	row, err := s.namedRow(bounded(t), "SHOW CREATE EVENT d."+name)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(row["Create Event"], "DISABLE ON REPLICA", "ENABLE")
	return strings.Join([]string{text, row["sql_mode"], row["time_zone"], row["character_set_client"],
		row["collation_connection"], row["Database Collation"]}, "\n")
}

func TestEventsRunOnlyOnMaster(t *testing.T) {
	t.Parallel()
	source, replica := pair(t)
	if on := scan[string](t, source, "SELECT @@GLOBAL.event_scheduler"); on != "OFF" {
		t.Fatalf("the scheduler of a started server is %s", on)
	}
	must(t, source, "CREATE DATABASE d")
	must(t, source, "CREATE DATABASE locked")
	must(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY AUTO_INCREMENT)")
	conn, err := source.db.Conn(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range []string{
		"SET SESSION sql_mode = 'ANSI', time_zone = '+03:00'",
		"CREATE DEFINER = 'some@one'@'%' EVENT d.tick ON SCHEDULE EVERY 1 HOUR STARTS '2031-01-01 00:00:00' COMMENT 'x' DO INSERT INTO d.t VALUES ()",
		"SET NAMES latin1",
		"CREATE EVENT d.t\xe4glich ON SCHEDULE EVERY 1 DAY COMMENT '\xe4' DO INSERT INTO d.t VALUES (LENGTH('\xe4'))",
		"SET NAMES utf8mb4",
		"CREATE EVENT locked.e ON SCHEDULE EVERY 1 DAY DO INSERT INTO d.t VALUES ()",
		"CREATE EVENT d.off ON SCHEDULE EVERY 1 HOUR DISABLE DO INSERT INTO d.t VALUES ()",
		"CREATE EVENT d.now_off ON SCHEDULE EVERY 1 HOUR DO INSERT INTO d.t VALUES ()",
		"ALTER EVENT d.now_off DISABLE",
		"CREATE EVENT d.off_and_altered ON SCHEDULE EVERY 1 HOUR DISABLE DO INSERT INTO d.t VALUES ()",
		"ALTER EVENT d.off_and_altered COMMENT 'y'",
		"CREATE EVENT d.once ON SCHEDULE AT '2031-01-01 00:00:00' ON COMPLETION PRESERVE DO INSERT INTO d.t VALUES ()",
	} {
		if _, err := conn.ExecContext(bounded(t), q); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
	discard(conn)
	disabled := func(schema, name string) bool { return schema == "d" && strings.Contains(name, "off") }
	caughtUp(t, source, replica)
	want := eventStatus(t, source)
	text, daily := eventText(t, source, "tick"), eventText(t, source, "täglich")
	for name, status := range eventStatus(t, replica) {
		if status != "REPLICA_SIDE_DISABLED" {
			t.Errorf("event %s arrived as %s", name, status)
		}
	}
	if err := replica.Events.Enable(bounded(t), disabled); err == nil {
		t.Error("events were enabled on a read-only server")
	}
	// Promotion of the replica; the source becomes a replica of it.
	if err := source.Events.Disable(bounded(t)); err != nil {
		t.Fatal(err)
	}
	if err := source.Binlog.SetReadOnly(bounded(t), true); err != nil {
		t.Fatal(err)
	}
	if err := replica.Replica.Stop(bounded(t), true); err != nil {
		t.Fatal(err)
	}
	writable(t, replica, true)
	// An event that cannot be altered does not keep the others from running.
	must(t, replica, "ALTER DATABASE locked READ ONLY = 1")
	if err := replica.Events.Enable(bounded(t), disabled); err == nil || !strings.Contains(err.Error(), "locked.e") || strings.Contains(err.Error(), "event d.") {
		t.Errorf("an event in a read-only schema: %v", err)
	}
	if on := scan[string](t, replica, "SELECT @@GLOBAL.event_scheduler"); on != "ON" {
		t.Errorf("the scheduler is %s", on)
	}
	must(t, replica, "ALTER DATABASE locked READ ONLY = 0")
	for range 2 {
		if err := replica.Events.Enable(bounded(t), disabled); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(want, eventStatus(t, replica)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(text+daily, eventText(t, replica, "tick")+eventText(t, replica, "täglich")); diff != "" {
		t.Error(diff)
	}
	if on := scan[string](t, replica, "SELECT @@GLOBAL.event_scheduler"); on != "ON" {
		t.Errorf("the scheduler is %s", on)
	}
	if err := source.Replica.Start(bounded(t), forward(t, replica)); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, replica, source)
	for name := range want {
		want[name] = "REPLICA_SIDE_DISABLED"
	}
	if diff := cmp.Diff(want, eventStatus(t, source)); diff != "" {
		t.Error(diff)
	}
	// Disabled events that the log does not know of are logged again, and stay disabled.
	want, before := eventStatus(t, replica), executedSet(t, replica).Count()
	if err := replica.Events.Enable(bounded(t), func(_, name string) bool { return name != "now_off" }); err != nil {
		t.Fatal(err)
	}
	if n := executedSet(t, replica).Count() - before; n != 1 || !cmp.Equal(want, eventStatus(t, replica)) {
		t.Errorf("%d statements were logged; the events are %v", n, eventStatus(t, replica))
	}
}

// stopIsAbandoned ends the caller's context while STOP REPLICA waits for a blocked transaction.
func stopIsAbandoned(t *testing.T, source, replica *Server) {
	t.Helper()
	must(t, source, "CREATE DATABASE abandoned")
	must(t, source, "CREATE TABLE abandoned.t (id INT PRIMARY KEY)")
	caughtUp(t, source, replica)
	blocker, err := replica.db.Conn(bounded(t))
	if err == nil {
		err = run(bounded(t), blocker, "lock", "LOCK TABLES abandoned.t READ")
	}
	if err != nil {
		t.Fatal(err)
	}
	await := func(condition string) {
		waitUntil(bounded(t), func() bool {
			return scan[bool](t, replica, "SELECT COUNT(*) > 0 FROM information_schema.processlist WHERE "+condition)
		})
	}
	must(t, source, "INSERT INTO abandoned.t VALUES (1)")
	await("state = 'Waiting for table metadata lock'")
	ctx, cancel := context.WithCancel(bounded(t))
	done := make(chan error)
	go func() { done <- replica.Replica.WithoutApplier(ctx, func(context.Context) error { return nil }) }()
	await("info LIKE 'STOP REPLICA%'")
	cancel()
	discard(blocker)
	<-done
	if st, err := replica.Replica.Status(bounded(t)); err != nil || st.Err() != nil {
		t.Errorf("after an abandoned stop: %v, %v", st.Err(), err)
	}
}
