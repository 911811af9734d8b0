package applier

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// To give the applier its session variables, Variables briefly changes the global variables.
// During that time, the agent logs in and a client opens a table. Neither the agent's session nor
// the cached table may keep the temporary values afterward.
func TestApplierVariablesDoNotLeakToOtherSessions(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, false)
	sqltest.Exec(t, s, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	sqltest.Exec(t, s, "CREATE DATABASE d")
	sqltest.Exec(t, s, "CREATE TABLE d.t (a INT, b DECIMAL(20, 9) AS (a / 3))")
	sqltest.Exec(t, s, "INSERT INTO d.t (a) VALUES (1)")
	want := sqltest.Scan[string](t, s, "SELECT b FROM d.t")
	sqltest.Exec(t, s, "FLUSH LOCAL TABLES")
	separate, err := s.Separate()
	if err != nil {
		t.Fatal(err)
	}
	agent := separate.DB()
	defer agent.Close()
	other := sql.OpenDB(sqltest.Connector(t, s))
	defer other.Close()
	var during, after string
	var precision int
	err = s.Variables.startWith(sqltest.Context(t), map[string]string{"div_precision_increment": "0"}, func(ctx context.Context) error {
		return errors.Join(agent.PingContext(ctx), other.QueryRowContext(ctx, "SELECT b FROM d.t").Scan(&during))
	})
	err = errors.Join(err, agent.QueryRow("SELECT @@div_precision_increment").Scan(&precision),
		other.QueryRow("SET div_precision_increment = DEFAULT").Err(), other.QueryRow("SELECT b FROM d.t").Scan(&after))
	if err != nil || precision != 4 || during == want || after != want {
		t.Errorf("the agent has precision %d; the column is %s, then %s, want %s; %v", precision, during, after, want, err)
	}
}

// A client that logs in while the global variables are changed is disconnected, but another node's clone is not.
func TestApplierVariablesDoNotEndClones(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE USER reader IDENTIFIED BY 'Secret-1'")
	sqltest.Exec(t, s, "ALTER USER "+sqladmin.CopyUser+"@localhost IDENTIFIED BY 'Secret-1' ACCOUNT UNLOCK")
	login := func(user string) *sql.Conn {
		conn, err := sqltest.Connect(t, s, user, "Secret-1").Conn(t.Context())
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	var client, clone *sql.Conn
	must(t, s.Variables.startWith(sqltest.Context(t), map[string]string{"default_week_format": "3"}, func(context.Context) error {
		client = login("reader")
		clone = login(sqladmin.CopyUser)
		return nil
	}))
	if client.PingContext(t.Context()) == nil {
		t.Error("the client keeps the applier's variables")
	}
	if err := clone.PingContext(t.Context()); err != nil {
		t.Errorf("the clone's session was ended: %v", err)
	}
}
