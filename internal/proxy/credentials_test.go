package proxy

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A session migrates with its account's current or retained password. With an outdated password it
// is closed, and no failed login is counted. MySQL 9 has no mysql_native_password, so that plugin is
// tested only on earlier releases.
func TestSessionMigrationCausesNoFailedLogin(t *testing.T) {
	s := realMysqld(t)
	n := startNodes(t, func(opt *Options) {
		opt.Credentials = func(ctx context.Context, user string) ([]credential.Account, error) {
			return account.Credentials(ctx, s.DB, user)
		}
	})
	var plugins string
	if err := s.DB.QueryRow("SELECT GROUP_CONCAT(plugin_name) FROM information_schema.plugins WHERE plugin_status = 'ACTIVE' AND plugin_name IN (?, ?)",
		wire.CachingSHA2, wire.NativePassword).Scan(&plugins); err != nil {
		t.Fatal(err)
	}
	for plugin := range strings.SplitSeq(plugins, ",") {
		t.Run(plugin, func(t *testing.T) {
			s.exec(t, "CREATE USER web@localhost IDENTIFIED WITH "+plugin+" BY 'first' FAILED_LOGIN_ATTEMPTS 1 PASSWORD_LOCK_TIME 1")
			defer s.exec(t, "DROP USER web@localhost")
			connect := func(node int, password, tls string) *sql.Conn {
				t.Helper()
				conn, err := openDB(t, n.all[node].rw, "web", func(c *mysql.Config) {
					c.Passwd = password
					c.DBName = ""
					c.TLSConfig = tls
					c.AllowNativePasswords = true
				}).Conn(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { conn.Close() })
				return conn
			}
			switchOver := func(survive bool, conns ...*sql.Conn) {
				t.Helper()
				n.switchOver(t)
				for i, conn := range conns {
					if _, err := conn.ExecContext(t.Context(), "DO 1"); (err == nil) != survive {
						t.Errorf("session %d: %v", i, err)
					}
				}
			}
			old := []*sql.Conn{connect(0, "first", ""), connect(1, "first", "skip-verify"), connect(2, "first", "")}
			switchOver(true, old...)
			s.exec(t, "ALTER USER web@localhost IDENTIFIED BY 'second' RETAIN CURRENT PASSWORD")
			current := connect(0, "second", "")
			switchOver(true, append(old, current)...)
			s.exec(t, "ALTER USER web@localhost DISCARD OLD PASSWORD")
			switchOver(false, old...)
			switchOver(true, current, connect(1, "second", ""))
		})
	}
}
