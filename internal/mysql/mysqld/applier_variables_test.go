package mysqld

import (
	"context"
	"database/sql"
	"errors"
	"testing"
)

// TestOtherSessionsDoNotKeepTheAppliersVariables logs in and opens a table while the globals are changed.
func TestOtherSessionsDoNotKeepTheAppliersVariables(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	writable(t, s, false)
	must(t, s, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	must(t, s, "CREATE DATABASE d")
	must(t, s, "CREATE TABLE d.t (a INT, b DECIMAL(20, 9) AS (a / 3))")
	must(t, s, "INSERT INTO d.t (a) VALUES (1)")
	want := scan[string](t, s, "SELECT b FROM d.t")
	must(t, s, "FLUSH LOCAL TABLES")
	agent, err := openPool(s.Socket(), s.Agents)
	if err != nil {
		t.Fatal(err)
	}
	defer agent.Close()
	other := sql.OpenDB(mustConnector(t, s))
	defer other.Close()
	var during, after string
	var precision int
	err = s.Variables.startLocked(bounded(t), map[string]string{"div_precision_increment": "0"}, func(ctx context.Context) error {
		return errors.Join(agent.PingContext(ctx), other.QueryRowContext(ctx, "SELECT b FROM d.t").Scan(&during))
	})
	err = errors.Join(err, agent.QueryRow("SELECT @@div_precision_increment").Scan(&precision),
		other.QueryRow("SET div_precision_increment = DEFAULT").Err(), other.QueryRow("SELECT b FROM d.t").Scan(&after))
	if err != nil || precision != 4 || during == want || after != want {
		t.Errorf("the agent has precision %d; the column is %s, then %s, want %s; %v", precision, during, after, want, err)
	}
}
