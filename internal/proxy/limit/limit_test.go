package limit

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func one(r Rule) (*Current, *Active) {
	r.Name = "r"
	var c Current
	c.Replace([]Rule{r})
	return &c, c.Load().Find("r")
}

func never() bool { return false }

func TestRulesMatchByUserDatabaseAndStatement(t *testing.T) {
	set := (*Set)(nil).with([]Rule{
		{Name: "user", User: "app", Refuse: true}, {Name: "db", Database: "shop", Rate: 1}, {Name: "idle", IdleTransaction: time.Second},
		{Name: "show", Statement: "show table status", Timeout: time.Second}, {Name: "both", User: "app", Statement: "select ?", Concurrency: 1},
	})
	for _, c := range []struct{ user, database, text, want string }{
		{"app", "shop", "SELECT 1", "both db user"},
		{"App", "Shop", "SELECT 1", ""},
		{"app", "", "", "user"},
		{"app", "shop", "COMMIT", ""},
		{"app", "shop", "SET NAMES utf8mb4; USE other; KILL 5; SHOW PROCESSLIST", ""},
		{"app", "", "BEGIN; DELETE FROM t; COMMIT", "user"},
		{"x", "shop", "SET @a = (SELECT MAX(a) FROM t)", "db"},
		{"x", "shop", "DO 1; /* x */ show TABLE status", "db show"},
	} {
		var names []string
		for _, r := range set.Match(Command{User: c.user, Databases: []string{c.database}, Text: c.text}) {
			names = append(names, r.Name)
		}
		if got := strings.Join(names, " "); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// Under random load, a rule's limits on concurrency, rate and waiting time are never exceeded, and
// every refusal is counted.
func TestLimitsHoldUnderRandomLoad(t *testing.T) {
	seed := testenv.Seed(t, 1)
	for round := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, round))
			_, r := one(Rule{Concurrency: 1 + rng.IntN(4), Rate: []float64{0, 0.5, 3, 50}[rng.IntN(4)], Wait: time.Duration(rng.IntN(3)) * time.Second})
			var running, admitted, refused atomic.Int64
			var wg sync.WaitGroup
			start := time.Now()
			for client := range uint64(20) {
				wg.Go(func() {
					rng := rand.New(rand.NewPCG(seed+client, round))
					for range 30 {
						time.Sleep(time.Duration(rng.IntN(500)) * time.Millisecond)
						began := time.Now()
						err := r.Acquire(func() bool { return rng.IntN(30) == 0 })
						if time.Since(began) > max(r.Wait, minWait) {
							t.Errorf("%+v: waited for %v", r.Rule, time.Since(began))
						}
						if err != nil {
							if !errors.Is(err, ErrCanceled) {
								refused.Add(1)
							}
							continue
						}
						n := admitted.Add(1)
						if running.Add(1) > int64(r.Concurrency) || (r.Rate > 0 && float64(n) > max(r.Rate, 1)+r.Rate*time.Since(start).Seconds()+0.01) {
							t.Errorf("%+v: %d running, %d admitted after %v", r.Rule, running.Load(), n, time.Since(start))
						}
						time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond)
						running.Add(-1)
						r.Release()
					}
				})
			}
			wg.Wait()
			if held, waiting := r.Running(); held+waiting != 0 || admitted.Load() < 3 || r.Refused.Load() != uint64(refused.Load()) {
				t.Errorf("%+v: %d held, %d waiting, %d admitted, %d of %d refusals counted",
					r.Rule, held, waiting, admitted.Load(), r.Refused.Load(), refused.Load())
			}
		})
	}
}

func TestRateLimitAdmitsStatementsAtConfiguredRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, r := one(Rule{Rate: 10, Wait: time.Second})
		start := time.Now()
		for range 110 {
			if err := r.Acquire(never); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(start); took != 10*time.Second || r.Delayed.Load() != 100 {
			t.Errorf("%v, %d delayed", took, r.Delayed.Load())
		}
	})
}

// Statements that are already running count toward a rule's new concurrency limit. Removing the
// rule admits a statement that is waiting for a permit.
func TestRunningStatementsCountTowardChangedConcurrencyLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set, counting := one(Rule{Concurrency: 1, Wait: time.Second, CountOnly: true})
		if err := errors.Join(counting.Acquire(never), counting.Acquire(never)); err != nil || counting.Delayed.Load() != 1 {
			t.Fatalf("%v, %d delayed", err, counting.Delayed.Load())
		}
		set.Replace([]Rule{{Name: "r", Concurrency: 2, Wait: time.Second}})
		if err := set.Load().Find("r").Acquire(never); !errors.Is(err, ErrConcurrency) {
			t.Errorf("a third statement: %v", err)
		}
		time.AfterFunc(time.Second/2, func() { set.Replace(nil) })
		if err := set.Load().Find("r").Acquire(never); err != nil {
			t.Errorf("after the removal: %v", err)
		}
	})
}

func BenchmarkMatch(b *testing.B) {
	set, _ := one(Rule{Statement: "select sum ( k ) from t", Refuse: true})
	for b.Loop() {
		set.Load().Match(Command{Text: "SELECT c FROM sbtest1 WHERE id BETWEEN 5000 AND 5099 ORDER BY c"})
	}
}
