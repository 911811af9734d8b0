package accountdiff

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/harness/exception"
	"github.com/phxsql/phxsql/internal/harness/sessiondiff"
)

// Tester runs batches of sequences, one batch at a time.
type Tester struct {
	// Target is the cluster under test. Target.Endpoints must not return until all members are up
	// to date.
	Target sessiondiff.Target
	// ReadOnly lists the addresses of the read-only ports of all members.
	ReadOnly []string
	// Stock has administrative privileges on the stock server.
	Stock *sql.DB
	// StockAddress is the loopback TCP address of the stock server.
	StockAddress string
}

// Result describes how a sequence ran.
type Result struct {
	Seed          uint64
	Comparisons   int
	OtherMessages int           // the comparisons with exception.OtherMessage
	Exceptions    exception.Set // the documented differences that occurred
	Trace         []string      // the actions before the difference, each with its error code
	Difference    error         // nil if the cluster behaved like the stock server
}

// Setup creates the shared schemas and the administrator on both systems.
func (t *Tester) Setup(ctx context.Context) error {
	if _, err := t.Stock.ExecContext(ctx, "SET GLOBAL max_connections = 2000"); err != nil {
		return fmt.Errorf("configure the stock server: %w", err)
	}
	return t.execOnBoth(ctx, setupStatements()...)
}

func (t *Tester) execOnBoth(ctx context.Context, statements ...string) error {
	for _, db := range []*sql.DB{t.Target.DB, t.Stock} {
		for _, s := range statements {
			if _, err := db.ExecContext(ctx, s); err != nil {
				return fmt.Errorf("execute %.80q: %w", s, err)
			}
		}
	}
	return nil
}

// batch is the state shared by the test sequences of one call of Tester.Run. These sequences run
// concurrently, and go through the same change of master.
type batch struct {
	nodes           []string // addresses of the read-write ports, beginning with the master before the fault
	stock           string
	fault           sessiondiff.Fault
	running         chan struct{} // semaphore that limits the number of active sequences
	released, ended chan struct{} // closed when the fault begins and when it has ended
	spread          time.Duration
}

// Run runs the sequences concurrently. When all of them have finished their first half, Run injects
// the fault, which changes the master. The sequences then run their second half. At the end, Run
// compares each member's grants with the stock server's, and drops the accounts and databases that
// the sequences have created. The seeds of the sequences must differ.
func (t *Tester) Run(ctx context.Context, sequences []Sequence, fault sessiondiff.Fault) ([]Result, error) {
	endpoints, err := t.Target.Endpoints(ctx)
	if err != nil {
		return nil, err
	}
	b := &batch{stock: t.StockAddress, fault: fault, running: make(chan struct{}, 8), released: make(chan struct{}), ended: make(chan struct{})}
	for _, e := range endpoints {
		b.nodes = append(b.nodes, e.Address)
	}
	var runners []*runner
	for _, s := range sequences {
		runners = append(runners, &runner{
			Sequence: s, batch: b, ctx: ctx, credentials: credentials{}, sessions: map[string]*session{}, result: Result{Seed: s.seed},
		})
	}
	forEach(runners, (*runner).firstHalf)
	injected := make(chan error, 1)
	go func() { injected <- b.inject(ctx) }()
	forEach(runners, (*runner).crossFault)
	if err = <-injected; err == nil {
		forEach(runners, (*runner).secondHalf)
		err = t.compareMembers(ctx, runners)
	}
	var results []Result
	for _, r := range runners {
		for user := range r.sessions {
			r.end(user)
		}
		if errors.Is(r.result.Difference, errUndefinedOrder) {
			r.result.Difference = nil
		}
		results = append(results, r.result)
	}
	return results, errors.Join(err, t.dropAll(ctx))
}

// forEach calls phase concurrently for each runner, and waits. It skips runners that have already
// found a difference.
func forEach(runners []*runner, phase func(*runner) error) {
	var all sync.WaitGroup
	for _, r := range runners {
		if r.result.Difference == nil {
			all.Go(func() { r.result.Difference = phase(r) })
		}
	}
	all.Wait()
}

func (b *batch) inject(ctx context.Context) error {
	var once sync.Once
	release := func(spread time.Duration) { once.Do(func() { b.spread = spread; close(b.released) }) }
	defer close(b.ended)
	defer release(0)
	if err := b.fault.Inject(ctx, release); err != nil {
		return fmt.Errorf("inject %s: %w", b.fault.Name, err)
	}
	return nil
}

func (r *runner) firstHalf() error {
	r.running <- struct{}{}
	defer func() { <-r.running }()
	return r.runSteps(r.before) // the first step opens the administrator's session
}

func (r *runner) secondHalf() error {
	r.running <- struct{}{}
	defer func() { <-r.running }()
	return r.runSteps(r.after)
}

// compareMembers compares the final grants on each member with those on the stock server.
func (t *Tester) compareMembers(ctx context.Context, runners []*runner) error {
	if _, err := t.Target.Endpoints(ctx); err != nil {
		return err
	}
	for _, address := range t.ReadOnly {
		s := &session{user: administrator, address: address}
		var got, want outcome
		s.cluster, got = connect(ctx, address, administrator, adminPassword)
		s.stock, want = connect(ctx, t.StockAddress, administrator, adminPassword)
		err := errors.Join(got.err, want.err)
		for _, r := range runners {
			if err == nil && r.result.Difference == nil {
				r.result.Difference = r.compareGrants(s)
			}
		}
		s.close()
		if err != nil {
			return fmt.Errorf("log in to compare the member at %s: %w", address, err)
		}
	}
	return nil
}

// dropAll drops the accounts and databases of the sequences, because account statements become
// slower as the grant tables grow.
func (t *Tester) dropAll(ctx context.Context) error {
	users := collect(t.Stock.QueryContext(ctx, `SELECT CONCAT(QUOTE(user), '@', QUOTE(host)) FROM mysql.user WHERE user REGEXP '^[a-z]_[0-9]+$'`))
	drops := collect(t.Stock.QueryContext(ctx,
		`SELECT CONCAT('DROP DATABASE IF EXISTS ', schema_name) FROM information_schema.schemata WHERE schema_name REGEXP '^ad.a[0-9]+$'`))
	if err := errors.Join(users.err, drops.err); err != nil {
		return fmt.Errorf("list the objects to drop: %w", err)
	}
	if len(users.rows) > 0 {
		drops.rows = append(drops.rows, "DROP USER IF EXISTS "+strings.Join(users.rows, ", "))
	}
	return t.execOnBoth(ctx, drops.rows...)
}
