package continuity

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/exception"
	"github.com/phxsql/phxsql/internal/harness/replaydiff"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// workers is the number of schedules that run at a time. With more, transactions become too slow to be replayed.
const workers = 4

// round is one change of master with the schedules that share it. Its seed alone determines them.
type round struct {
	*oracle
	ctx           context.Context
	seed          uint64
	fault         fault
	cases         []*scheduleCase
	cancellations []*cancellationCase
	// The global defaults change from the first to the second when all sessions have logged in.
	atLogin, atFault replaydiff.Defaults

	nodes    []*drill.Node // beginning with the old master
	servers  map[*drill.Node]*sql.DB
	observed replaydiff.Fault
	times    []string
}

// testCase is what schedules and cancellations have in common.
type testCase struct {
	number  int
	schema  string
	verdict replaydiff.Verdict
}

func (c *testCase) name() string { return c.schema }

type scheduleCase struct {
	*replaydiff.Run
	testCase
}

type cancellationCase struct {
	*replaydiff.Cancellation
	testCase
}

// playRound returns the verdicts of the schedules that the stock server has not reproduced.
func (o *oracle) playRound(index int) []replaydiff.Verdict {
	ctx, cancel := context.WithTimeout(o.t.Context(), 10*time.Minute)
	defer cancel()
	r := &round{oracle: o, ctx: ctx, seed: o.seed + uint64(index), servers: map[*drill.Node]*sql.DB{}}
	r.generate()
	master := fixture.Master(o.t, o.Cluster, ctx)
	for i := range o.Nodes {
		n := o.Nodes[(master.ID-1+i)%len(o.Nodes)]
		if n.Witness {
			continue
		}
		r.nodes = append(r.nodes, n)
		r.servers[n] = fixture.OpenSocket(o.t, n)
		r.servers[n].SetMaxOpenConns(workers + 1)
		r.servers[n].SetMaxIdleConns(workers)
		defer r.servers[n].Close()
	}
	r.timed("create", r.create)
	r.timed("catch up", func() { fixture.NoError(o.t, o.WaitHealthy(ctx)) })
	r.execute()
	fixture.NoError(o.t, o.Heal())
	r.timed("judge", r.judge)
	r.timed("drop", r.drop)
	o.t.Logf("seed %d, %s: %s", r.seed, r.fault.name, strings.Join(r.times, ", "))
	return r.verdicts()
}

func (r *round) generate() {
	kind := r.kinds[r.seed%uint64(len(r.kinds))]
	i := slices.IndexFunc(faults[:3], func(f fault) bool { return f.name == kind })
	if i < 0 {
		r.t.Fatalf("there is no fault %q for schedules", kind)
	}
	r.fault = faults[i]
	random := rand.New(rand.NewPCG(r.seed, 0))
	first, second := replaydiff.GenerateDefaults(random), replaydiff.GenerateDefaults(random)
	if *setGlobals && r.seed%8 == 7 {
		r.atLogin = first
	}
	if *setGlobals && r.seed%4 == 3 {
		r.atFault = second
	}
	for number := range seriesLength(0, *roundSize) {
		r.addSchedule(number, replaydiff.Generate(random, r.atLogin))
	}
	random = rand.New(rand.NewPCG(r.seed, firstReacting))
	for i := range seriesLength(firstReacting, *reactingSize) {
		r.addSchedule(firstReacting+i, replaydiff.GenerateReacting(random, r.atLogin, i))
	}
	random = rand.New(rand.NewPCG(r.seed, firstCancellation))
	for i := range seriesLength(firstCancellation, *cancelSize) {
		c := r.newCase(firstCancellation + i)
		cancellation := replaydiff.GenerateCancellation(random, i, c.schema)
		if r.selects(c.number, cancellation) {
			r.cancellations = append(r.cancellations, &cancellationCase{cancellation, c})
		}
	}
}

// seriesLength returns how many schedules of a series must be generated, so that they include that of -schedules-only.
func seriesLength(first, size int) int {
	if i := *onlySchedule - first; i < firstReacting {
		return max(size, i+1)
	}
	return size
}

