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
	"time"

	"github.com/go-sql-driver/mysql"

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
	ctx   context.Context
	seed  uint64
	fault fault
	cases []*scheduleCase
	// The global defaults change from the first to the second when all sessions have logged in.
	atLogin, atFault replaydiff.Defaults

	nodes    []*drill.Node // beginning with the old master
	servers  map[*drill.Node]*sql.DB
	nodeLost bool
	times    []string
}

type scheduleCase struct {
	*replaydiff.Run
	number  int
	schema  string
	verdict replaydiff.Verdict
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
	for number := range max(*roundSize, *onlySchedule+1) {
		s := replaydiff.Generate(random, r.atLogin)
		if *onlySchedule < 0 || number == *onlySchedule {
			schema := fmt.Sprintf("s%d_%d", r.seed, number)
			r.cases = append(r.cases, &scheduleCase{Run: replaydiff.NewRun(s, schema), number: number, schema: schema})
		}
	}
}

func (r *round) timed(name string, do func()) {
	began := time.Now()
	do()
	r.times = append(r.times, fmt.Sprintf("%s %.1fs", name, time.Since(began).Seconds()))
}

// each calls a function for all schedules, and ends the test if it fails.
func (r *round) each(do func(*scheduleCase) error) {
	var group sync.WaitGroup
	slots := make(chan struct{}, workers)
	errs := make([]error, len(r.cases))
	for i, c := range r.cases {
		slots <- struct{}{}
		group.Go(func() {
			if err := do(c); err != nil {
				errs[i] = fmt.Errorf("schedule %s: %w", c.schema, err)
			}
			<-slots
		})
	}
	group.Wait()
	fixture.NoError(r.t, errors.Join(errs...))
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
	r.each(func(c *scheduleCase) error { return c.Create(r.ctx, db) })
}

func (r *round) drop() {
	db := r.openMaster()
	defer db.Close()
	r.each(func(c *scheduleCase) error {
		if c.verdict.Class == replaydiff.Unfinished { // its tables can still be locked
			return nil
		}
		_, err := db.ExecContext(r.ctx, "DROP DATABASE "+c.schema)
		return err
	})
}

func (r *round) connect(c replaydiff.Client, schema string) (*sql.DB, error) {
	n := r.nodes[c.Node]
	if r.witness != nil && c.Node != 0 {
		n = r.witness
	}
	addr := n.RW
	if c.Split {
		addr = n.Split
	}
	return r.Open(addr, schema, func(cfg *mysql.Config) { cfg.ClientFoundRows, cfg.MultiStatements = c.FoundRows, c.Batches })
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
		r.each(func(c *scheduleCase) error { return c.Login(r.ctx, r.connect) })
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
		r.each(func(c *scheduleCase) error { return c.RunToFault(r.ctx, r.servers[r.nodes[0]]) })
	})
	r.timed("fault", r.changeMaster)
	r.timed("after", r.finish)
	for _, n := range r.Nodes {
		if n == r.nodes[0] && r.nodeLost {
			continue
		}
		for reason, count := range r.rollbackReasons(n) {
			r.reasons[reason] += count - before[n][reason]
		}
	}
}

func (r *round) changeMaster() {
	s := &scene{run: r.run, ctx: r.ctx, master: r.nodes[0], follower: r.nodes[1], began: time.Now()}
	fixture.NoError(r.t, r.fault.inject(s))
	r.nodeLost = s.lost != 0
	testenv.Eventually(r.t, "a recovery phase", func() bool { return len(r.phasesSince(s.began)) > 0 })
}

func (r *round) finish() {
	server := r.servers[fixture.Master(r.t, r.Cluster, r.ctx)]
	r.each(func(c *scheduleCase) error {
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
	r.each(func(c *scheduleCase) (err error) {
		c.verdict, err = r.reference.Judge(r.ctx, &c.Result, *clockError)
		return err
	})
}

// verdicts counts all verdicts, and returns those with a report.
func (r *round) verdicts() (list []replaydiff.Verdict) {
	for _, c := range r.cases {
		v := c.verdict
		for _, text := range r.tally.Add(&c.Result, v.Class, r.nodeLost) {
			r.t.Logf("closed session: seed %d, schedule %d: %s", r.seed, c.number, text)
		}
		var exceptions exception.Set
		exceptions.AddIf(v.Class == replaydiff.Unstable, exception.UnstableSchedule)
		r.exceptions.Count(exception.Schedule, exceptions...)
		if v.Report == "" {
			continue
		}
		v.Report = fmt.Sprintf("seed %d, schedule %d, %s: %s", r.seed, c.number, r.fault.name, v.Report)
		if r.atFault != r.atLogin {
			v.Report += fmt.Sprintf("  after the logins: %s\n", r.atFault.Statement("GLOBAL"))
		}
		flags := fmt.Sprintf("-schedules-kinds %s -schedules-only %d", r.fault.name, c.number)
		if !*setGlobals {
			flags += " -schedules-globals=false"
		}
		if *viaWitness {
			flags += " -schedules-witness"
		}
		if !*replayOn {
			flags += " -schedules-replay=false"
		}
		if *fixture.EngineSeries != "" {
			flags += " -engine-series " + *fixture.EngineSeries
		}
		v.Report += fmt.Sprintf("repeat with: make drill NAME=schedules SEED=%d RUNS=1 FLAGS='%s'", r.seed, flags)
		list = append(list, v)
	}
	return list
}
