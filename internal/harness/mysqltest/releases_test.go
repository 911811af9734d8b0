package mysqltest_test

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestOlderMySQLSeriesCanBeStarted(t *testing.T) {
	testenv.OnlyLong(t)
	t.Parallel()
	for _, series := range []string{"5.7", "8.0", "8.4"} {
		t.Run(series, func(t *testing.T) {
			s := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, series)}, TCP: true})
			var version string
			if err := s.DB.QueryRow("SELECT VERSION()").Scan(&version); err != nil || !strings.HasPrefix(version, series+".") {
				t.Errorf("got version %q, %v", version, err)
			}
		})
	}
}
