package limit

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

func one(r Rule) (*Current, *Active) {
	r.Name = "r"
	var c Current
	c.Replace([]Rule{r})
	return &c, c.Load().Find("r")
}

func noop() {}

func acquire(r *Active) error {
	_, err := r.Acquire(context.Background(), new(Client), noop)
	return err
}

// writingPrograms has the procedure w and the function w, which write.
type writingPrograms struct{}

func (writingPrograms) Effects(names []statement.Name) (statement.Effects, bool) {
	if slices.Contains(names, statement.CallName(true, "w")) || slices.Contains(names, statement.CallName(false, "w")) {
		return statement.MayWrite, true
	}
	return 0, true
}

func TestRulesMatchReadsAndWrites(t *testing.T) {
	set := (*Set)(nil).with([]Rule{{Name: "read", Kind: Read, Rate: 1}, {Name: "write", Kind: Write, Rate: 1}})
	for want, texts := range map[string][]string{
		"read": {"SELECT 'insert'", "(TABLE t)", "WITH c AS (SELECT 1) SELECT REPLACE(a, 1, 2) FROM c", "CALL r()", "SET @a = (SELECT 1)", "BEGIN; DO 1"},
		"write": {
			"", "/* SELECT */ INSERT t SELECT 1", "WITH c AS (SELECT 1) DELETE FROM t", "CALL W()", "SELECT d.w(1)", "SELECT a FROM t FOR UPDATE",
			"ALTER TABLE t FORCE", "TRUNCATE t", "CREATE DATABASE d", "DROP SCHEMA d", "CREATE USER u", "LOAD DATA LOCAL INFILE 'f' INTO TABLE t",
		},
		"read write": {"SELECT 1; UPDATE t SET a = 1"},
		"":           {"COMMIT", "SHOW TABLES", "START TRANSACTION READ WRITE"},
	} {
		for _, text := range texts {
			var names []string
			for _, r := range set.Match(Command{Text: text, Programs: writingPrograms{}}) {
				names = append(names, r.Name)
			}
			if got := strings.Join(names, " "); got != want {
				t.Errorf("%s: %q, want %q", text, got, want)
			}
		}
	}
}

// With clients that do not wait for each other, the counts of a rule equal those that it has when it is enforced.
// With a few clients that send one statement after another, both refuse nothing.
func TestCountingPredictsEnforcing(t *testing.T) {
	seed := testenv.Seed(t, 1)
	run := func(rule Rule, clients, statements int) (counts [2]uint64) {
		synctest.Test(t, func(*testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			_, r := one(rule)
			var wg sync.WaitGroup
			for range clients {
				time.Sleep(time.Duration(rng.Int64N(int64(100 * time.Millisecond))))
				took := time.Duration(rng.Int64N(int64(200 * time.Millisecond)))
				wg.Go(func() {
					var c Client
					for range statements {
						if permit, err := r.Acquire(context.Background(), &c, noop); err == nil {
							time.Sleep(2 * took)
							permit.Release()
						}
					}
				})
			}
			wg.Wait()
			time.Sleep(time.Minute)
			r.Running()
			counts = [2]uint64{r.Delayed.Load(), r.Refused.Load()}
		})
		return counts
	}
	for _, rule := range []Rule{{Concurrency: 1}, {Concurrency: 2, Wait: time.Second}, {Rate: 5}, {Rate: 5, Wait: time.Second}} {
		counting := rule
		counting.CountOnly = true
		if got, want := run(counting, 300, 1), run(rule, 300, 1); got != want || want[1] == 0 {
			t.Errorf("%+v: delayed and refused: counted %v, enforced %v", rule, got, want)
		}
		if got, want := run(counting, 3, 100), run(rule, 3, 100); rule.Wait > 0 && (got[1] != 0 || want[1] != 0 || got[0] == 0) {
			t.Errorf("%+v, three clients: counted %v, enforced %v", rule, got, want)
		}
	}
}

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

// Drivers raise the error of such a question as that of the preceding write, which the application then repeats.
func TestRulesSpareQuestionsAboutLastStatement(t *testing.T) {
	for _, rules := range [][]Rule{
		{{Name: "user", User: "app", Refuse: true}, {Name: "show", User: "other", Statement: "show ...", Refuse: true}},
		{{Name: "read", Kind: Read, Rate: 1}},
		{{Name: "select", Statement: "select ...", Concurrency: 1}, {Name: "show", Statement: "show ...", Refuse: true}},
	} {
		set := (*Set)(nil).with(rules)
		for text, spared := range map[string]bool{
			"SHOW WARNINGS": true, "show errors limit 5, 1": true, "SHOW COUNT(*) WARNINGS": true, "SELECT @@SESSION.warning_count": true,
			"SELECT LAST_INSERT_ID()": true, "/* orm */ select last_insert_id() AS `id` LIMIT 1;": true, "SELECT @@IDENTITY": true,
			"SELECT LAST_INSERT_ID() 'id', ROW_COUNT() n": true, "SELECT FOUND_ROWS()": true,

			"SELECT LAST_INSERT_ID() FROM t": false, "SELECT LAST_INSERT_ID(5)": false, "SELECT ROW_COUNT(), SLEEP(9)": false,
			"SELECT @@version": false, "SELECT LAST_INSERT_ID() + 1": false, "SHOW WARNINGS; SELECT a FROM t": false, "SELECT FOUND_ROWS(); SELECT 1": false,
		} {
			if matched := set.Match(Command{User: "app", Text: text, Programs: writingPrograms{}}); (len(matched) == 0) != spared {
				t.Errorf("rule %s: %s matches %d rules", rules[0].Name, text, len(matched))
			}
		}
	}
}

func TestQueryForTransactionSettingIsControlStatement(t *testing.T) {
	set := (*Set)(nil).with([]Rule{{Name: "user", User: "app", Concurrency: 1}})
	for text, spared := range map[string]bool{
		"SELECT @@session.transaction_read_only": true, "select @@transaction_isolation": true, "SELECT @@autocommit FROM t": false,
	} {
		if matched := set.Match(Command{User: "app", Text: text, Programs: writingPrograms{}}); (len(matched) == 0) != spared {
			t.Errorf("%s matches %d rules", text, len(matched))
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
						ctx, cancel := context.WithTimeout(t.Context(), time.Duration(rng.IntN(3000))*time.Millisecond)
						permit, err := r.Acquire(ctx, new(Client), noop)
						cancel()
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
						permit.Release()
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
			if err := acquire(r); err != nil {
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
		if err := errors.Join(acquire(counting), acquire(counting)); err != nil {
			t.Fatal(err)
		}
		set.Replace([]Rule{{Name: "r", Concurrency: 2, Wait: time.Second}})
		if err := acquire(set.Load().Find("r")); !errors.Is(err, ErrConcurrency) {
			t.Errorf("a third statement: %v", err)
		}
		time.AfterFunc(time.Second/2, func() { set.Replace(nil) })
		if err := acquire(set.Load().Find("r")); err != nil {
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
