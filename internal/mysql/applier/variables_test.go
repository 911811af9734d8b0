package applier

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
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
