package proxy

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/harness/testtools"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/e2e/fixture"
	"github.com/phxsql/phxsql/test/mysqlsuite"
)

var (
	suiteTests = flag.String("mysql-suite", "", "run the tests of MySQL's regression suite whose names match, such as '^main[.]func_'")
	suiteDir   = flag.String("mysql-suite-dir", ".", "directory for results and for differing outputs; tests with a result there are skipped")
	suiteFor   = flag.Duration("mysql-suite-for", 5*time.Hour, "begin no further test after this time")
	suiteNodes = flag.Int("mysql-suite-nodes", 3, "members of the cluster; the fewer, the faster")
)

// TestMySQLSuite runs the tests of MySQL's regression suite that 'make mysql-suite' selects. A
// small sample of that suite is always part of TestCommonClientProgramsAndToolsWork.
func TestMySQLSuite(t *testing.T) {
	if *suiteTests == "" {
		testenv.RunBy(t, "mysql-suite")
	}
	wanted, err := regexp.Compile(*suiteTests)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(*suiteDir, 0o755); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(*suiteDir, "results.tsv")
	results, err := mysqlsuite.ReadResults(file)
	if err != nil {
		t.Fatal(err)
	}
	done := map[string]bool{}
	for _, r := range results {
		done[r.Test] = true
	}
	f, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := f.Close(); err != nil {
			t.Error(err)
		}
	}()
	ctx := fixture.Timeout(t, *suiteFor+10*time.Minute)
	began := time.Now()
	c := fixture.StartWithTimeZones(t, drill.Options{Extra: fixture.LongLease, Nodes: *suiteNodes})
	fixture.AwaitTimeZones(t, c)
	runSuite(t, ctx, c, *suiteDir, func(test string) bool { return wanted.MatchString(test) && !done[test] }, func(r mysqlsuite.Result) bool {
		if _, err := fmt.Fprintln(f, r); err != nil {
			t.Error(err)
		}
		fmt.Println(r)
		results = append(results, r)
		return time.Since(began) < *suiteFor
	})
	fixture.RequireConverged(t, c)
	for _, fault := range mysqlsuite.Judge(results) {
		t.Error(fault)
	}
	t.Logf("tests so far:\n%s", mysqlsuite.Table(results))
}

// runSuiteSample runs tests of MySQL's regression suite that take less than a second each.
func runSuiteSample(t *testing.T, c *drill.Cluster) {
	const refusedTrigger = "main.foreign_key_sql_trig" // differs; see differences.txt
	few := append(slices.Clone(mysqlsuite.Few()), refusedTrigger)
	if !fixture.Engine.Version.AtLeast(9, 6) { // skip the tests that need features of later releases
		later := []string{"main.current_authid_in_functions", "main.etag", refusedTrigger}
		few = slices.DeleteFunc(few, func(test string) bool { return slices.Contains(later, test) })
	}
	var results []mysqlsuite.Result
	runSuite(t, fixture.Timeout(t, 5*time.Minute), c, t.TempDir(),
		func(test string) bool { return slices.Contains(few, test) },
		func(r mysqlsuite.Result) bool {
			results = append(results, r)
			want := mysqlsuite.Same
			if r.Test == refusedTrigger {
				want = mysqlsuite.Differs
			}
			if r.Verdict != want {
				t.Errorf("%s: %s: %s", r.Test, r.Verdict, r.Reason)
			}
			return true
		})
	if len(results) != len(few) {
		t.Errorf("%d tests ran, not %d", len(results), len(few))
	}
	fixture.RequireConverged(t, c)
	// Check that replication never stopped. This is a risk because the statements of
	// refusedTrigger stop ordinary MySQL 9.7 replicas.
	for _, n := range c.Nodes {
		if b, err := os.ReadFile(n.Log()); err != nil || strings.Contains(string(b), "replication has stopped") {
			t.Errorf("node %d could not apply the master's transactions: %v", n.ID, err)
		}
	}
}

// runSuite runs regression tests on the cluster and on a standalone server. It drops all user
// schemas.
func runSuite(t *testing.T, ctx context.Context, c *drill.Cluster, dir string, wanted func(test string) bool, report func(mysqlsuite.Result) bool) {
	t.Helper()
	suite, tests := suiteTestsOf(t, ctx, wanted)
	withSingleServer(t, ctx, c, func(cluster, single mysqlsuite.Server) error {
		return mysqlsuite.Compare(ctx, suite, cluster, single, tests, dir, report)
	})
}

// suiteTestsOf returns the regression suite and those of its tests that are wanted.
func suiteTestsOf(t *testing.T, ctx context.Context, wanted func(test string) bool) (testtools.Regression, []mysqlsuite.Test) {
	suite, err := testtools.FetchRegression(ctx, install.Options{Progress: func(l string) { t.Log(l) }})
	if err != nil {
		t.Fatal(err)
	}
	tests, err := mysqlsuite.Tests(suite.Dir)
	if err != nil {
		t.Fatal(err)
	}
	return suite, slices.DeleteFunc(tests, func(one mysqlsuite.Test) bool { return !wanted(one.Name) })
}

// withSingleServer starts a standalone server, and calls compare with it and a port of the cluster.
func withSingleServer(t *testing.T, ctx context.Context, c *drill.Cluster, compare func(cluster, single mysqlsuite.Server) error) {
	// The regression tests log in as root@localhost. Turn proxy.client_addresses off, so that the
	// cluster treats every client as localhost. The standalone server is reached through its Unix
	// socket for the same reason.
	seeAddresses := func(yes string) {
		if _, err := c.Run(ctx, "config", "set", "proxy.client_addresses", yes); err != nil {
			t.Error(err)
		}
	}
	seeAddresses("false")
	defer seeAddresses("true")
	folder := filepath.Join(t.TempDir(), "single")
	// These are the options that nodes give their mysqld.
	single, end, err := mysqlsuite.StartSingle(ctx, fixture.Engine, folder, "--skip-name-resolve", "--log-bin-trust-function-creators")
	defer end()
	if err != nil {
		t.Fatal(err)
	}
	single.Addr = folder + ".sock"
	cluster := mysqlsuite.Server{Name: "cluster", Addr: c.Nodes[len(c.Nodes)-1].RW, User: c.User, Password: c.Password}
	if err := compare(cluster, single); err != nil {
		t.Error(err)
	}
}
