package applier

import (
	"context"
	"database/sql"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestReplicationStartsAndStops(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	sqltest.Exec(t, source, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	if err := source.Accounts.Create(sqltest.Context(t), "app", "it's \\ secret"); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, source, replica)
	if diff := cmp.Diff(sqltest.Executed(t, source), sqltest.Executed(t, replica)); diff != "" {
		t.Error(diff)
	}
	grants := "SELECT COUNT(*) FROM mysql.global_grants WHERE user = 'app'"
	if a, b := sqltest.Scan[int](t, source, grants), sqltest.Scan[int](t, replica, grants); a != b || a == 0 {
		t.Errorf("%d and %d dynamic privileges", a, b)
	}
	st, err := replica.Replica.Status(sqltest.Context(t))
	if err != nil || !st.IO || !st.SQL || st.Err() != nil || st.Retrieved != sqltest.Executed(t, source) {
		t.Errorf("%+v, %v", st, err)
	}
	// The replica's own commits do not wait for acknowledgements, and are not logged.
	if n := waiting(t, replica); n != 0 {
		t.Errorf("%d sessions wait on the replica", n)
	}
	// Change the source's password while the replica keeps running.
	if err := source.Agents.Rotate(sqltest.Context(t), secretA); err != nil {
		t.Fatal(err)
	}
	at := forward(t, source) // the returned Source has the new password
	if err := replica.Replica.SetCredentials(sqltest.Context(t), at); err != nil {
		t.Fatal(err)
	}
	if err := source.Agents.DiscardOldPasswords(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	sqltest.Exec(t, source, "CREATE TABLE d.u (a INT PRIMARY KEY)")
	caughtUp(t, source, replica)
	checkNoStoredCredentials(t, replica, sqladmin.AgentUser, secretA)
	if err := replica.Replica.Stop(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	if err := replica.Replica.SetCredentials(sqltest.Context(t), at); err != nil {
		t.Errorf("a server that is not a replica: %v", err)
	}
	if st, err := replica.Replica.Status(sqltest.Context(t)); err != nil || st.Configured {
		t.Errorf("%+v, %v", st, err)
	}
}

// checkNoStoredCredentials fails if the replication tables, which are part of every clone, contain
// credentials for the source.
func checkNoStoredCredentials(t *testing.T, s *Server, secrets ...string) {
	t.Helper()
	for _, table := range []string{"slave_master_info", "slave_relay_log_info", "slave_worker_info"} {
		rows, err := s.DB().QueryContext(sqltest.Context(t), "SELECT * FROM mysql."+table)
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
				if slices.Contains(secrets, v.String) || (columns[i] == "User_password" && v.String != "") {
					t.Errorf("mysql.%s has %s = %q", table, columns[i], v.String)
				}
			}
		}
		if err := rows.Err(); err != nil {
			t.Fatal(err)
		}
	}
}

// A killed replica restarts with exactly the transactions in its storage engine, and resumes
// replication.
func TestKilledReplicaResumes(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	sqltest.Exec(t, source, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY AUTO_INCREMENT)")
	for range 20 {
		sqltest.Exec(t, source, "INSERT INTO d.t VALUES (), ()")
	}
	if err := replica.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, replica)
	if st, err := replica.Replica.Status(sqltest.Context(t)); err != nil || st.SQL || st.IO {
		t.Errorf("replication runs after a start: %+v, %v", st, err)
	}
	if err := replica.Replica.Start(sqltest.Context(t), forward(t, source)); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, source, replica)
	if n := sqltest.Scan[int](t, replica, "SELECT COUNT(*) FROM d.t"); n != 40 {
		t.Errorf("%d rows", n)
	}
	stopIsAbandoned(t, source, replica)
}

