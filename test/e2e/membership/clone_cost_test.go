package membership

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// latencyProbe commits small transactions on the master, sequentially on each of a few connections,
// and records their latencies.
type latencyProbe struct {
	mu   sync.Mutex
	took []time.Duration
	wg   sync.WaitGroup
	stop func() // ends the writers
}

func startLatencyProbe(t *testing.T, c *drill.Cluster, master *drill.Node, writers int) *latencyProbe {
	t.Helper()
	if err := c.Exec(fixture.Timeout(t, time.Minute),
		"CREATE DATABASE watch", "CREATE TABLE watch.t (id INT PRIMARY KEY AUTO_INCREMENT, v VARCHAR(100))"); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &latencyProbe{}
	for range writers {
		db, err := c.Open(master.RW, "watch")
		if err != nil {
			t.Fatal(err)
		}
		db.SetMaxOpenConns(1)
		s.wg.Go(func() {
			defer db.Close()
			for ctx.Err() == nil {
				began := time.Now()
				_, err := db.ExecContext(ctx, "INSERT INTO t (v) VALUES (REPEAT('x', 80))")
				s.note(time.Since(began), err)
			}
		})
	}
	s.stop = func() { cancel(); s.wg.Wait() }
	t.Cleanup(s.stop)
	return s
}

func (s *latencyProbe) note(d time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.took = append(s.took, d)
	}
}

// lap returns the latency percentiles and the number of commits since the previous call of lap.
func (s *latencyProbe) lap() (p50, p99 time.Duration, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	ds := s.took
	s.took = nil
	if len(ds) == 0 {
		return 0, 0, 0
	}
	slices.Sort(ds)
	return ds[len(ds)/2], ds[len(ds)*99/100], len(ds)
}

// copyCost holds the parameters of TestCopyCostForCommitsDuringClone.
type copyCost struct {
	rounds, megabytes int
	rate              string
	quiet             time.Duration // duration of each baseline measurement, during which no clone runs
}

func copyCostOf(t *testing.T) copyCost {
	t.Helper()
	number := func(name string, def int) int {
		text := os.Getenv(name)
		if text == "" {
			return def
		}
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			t.Fatalf("%s is %q, want a positive number", name, text)
		}
		return n
	}
	o := copyCost{rounds: number("PHX_COPY_ROUNDS", 3), megabytes: number("PHX_COPY_MB", 200), rate: os.Getenv("PHX_COPY_RATE"), quiet: 10 * time.Second}
	if o.rate == "" {
		o.rate = "16MiB"
	}
	return o
}

// lap holds the results of one measurement interval.
type lap struct {
	p50, p99 time.Duration
	rate     float64 // commits per second
}

func (l lap) String() string {
	return fmt.Sprintf("p50 %v, p99 %v, %.0f commits/s", l.p50.Round(10*time.Microsecond), l.p99.Round(10*time.Microsecond), l.rate)
}

// measure returns the commit statistics for the interval in which the given function runs.
func (s *latencyProbe) measure(done func()) lap {
	s.lap()
	began := time.Now()
	done()
	p50, p99, n := s.lap()
	return lap{p50, p99, float64(n) / time.Since(began).Seconds()}
}

// medianLap combines several laps by taking the median of each figure separately.
func medianLap(ls []lap) lap {
	return lap{
		time.Duration(quantile.MedianBy(ls, func(l lap) float64 { return float64(l.p50) })),
		time.Duration(quantile.MedianBy(ls, func(l lap) float64 { return float64(l.p99) })),
		quantile.MedianBy(ls, func(l lap) float64 { return l.rate }),
	}
}

// ratios formats the latencies and the commit rate of l as multiples of those of o.
func (l lap) ratios(o lap) string {
	return fmt.Sprintf("p50 x%.2f, p99 x%.2f, commits/s x%.2f", float64(l.p50)/float64(o.p50), float64(l.p99)/float64(o.p99), l.rate/o.rate)
}

// awaitPhaseEnd waits until a node's clone has left the named phase.
func awaitPhaseEnd(t *testing.T, ctx context.Context, n *drill.Node, name string) {
	t.Helper()
	err := drill.Eventually(ctx, func() error {
		m, err := n.Self(ctx)
		if err == nil && m.Rebuild != nil && m.Rebuild.Phase == name {
			err = fmt.Errorf("node %d is still in the phase: %+v", n.ID, *m.Rebuild)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// logCloneFailures prints the lines of a node's log about clones that failed.
func logCloneFailures(t *testing.T, n *drill.Node) {
	t.Helper()
	b, err := os.ReadFile(n.Log())
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(b)) {
		if strings.Contains(line, "fetch_copy") || strings.Contains(line, "clone interrupted") {
			t.Log(strings.TrimSpace(line))
		}
	}
}

// TestCopyCostForCommitsDuringClone prints how a running clone affects commits on the master. It
// asserts nothing: absolute figures depend on the machine, and ratios within one run are more
// meaningful. Intervals with and without a clone alternate, so that slow drift affects both
// equally.
//
// PHX_COPY_ROUNDS sets the number of rounds (default 3). PHX_COPY_MB sets the amount of data in
// addition to MySQL's own (default 200). PHX_COPY_RATE sets the donor's rate limit (default
// "16MiB").
func TestCopyCostForCommitsDuringClone(t *testing.T) {
	testenv.OnlyLong(t)
	o := copyCostOf(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.SmallLog + fmt.Sprintf("[copy]\nrate = %q\n", o.rate)})
	ctx := fixture.Timeout(t, 10*time.Minute+time.Duration(o.rounds)*3*time.Minute)
	master, err := c.Master(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := startLatencyProbe(t, c, master, 4)
	fixture.FillAndPurgeLog(t, c, 8)
	writeMegabytes(t, c, o.megabytes)
	recipient := fixture.OtherNode(c, master)
	var without, with []lap
	quiet := func() {
		fixture.AwaitServing(t, c)
		without = append(without, w.measure(func() { <-time.After(o.quiet) })) // this wait sets the length of the baseline measurement
		t.Logf("without a copy: %v", without[len(without)-1])
	}
	for round := range o.rounds {
		quiet()
		fixture.WipeData(t, recipient)
		donor := awaitDonor(t, c, recipient)
		began := time.Now()
		with = append(with, w.measure(func() { awaitPhaseEnd(t, ctx, recipient, "copying") }))
		who := "a follower"
		if donor == master {
			who = "THE MASTER"
			logCloneFailures(t, recipient)
		}
		t.Logf("with a copy of node %d, %s, in %v: %v", donor.ID, who, time.Since(began).Round(time.Millisecond), with[round])
		fixture.AwaitRebuilt(t, "round "+strconv.Itoa(round+1), recipient, round+1)
	}
	quiet()
	t.Logf("medians of %d laps without: %v", len(without), medianLap(without))
	t.Logf("medians of %d laps with a copy: %v", len(with), medianLap(with))
	t.Logf("with a copy over without: %s", medianLap(with).ratios(medianLap(without)))
}