func (r *round) newCase(number int) testCase {
	return testCase{number: number, schema: fmt.Sprintf("s%d_%d", r.seed, number)}
}

func (r *round) addSchedule(number int, s *replaydiff.Schedule) {
	if r.selects(number, s) {
		c := r.newCase(number)
		r.cases = append(r.cases, &scheduleCase{replaydiff.NewRun(s, c.schema), c})
	}
}

// selects reports whether a schedule takes part. In two of three schedules, it gives one follower's clients to the witness.
func (r *round) selects(number int, s interface{ MoveToWitness(node int) }) bool {
	if follower := number % 3; r.witness != nil && follower != 0 {
		s.MoveToWitness(follower)
	}
	return *onlySchedule < 0 || number == *onlySchedule
}

func (r *round) timed(name string, do func()) {
	began := time.Now()
	do()
	r.times = append(r.times, fmt.Sprintf("%s %.1fs", name, time.Since(began).Seconds()))
}

// each calls a function for all cases, and ends the test if it fails.
func each[C interface{ name() string }](t *testing.T, cases []C, do func(C) error) {
	var group sync.WaitGroup
	slots := make(chan struct{}, workers)
	errs := make([]error, len(cases))
	for i, c := range cases {
		slots <- struct{}{}
		group.Go(func() {
			if err := do(c); err != nil {
				errs[i] = fmt.Errorf("schedule %s: %w", c.name(), err)
			}
			<-slots
		})
	}
	group.Wait()
	fixture.NoError(t, errors.Join(errs...))
}

func (r *round) openMaster() *sql.DB {
	db, err := r.Open(fixture.Master(r.t, r.Cluster, r.ctx).RW, "")
	fixture.NoError(r.t, err)
	db.SetMaxIdleConns(workers)
	return db
}

func (r *round) create() {
	db := r.openMaster()
	defer db.Close()
	each(r.t, r.cases, func(c *scheduleCase) error { return c.Create(r.ctx, db) })
	each(r.t, r.cancellations, func(c *cancellationCase) error { return c.Create(r.ctx, db) })
}

func (r *round) drop() {
	db := r.openMaster()
	defer db.Close()
	drop := func(c testCase) error {
		if c.verdict.Class == replaydiff.Unfinished { // its tables can still be locked
			return nil
		}
		return replaydiff.Drop(r.ctx, db, c.schema)
	}
	each(r.t, r.cases, func(c *scheduleCase) error { return drop(c.testCase) })
	each(r.t, r.cancellations, func(c *cancellationCase) error { return drop(c.testCase) })
}

func (r *round) connect(c replaydiff.Client, schema string) (*sql.DB, error) {
	n := r.witness
	if c.Node != replaydiff.Witness {
		n = r.nodes[c.Node]
	}
	addr := n.RW
	if c.Split {
		addr = n.Split
	}
	return r.Open(addr, schema, c.Configure)
}

func (o *oracle) setDefaults(ctx context.Context, d replaydiff.Defaults, servers map[*drill.Node]*sql.DB) {
	if d == o.defaults {
		return
	}
	fixture.NoError(o.t, o.Exec(ctx, d.Statement("GLOBAL")))
	o.defaults = d
	for _, server := range servers {
		testenv.Eventually(o.t, "the new defaults", func() (applied bool) {
			return server.QueryRowContext(ctx, d.Query()).Scan(&applied) == nil && applied
		})
	}
}

