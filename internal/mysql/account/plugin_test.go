package account

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// A reset repairs an account whose plugin the server lacks, and leaves any other plugin in place.
func TestPasswordResetReplacesOnlyMissingPlugin(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE USER lost, kept IDENTIFIED WITH sha256_password")
	sqltest.Exec(t, s, "UPDATE mysql.user SET plugin = 'removed_plugin' WHERE user = 'lost'")
	sqltest.Exec(t, s, "FLUSH PRIVILEGES")
	for user, want := range map[string]string{"lost": "caching_sha2_password", "kept": "sha256_password"} {
		if err := s.Accounts.SetPassword(sqltest.Context(t), user, "%", "new"); err != nil {
			t.Fatal(err)
		}
		if plugin := sqltest.Scan[string](t, s, "SELECT plugin FROM mysql.user WHERE user = ?", user); plugin != want {
			t.Errorf("%s has the plugin %s", user, plugin)
		}
	}
	if err := sqltest.Connect(t, s, "lost", "new").PingContext(sqltest.Context(t)); err != nil {
		t.Error(err)
	}
}
