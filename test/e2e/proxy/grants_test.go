package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// grantServer is a cluster or a stock MySQL server, with the schemas app_a, app_b and other.
type grantServer struct {
	admin *sql.DB
	open  func(with drill.Setting) *sql.DB
}

// revokeRoutes lists, by name, the ways in which a client can send a statement to the server.
var revokeRoutes = map[string]func(ctx context.Context, s grantServer, q string) error{
	"text": func(ctx context.Context, s grantServer, q string) error { return inOneSession(ctx, s.admin, q) },
	"protocol": func(ctx context.Context, s grantServer, q string) error {
		prepared, err := s.admin.PrepareContext(ctx, q)
		if err == nil {
			defer prepared.Close()
			_, err = prepared.ExecContext(ctx)
		}
		return err
	},
	"execute": func(ctx context.Context, s grantServer, q string) error {
		return inOneSession(ctx, s.admin, "SET @q = "+sqltext.Text(q), "PREPARE p FROM @q", "EXECUTE p")
	},
	"routine": func(ctx context.Context, s grantServer, q string) error {
		return inOneSession(ctx, s.admin, "DROP PROCEDURE IF EXISTS other.p", "CREATE PROCEDURE other.p() "+q, "CALL other.p()")
	},
	"tls": func(ctx context.Context, s grantServer, q string) error {
		db := s.open(func(cfg *mysql.Config) { cfg.TLSConfig, cfg.AllowFallbackToPlaintext = "skip-verify", true })
		defer db.Close()
		return inOneSession(ctx, db, q)
	},
}

func inOneSession(ctx context.Context, db *sql.DB, statements ...string) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, q := range statements {
		if _, err := conn.ExecContext(ctx, q); err != nil {
			return fmt.Errorf("%s: %w", q, err)
		}
	}
	return nil
}

