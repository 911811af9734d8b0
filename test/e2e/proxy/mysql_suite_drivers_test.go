package proxy

import (
	"flag"
	"regexp"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
	"github.com/phxsql/phxsql/test/mysqlsuite"
)

var (
	replayTests  = flag.String("replay", "", "replay the tests of MySQL's regression suite whose names match through PHP and PyMySQL")
	replayPHP    = flag.String("replay-php", "php", "PHP interpreter that has mysqli")
	replayPython = flag.String("replay-python", "/usr/bin/python3", "Python interpreter that has PyMySQL")
)

// TestMySQLSuiteThroughDrivers runs the statements of regression tests through PHP's mysqli and
// PyMySQL. Each statement must have the same results on a cluster and on a single server.
func TestMySQLSuiteThroughDrivers(t *testing.T) {
	if *replayTests == "" {
		testenv.RunBy(t, "mysql-suite-drivers")
	}
	wanted, err := regexp.Compile(*replayTests)
	fixture.NoError(t, err)
	ctx := fixture.Timeout(t, time.Hour)
	_, tests := suiteTestsOf(t, ctx, wanted.MatchString)
	if len(tests) == 0 {
		t.Fatalf("no test matches %v", wanted)
	}
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease, Nodes: *suiteNodes})
	report := func(r mysqlsuite.Replay) {
		t.Logf("%s with %s: %d statements, %d fail on both servers, %d are not deterministic, %d are refused as documented, %d differ",
			r.Test, r.Driver, r.Statements, r.Failed, r.Unstable, r.Refused, len(r.Differences))
		for _, difference := range r.Differences {
			t.Error(difference)
		}
	}
	withSingleServer(t, ctx, c, func(cluster, single mysqlsuite.Server) error {
		return mysqlsuite.CompareDrivers(ctx, mysqlsuite.Drivers(*replayPHP, *replayPython), cluster, single, tests, t.TempDir(), report)
	})
	fixture.RequireConverged(t, c)
}
