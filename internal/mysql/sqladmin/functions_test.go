package sqladmin

import (
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
)

// Since MySQL 9.6, MD5() and SHA1() are in a component that clients may not install. The agent must
// install it.
func TestMD5AndSHA1FunctionsAreAvailable(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	const sums = "SELECT CONCAT(MD5('a'), SHA1('a'), SHA('a'))"
	const want = "0cc175b9c0f1b6a831c399e269772661" + "86f7e437faa5a7fce15d1ddcb9eaeaea377667b8" + "86f7e437faa5a7fce15d1ddcb9eaeaea377667b8"
	if got := sqltest.Scan[string](t, s, sums); got != want {
		t.Errorf("got %s", got)
	}
	if on, err := s.ReadOnly(sqltest.Context(t)); err != nil || !on {
		t.Errorf("read-only is %v, %v", on, err)
	}
	if set := sqltest.Executed(t, s); set != "" {
		t.Errorf("the installation is a transaction: %s", set)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	if got := sqltest.Scan[string](t, s, sums); got != want {
		t.Errorf("after another start: %s", got)
	}
}
