// Package e2e holds the tests that run real clusters: three phxsql processes,
// three mysqld servers, real clients, real kills.
package e2e

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

// program is the phxsql binary under test, built once.
var program string

// engine is the MySQL installation, which also provides the client programs.
var engine install.Install

var engineSeries = flag.String("engine-series", "", "run the clusters on this series of MySQL, such as 8.4, instead of the default engine")

func TestMain(m *testing.M) {
	if flag.Parse(); testing.Short() {
		return // every test here starts servers
	}
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "phxe2e")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer os.RemoveAll(dir)
	program = filepath.Join(dir, "phxsql")
	build := exec.Command("go", "build", "-ldflags=-w", "-o", program, "github.com/phxsql/phxsql/cmd/phxsql")
	build.Stdout, build.Stderr = os.Stdout, os.Stderr
	if err := build.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "build phxsql:", err)
		return 1
	}
	if *engineSeries != "" {
		if err := mysqltest.UseSeries(context.Background(), *engineSeries); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		// After COM_CHANGE_USER, a stock 8.4.2 keeps the previous account's roles, so it is no oracle.
		*sessionSkip = cmp.Or(*sessionSkip, "CHANGE_USER")
	}
	engine, err = install.Ensure(context.Background(), install.Options{Progress: func(l string) { fmt.Println(l) }})
	if err != nil {
		fmt.Fprintln(os.Stderr, "find engine:", err)
		return 1
	}
	return m.Run()
}

// longLease is for tests with few master failures. It sets a lease that does not expire under CPU
// contention.
const longLease = "[consensus]\nlease = \"3s\"\n"

func timeout(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// size returns the first value in the default suite, and the second in the long suite.
func size[T any](normal, long T) T {
	if testenv.Long() {
		return long
	}
	return normal
}

// importPassword sets the source server's password for later import commands.
func importPassword(c *drill.Cluster, password string) {
	c.Env = append(c.Env, "PHXSQL_IMPORT_PASSWORD="+password)
}

// load starts the checked workload. Outside the long suite it is paced, which leaves CPU time for
// other tests; inject faults through Endure or Surge, which suspend the pacing.
func load(t *testing.T, c *drill.Cluster) *drill.Workload {
	t.Helper()
	return loadAt(t, c, size(30*time.Millisecond, fullSpeed))
}

// fullSpeed is the pace for tests that need commits in flight all the time.
const fullSpeed = 0

func loadAt(t *testing.T, c *drill.Cluster, pace time.Duration) *drill.Workload {
	t.Helper()
	w, err := c.StartWorkload(context.Background(), pace)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)
	if err := w.WaitAck(timeout(t, 2*time.Minute), time.Now()); err != nil {
		t.Fatal(err)
	}
	return w
}

// verifyWorkload stops the workload, waits until the cluster is healthy, and checks the data of
// every node against the results that clients received.
func verifyWorkload(t *testing.T, c *drill.Cluster, w *drill.Workload) {
	t.Helper()
	w.Stop()
	ctx := timeout(t, 3*time.Minute)
	if err := c.WaitHealthy(ctx); err != nil {
		t.Fatal(err)
	}
	if err := w.Verify(ctx); err != nil {
		t.Error(err)
	}
	if err := c.Compare(ctx); err != nil {
		t.Error(err)
	}
	t.Logf("writes: %d acknowledged, %d refused, %d unknown", w.Count(drill.Acknowledged), w.Count(drill.Refused), w.Count(drill.Unknown))
}
