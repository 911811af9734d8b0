package mysqld

import (
	"database/sql"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A password policy that locks out an ordinary account does not affect the agent's.
func TestAgentPasswordsDoNotExpire(t *testing.T) {
	cfg := testConfig(t)
	cfg.Options = map[string]string{"default_password_lifetime": "90"}
	s := startServer(t, cfg)
	writable(t, s, true)
	must(t, s, "CREATE USER ordinary@localhost IDENTIFIED BY 'secret'")
	must(t, s, "UPDATE mysql.user SET password_last_changed = NOW() - INTERVAL 10 YEAR")
	must(t, s, "FLUSH PRIVILEGES")
	login := func(user, password string) error {
		connector, err := mysql.NewConnector(socketConfig(s.Socket(), user, password))
		if err != nil {
			return err
		}
		db := sql.OpenDB(connector)
		defer db.Close()
		return db.PingContext(bounded(t))
	}
	const passwordExpired = 1862
	if err := login("ordinary", "secret"); !wire.HasCode(err, passwordExpired) {
		t.Errorf("an ordinary account: %v", err)
	}
	if err := login(s.Agent()); err != nil {
		t.Error(err)
	}
	if days := scan[int](t, s, "SELECT IFNULL(password_lifetime, 90) FROM mysql.user WHERE user = ?", CopyUser); days != 0 {
		t.Errorf("the password for clones expires after %d days", days)
	}
}