// execute runs the schedules on the cluster.
func (r *round) execute() {
	r.timed("login", func() {
		r.setDefaults(r.ctx, r.atLogin, r.servers)
		each(r.t, r.cases, func(c *scheduleCase) error { return c.Login(r.ctx, r.connect) })
		each(r.t, r.cancellations, func(c *cancellationCase) error { return c.Login(r.ctx, r.connect) })
		r.setDefaults(r.ctx, r.atFault, r.servers)
	})
	before := map[*drill.Node]replaydiff.Counts{}
	for _, n := range r.Nodes {
		before[n] = r.rollbackReasons(n)
	}
	for _, server := range r.servers {
		resume, err := replaydiff.SuspendPurge(r.ctx, server)
		fixture.NoError(r.t, err)
		defer resume()
	}
	r.timed("before", func() {
		each(r.t, r.cases, func(c *scheduleCase) error { return c.RunToFault(r.ctx, r.servers[r.nodes[0]]) })
	})
	r.timed("fault", r.changeMaster)
	r.timed("after", r.finish)
	for _, n := range r.Nodes {
		if n == r.nodes[0] && r.observed.NodeLost {
			continue
		}
		for reason, count := range r.rollbackReasons(n) {
			r.reasons[reason] += count - before[n][reason]
		}
	}
}

func (r *round) finish() {
	server := r.servers[fixture.Master(r.t, r.Cluster, r.ctx)]
	each(r.t, r.cases, func(c *scheduleCase) error {
		c.Finish(r.ctx, server)
		c.Close()
		return nil
	})
}

var rollbackMetric = regexp.MustCompile(`(?m)^phxsql_transactions_not_replayed_total\{.*reason="(\w+)".*\} ([1-9]\d*)$`)

func (r *round) rollbackReasons(n *drill.Node) replaydiff.Counts {
	counts := replaydiff.Counts{}
	for _, match := range rollbackMetric.FindAllStringSubmatch(string(fixture.Metrics(r.t, n)), -1) {
		counts[match[1]], _ = strconv.Atoi(match[2])
	}
	return counts
}

func (r *round) judge() {
	resume, err := replaydiff.SuspendPurge(r.ctx, r.reference.Server)
	fixture.NoError(r.t, err)
	defer resume()
	each(r.t, r.cases, func(c *scheduleCase) (err error) {
		c.verdict, err = r.reference.Judge(r.ctx, &c.Result, *clockError)
		return err
	})
	master := r.openMaster()
	defer master.Close()
	each(r.t, r.cancellations, func(c *cancellationCase) (err error) {
		c.verdict, err = c.Judge(r.ctx, master, r.observed)
		return err
	})
}

// verdicts counts all verdicts, and returns those with a report.
func (r *round) verdicts() (list []replaydiff.Verdict) {
	var all []testCase
	for _, c := range r.cases {
		for _, text := range r.tally.Add(&c.Result, c.verdict.Class, r.observed.NodeLost) {
			r.t.Logf("closed session: seed %d, schedule %d: %s", r.seed, c.number, text)
		}
		var exceptions exception.Set
		exceptions.AddIf(c.verdict.Class == replaydiff.Unstable, exception.UnstableSchedule)
		r.exceptions.Count(exception.Schedule, exceptions...)
		all = append(all, c.testCase)
	}
	for _, c := range r.cancellations {
		r.tally.AddCancellation(c.Cancellation, c.verdict.Class)
		all = append(all, c.testCase)
	}
	for _, c := range all {
		if c.verdict.Report != "" {
			list = append(list, replaydiff.Verdict{Class: c.verdict.Class, Report: r.report(c)})
		}
	}
	return list
}

// report adds the round's circumstances to the report of a case, and the command that repeats it.
func (r *round) report(c testCase) string {
	text := fmt.Sprintf("seed %d, schedule %d, %s: %s", r.seed, c.number, r.fault.name, c.verdict.Report)
	if r.atFault != r.atLogin {
		text += fmt.Sprintf("  after the logins: %s\n", r.atFault.Statement("GLOBAL"))
	}
	flags := fmt.Sprintf("-schedules-kinds %s -schedules-only %d", r.fault.name, c.number)
	if !*setGlobals {
		flags += " -schedules-globals=false"
	}
	if !*viaWitness {
		flags += " -schedules-witness=false"
	}
	if !*replayOn {
		flags += " -schedules-replay=false"
	}
	if *fixture.EngineSeries != "" {
		flags += " -engine-series " + *fixture.EngineSeries
	}
	return text + fmt.Sprintf("repeat with: make drill NAME=schedules SEED=%d RUNS=1 FLAGS='%s'", r.seed, flags)
}