func TestStoppedReplicaReportsItsError(t *testing.T) {
	t.Parallel()
	source, replica := pair(t)
	sqltest.Exec(t, replica, "SET GLOBAL read_only = OFF")
	sqltest.Exec(t, replica, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	sqltest.Exec(t, replica, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE DATABASE d")
	testenv.Eventually(t, "the applier stops", func() bool {
		st, err := replica.Replica.Status(sqltest.Context(t))
		return err == nil && !st.SQL
	})
	st, err := replica.Replica.Status(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	if st.Err() == nil || !strings.Contains(st.Err().Error(), "database exists") {
		t.Error(st.Err())
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if err := replica.Replica.WaitForExecutedKillingClients(ctx, sqltest.Executed(t, source)); err == nil {
		t.Error("a broken replica has executed everything")
	}
}

func TestFailedRestartOfApplierIsReported(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	_, replica := pair(t)
	ctx := sqltest.Context(t)
	if err := replica.Variables.Use(ctx, "", "", map[string]string{"block_encryption_mode": "unknown"}); err == nil {
		t.Fatal("the server has accepted an unknown mode")
	}
	st, err := replica.Replica.Status(ctx)
	if err != nil || st.Err() == nil || !strings.Contains(st.Err().Error(), "block_encryption_mode") {
		t.Errorf("status: %v; %v", st.Err(), err)
	}
}

func eventStatus(t *testing.T, s *Server) map[string]string {
	t.Helper()
	rows, err := s.DB().QueryContext(sqltest.Context(t), "SELECT event_name, status FROM information_schema.events")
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
	row, err := table.FirstRecord(sqltest.Context(t), s.DB(), "SHOW CREATE EVENT d."+name)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(row["create event"], "DISABLE ON REPLICA", "ENABLE")
	return strings.Join([]string{text, row["sql_mode"], row["time_zone"], row["character_set_client"],
		row["collation_connection"], row["database collation"]}, "\n")
}

func TestEventsRunOnlyOnMaster(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	if on := sqltest.Scan[string](t, source, "SELECT @@GLOBAL.event_scheduler"); on != "OFF" {
		t.Fatalf("the scheduler of a started server is %s", on)
	}
	sqltest.Exec(t, source, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE DATABASE locked")
	sqltest.Exec(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY AUTO_INCREMENT)")
	conn, err := source.DB().Conn(sqltest.Context(t))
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
		if _, err := conn.ExecContext(sqltest.Context(t), q); err != nil {
			t.Fatalf("%s: %v", q, err)
		}
	}
	reconnect.Discard(conn)
	disabled := sqladmin.Takeover{Disabled: func(schema, name string) bool { return schema == "d" && strings.Contains(name, "off") }}
	caughtUp(t, source, replica)
	want := eventStatus(t, source)
	text, daily := eventText(t, source, "tick"), eventText(t, source, "täglich")
	for name, status := range eventStatus(t, replica) {
		if status != "REPLICA_SIDE_DISABLED" {
			t.Errorf("event %s arrived as %s", name, status)
		}
	}
	if err := replica.Events.Enable(sqltest.Context(t), disabled); err == nil {
		t.Error("events were enabled on a read-only server")
	}
	// Promote the replica, and make the former source replicate from it.
	if err := source.Events.Disable(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := source.Binlog.SetReadOnly(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	if err := replica.Replica.Stop(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	sqltest.SetWritable(t, replica, true)
	// An event that cannot be altered does not keep the others from running.
	sqltest.Exec(t, replica, "ALTER DATABASE locked READ ONLY = 1")
	if err := replica.Events.Enable(sqltest.Context(t), disabled); err == nil || !strings.Contains(err.Error(), "locked.e") ||
		strings.Contains(err.Error(), "event d.") {
		t.Errorf("an event in a read-only schema: %v", err)
	}
	if on := sqltest.Scan[string](t, replica, "SELECT @@GLOBAL.event_scheduler"); on != "ON" {
		t.Errorf("the scheduler is %s", on)
	}
	sqltest.Exec(t, replica, "ALTER DATABASE locked READ ONLY = 0")
	for range 2 {
		if err := replica.Events.Enable(sqltest.Context(t), disabled); err != nil {
			t.Fatal(err)
		}
	}
	if diff := cmp.Diff(want, eventStatus(t, replica)); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(text+daily, eventText(t, replica, "tick")+eventText(t, replica, "täglich")); diff != "" {
		t.Error(diff)
	}
	if on := sqltest.Scan[string](t, replica, "SELECT @@GLOBAL.event_scheduler"); on != "ON" {
		t.Errorf("the scheduler is %s", on)
	}
	if err := source.Replica.Start(sqltest.Context(t), forward(t, replica)); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, replica, source)
	for name := range want {
		want[name] = "REPLICA_SIDE_DISABLED"
	}
	if diff := cmp.Diff(want, eventStatus(t, source)); diff != "" {
		t.Error(diff)
	}
	// The event now_off is disabled on the server, but the callback, which stands for the
	// replicated log, reports it as enabled. Enable must keep the event disabled, and write that
	// status to the binary log.
	want, before := eventStatus(t, replica), executedSet(t, replica).Count()
	if err := replica.Events.Enable(sqltest.Context(t), sqladmin.Takeover{Disabled: func(_, name string) bool { return name != "now_off" }}); err != nil {
		t.Fatal(err)
	}
	if n := executedSet(t, replica).Count() - before; n != 1 || !cmp.Equal(want, eventStatus(t, replica)) {
		t.Errorf("%d statements were logged; the events are %v", n, eventStatus(t, replica))
	}
}

// stopIsAbandoned cancels a call of WithoutApplier while its STOP REPLICA is waiting for a blocked
// transaction. Replication must be running afterward.
func stopIsAbandoned(t *testing.T, source, replica *Server) {
	t.Helper()
	sqltest.Exec(t, source, "CREATE DATABASE abandoned")
	sqltest.Exec(t, source, "CREATE TABLE abandoned.t (id INT PRIMARY KEY)")
	caughtUp(t, source, replica)
	blocker, err := replica.DB().Conn(sqltest.Context(t))
	if err == nil {
		err = sqladmin.ExecOn(sqltest.Context(t), blocker, "lock", "LOCK TABLES abandoned.t READ")
	}
	if err != nil {
		t.Fatal(err)
	}
	await := func(condition string) {
		testenv.Eventually(t, condition, func() bool {
			return sqltest.Scan[bool](t, replica, "SELECT COUNT(*) > 0 FROM information_schema.processlist WHERE "+condition)
		})
	}
	sqltest.Exec(t, source, "INSERT INTO abandoned.t VALUES (1)")
	await("state = 'Waiting for table metadata lock'")
	ctx, cancel := context.WithCancel(sqltest.Context(t))
	done := make(chan error)
	go func() { done <- replica.Replica.WithoutApplier(ctx, func(context.Context) error { return nil }) }()
	await("info LIKE 'STOP REPLICA%'")
	cancel()
	reconnect.Discard(blocker)
	<-done
	if st, err := replica.Replica.Status(sqltest.Context(t)); err != nil || st.Err() != nil {
		t.Errorf("after an abandoned stop: %v, %v", st.Err(), err)
	}
}