// TestGrantsMatchStockServer checks that account statements have the same effect on a cluster as on
// a stock MySQL server.
func TestGrantsMatchStockServer(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Nodes: 1})
	server := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: fixture.Engine}})
	ctx := fixture.Timeout(t, 3*time.Minute)
	cluster := grantServer{open: func(with drill.Setting) *sql.DB {
		db, err := c.Open(c.Nodes[0].RW, "", with)
		if err != nil {
			t.Fatal(err)
		}
		return db
	}}
	stock := grantServer{open: func(with drill.Setting) *sql.DB {
		cfg := mysql.NewConfig()
		cfg.User = "root"
		cfg.Net = "unix"
		cfg.Addr = server.Socket
		with(cfg)
		connector, err := mysql.NewConnector(cfg)
		if err != nil {
			t.Fatal(err)
		}
		return sql.OpenDB(connector)
	}}
	for _, s := range []*grantServer{&cluster, &stock} {
		s.admin = s.open(func(cfg *mysql.Config) { cfg.TLSConfig, cfg.TLS = "false", nil })
		defer s.admin.Close()
		for _, schema := range []string{"app_a", "app_b", "other"} {
			if err := inOneSession(ctx, s.admin, "CREATE DATABASE "+schema, "CREATE TABLE "+schema+".t (a INT PRIMARY KEY)"); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Run("revoking a pattern", func(t *testing.T) { revokePatterns(t, ctx, cluster, stock) })
	t.Run("SHOW GRANTS", func(t *testing.T) { showGrants(t, ctx, cluster, stock) })
	t.Run("localhost", func(t *testing.T) {
		for _, step := range []struct {
			statement string
			warns     bool
		}{
			{"CREATE USER 'web'@'localhost'", false},
			{"RENAME USER web@localhost TO web@'10.1.%'", false},
			{"RENAME USER web@'10.1.%' TO web@'db.example.com'", true},
			{"CREATE USER web@'fe80::%'", false},
		} {
			got := fixture.MySQLClient(t, ctx, c, c.Nodes[0].RW, step.statement+"; SHOW WARNINGS", "--ssl-mode=DISABLED")
			if strings.Contains(got, "matches no client") != step.warns {
				t.Errorf("%s: the warnings are %q", step.statement, got)
			}
		}
	})
}

// accessAfter runs a script of account statements, and then opens a new session as the test account
// "u". It returns the queries that this session is allowed to run. The argument route selects how
// the script's last statement is sent, for example "text" or "routine"; see revokeRoutes.
func (s grantServer) accessAfter(ctx context.Context, script, route string) (allowed []string, err error) {
	statements := strings.Split("DROP USER IF EXISTS u; CREATE USER u; "+script, "; ")
	last := len(statements) - 1
	if err := inOneSession(ctx, s.admin, statements[:last]...); err != nil {
		return nil, err
	}
	if err := revokeRoutes[route](ctx, s, statements[last]); err != nil {
		return nil, err
	}
	db := s.open(func(cfg *mysql.Config) { cfg.User, cfg.Passwd = "u", "" })
	defer db.Close()
	for _, schema := range []string{"app_a", "app_b", "other"} {
		for _, q := range []string{"SELECT * FROM " + schema + ".t", "DELETE FROM " + schema + ".t"} {
			if inOneSession(ctx, db, q) == nil {
				allowed = append(allowed, q)
			}
		}
	}
	return allowed, db.PingContext(ctx)
}

func revokePatterns(t *testing.T, ctx context.Context, cluster, stock grantServer) {
	const grant, revoke = "GRANT SELECT ON `app%`.* TO u; ", "REVOKE SELECT ON `app%`.* FROM u"
	for _, script := range []string{
		grant + revoke,
		grant + "/* c */ revoke if exists all on table `app%`.* from u, nobody ignore unknown user",
		"GRANT SELECT, DELETE ON `app\\_%`.* TO u; REVOKE DELETE ON `app\\_%`.* FROM u",
		"GRANT SELECT ON app_a.* TO u; " + grant + grant + revoke,
		grant + "GRANT DELETE ON app_a.* TO u; " + revoke,
		grant + "GRANT SELECT ON `%\\_b`.* TO u; " + revoke,
		"GRANT SELECT ON app_a.* TO u; REVOKE SELECT ON app_a.* FROM u; " + grant + revoke,
		"GRANT SELECT ON `app\\_a`.* TO u; REVOKE IF EXISTS SELECT ON `app\\_a`.* FROM u",
		"GRANT SELECT, DELETE ON `%`.* TO u; " + strings.TrimSuffix(grant, "; "), // the more specific pattern hides the other one
	} {
		want, err := stock.accessAfter(ctx, script, "text")
		if err != nil {
			t.Fatal(err)
		}
		for route := range revokeRoutes {
			if got, err := cluster.accessAfter(ctx, script, route); err != nil || !slices.Equal(got, want) {
				t.Errorf("%s, by %s: allowed are %q (%v), want %q", script, route, got, err, want)
			}
		}
	}
}

// showGrants checks that SHOW GRANTS returns the same column type and bytes on the cluster as on
// the stock server. The cluster stores the privileges RELOAD and REPLICATION SLAVE under other
// names. If an account has one of them, SHOW GRANTS on the cluster must also return a warning.
func showGrants(t *testing.T, ctx context.Context, cluster, stock grantServer) {
	show := func(s grantServer, privilege string) (grants string, warnings int) {
		err := inOneSession(ctx, s.admin, "DROP USER IF EXISTS é", "CREATE USER é", "GRANT "+privilege+" ON *.* TO é")
		if err != nil {
			t.Fatal(err)
		}
		db := s.open(func(cfg *mysql.Config) {
			cfg.TLSConfig = "false"
			cfg.TLS = nil
			cfg.Params = map[string]string{"character_set_results": "binary"}
		})
		defer db.Close()
		db.SetMaxOpenConns(1)
		rows, err := db.QueryContext(ctx, "SHOW GRANTS FOR é")
		if err != nil {
			t.Fatal(err)
		}
		defer rows.Close()
		columns, err := rows.ColumnTypes()
		if err != nil {
			t.Fatal(err)
		}
		for rows.Next() && rows.Scan(&grants) == nil { // the last row has the dynamic privileges
		}
		if err := errors.Join(rows.Err(), db.QueryRowContext(ctx, "SHOW COUNT(*) WARNINGS").Scan(&warnings)); err != nil {
			t.Fatal(err)
		}
		return columns[0].DatabaseTypeName() + " " + grants, warnings
	}
	for privilege, wantWarnings := range map[string]int{"PROCESS": 0, "REPLICATION SLAVE": 1, "RELOAD": 1} {
		want, _ := show(stock, privilege)
		if got, warnings := show(cluster, privilege); got != want || warnings != wantWarnings {
			t.Errorf("%q with %d warnings, want %q with %d", got, warnings, want, wantWarnings)
		}
	}
}
