package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/lab/drill"
)

// floodQuery takes about 0.1 s of CPU time on a table of 20,000 rows.
const floodQuery = "SELECT COUNT(*) FROM sbtest1 WHERE SHA2(REPEAT(c, 8), 512) = '%d'"

const (
	floodClients, normalClients = 64, 8
	// recoveryTime is the delay before the throughput is measured, after a rule is added or a new
	// master is elected.
	recoveryTime = 2 * time.Second
)

// overloadRules are the query rules that are compared: a refusal, a rate limit and a concurrency
// limit.
var overloadRules = []api.Rule{{Refuse: true}, {Rate: 1}, {Concurrency: 1}}

// overload is the cluster of the overload benchmark, together with its normal workload.
type overload struct {
	*phxsql
	*environment
	committed atomic.Int64
}

// runOverload measures how much throughput a normal workload keeps while other clients flood the
// cluster with an expensive query. It covers three cases: without a rule that limits the query,
// with a rule, and with the rule after the master has been killed. Ratios are relative to the
// throughput without a flood, which is measured immediately before and after the flood.
func runOverload(ctx context.Context, e *environment) error {
	sys, err := e.startPhxSQL(ctx, "phxsql", e.newDir(), variant{Options: drill.Options{Nodes: 3}})
	if err != nil {
		return fmt.Errorf("start phxsql: %w", err)
	}
	defer sys.close()
	if err := preload(ctx, sys); err != nil {
		return err
	}
	o := &overload{phxsql: sys, environment: e}
	fmt.Printf("\n### %d clients beside a flood from %d, medians of %d [range]\n\n"+
		"| rule | transactions/s without a flood | flood | second 2 after the rule | the next %v | %[4]v on the next master |\n|%s\n",
		normalClients, floodClients, e.rounds, e.time, strings.Repeat(" --- |", 6))
	for _, rule := range overloadRules {
		var rounds [][]float64
		for range e.rounds {
			figures, err := o.round(ctx, rule)
			if err != nil {
				return fmt.Errorf("measure %s: %w", rule.Limits(), err)
			}
			rounds = append(rounds, figures)
		}
		fmt.Printf("| %s | %.0f |", rule.Limits(), quantile.MedianBy(rounds, func(r []float64) float64 { return r[0] }))
		for i := 1; i < len(rounds[0]); i++ {
			slices.SortFunc(rounds, func(a, b []float64) int { return int(1e6 * (a[i] - b[i])) })
			fmt.Printf(" %.2f [%.2f-%.2f] |", quantile.MedianBy(rounds, func(r []float64) float64 { return r[i] }), rounds[0][i], rounds[len(rounds)-1][i])
		}
		fmt.Println()
	}
	return nil
}

// round measures the normal workload under one rule, while an expensive query floods the cluster.
// The first result is the throughput without the flood. The other four are ratios to the throughput
// without the flood: before the rule is added, just after it is added, in the steady state with the
// rule, and after a failover.
func (o *overload) round(ctx context.Context, rule api.Rule) ([]float64, error) {
	old, entry := o.master, o.others()[0] // the clients' node survives the failover
	db, err := o.c.Open(entry.RW, "sbtest")
	if err != nil {
		return nil, err
	}
	defer db.Close()
	db.SetMaxOpenConns(0)
	db.SetMaxIdleConns(floodClients + normalClients)
	stopNormal := clients(ctx, normalClients, func(ctx context.Context, i int) { o.transact(ctx, db, i) })
	defer stopNormal()
	flood := func() (stop func()) {
		return clients(ctx, floodClients, func(ctx context.Context, i int) { _, _ = db.ExecContext(ctx, fmt.Sprintf(floodQuery, i)) })
	}
	o.rate(ctx, recoveryTime)
	normal := o.rate(ctx, o.time)
	stopFlood := flood()
	defer func() { stopFlood() }()
	o.rate(ctx, time.Second)
	flooded := o.rate(ctx, recoveryTime)

	// Add the rule through the admin API, as the web console does, because starting the phxsql
	// command would take seconds on the overloaded machine. The recovery time is measured from this
	// request.
	began, added := time.Now(), make(chan error, 1)
	rule.Name, rule.Statement = "flood", fmt.Sprintf(floodQuery, 0)
	go func() {
		_, err := api.AddRule.Call(ctx, o.c.API(), api.RuleRequest{Rule: rule})
		added <- err
	}()
	o.rate(ctx, time.Until(began.Add(recoveryTime-time.Second)))
	first, limited := o.rate(ctx, time.Second), o.rate(ctx, o.time)
	if err := errors.Join(<-added, old.KillAll()); err != nil {
		return nil, err
	}
	for killed := time.Now(); o.c.MasterBesides(ctx, old) != nil; o.rate(ctx, 100*time.Millisecond) {
		if time.Since(killed) > time.Minute || ctx.Err() != nil {
			return nil, errors.New("there is no new master")
		}
	}
	o.rate(ctx, recoveryTime)
	limitedAfter := o.rate(ctx, o.time)
	stopFlood()
	o.rate(ctx, time.Second)
	normalAfter := o.rate(ctx, o.time)
	stopNormal()
	_, err = o.c.Run(ctx, "rule", "remove", "flood")
	if err := errors.Join(err, old.Start(), o.c.WaitHealthy(ctx), o.connect(ctx)); err != nil {
		return nil, err
	}
	return []float64{normal, flooded / normal, first / normal, limited / normal, limitedAfter / normalAfter}, nil
}

// transact runs the normal workload's transaction: a point select, and an update of the same row.
func (o *overload) transact(ctx context.Context, db *sql.DB, i int) {
	id := 1 + i%o.rows
	_, err := db.ExecContext(ctx, fmt.Sprintf("SELECT c FROM sbtest1 WHERE id = %d", id))
	if err == nil {
		_, err = db.ExecContext(ctx, fmt.Sprintf("UPDATE sbtest1 SET pad = '%d' WHERE id = %d", i, id))
	}
	if err == nil {
		o.committed.Add(1)
	}
}

// rate waits for the given time, and returns the normal workload's transactions per second.
func (o *overload) rate(ctx context.Context, d time.Duration) float64 {
	began, before := time.Now(), o.committed.Load()
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return float64(o.committed.Load()-before) / time.Since(began).Seconds()
}

// clients starts n goroutines that call the request function in a loop until stop is called. Each
// call receives the next value of a shared counter.
func clients(ctx context.Context, n int, request func(ctx context.Context, i int)) (stop func()) {
	var wg sync.WaitGroup
	var next atomic.Int64
	var stopped atomic.Bool
	for range n {
		wg.Go(func() {
			for !stopped.Load() && ctx.Err() == nil {
				request(ctx, int(next.Add(1)))
			}
		})
	}
	return func() {
		stopped.Store(true)
		wg.Wait()
	}
}
