package sessions

import (
	"database/sql"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// checkLocalhostAccount logs in to an account at localhost on all ports of all nodes, with and
// without TLS. The user also has an account for any host, with the same password, which the
// sessions must not get.
func checkLocalhostAccount(t *testing.T, c *drill.Cluster) {
	target := sessionTarget(t, c, readWritePort)
	for _, account := range []string{"guide@localhost", "guide@'%'"} {
		_, err := target.DB.ExecContext(t.Context(), "CREATE USER "+account+" IDENTIFIED BY 'Guide-12345'")
		fixture.NoError(t, err)
	}
	_, err := target.Endpoints(t.Context()) // waits for the followers
	fixture.NoError(t, err)
	for _, n := range c.Nodes {
		for _, address := range []string{n.RW, n.RO, n.Split} {
			for _, tls := range []string{"false", "skip-verify"} {
				if got, err := currentUser(t, address, tls); got != "guide@localhost" {
					t.Errorf("at %s with tls=%s: the account is %q: %v", address, tls, got, err)
				}
			}
		}
	}
}

func currentUser(t *testing.T, address, tls string) (account string, err error) {
	cfg := mysql.NewConfig()
	cfg.Net = "tcp"
	cfg.Addr = address
	cfg.User = "guide"
	cfg.Passwd = "Guide-12345"
	cfg.TLSConfig = tls
	connector, err := mysql.NewConnector(cfg)
	fixture.NoError(t, err)
	db := sql.OpenDB(connector)
	defer db.Close()
	err = db.QueryRowContext(t.Context(), "SELECT CURRENT_USER()").Scan(&account)
	return account, err
}
