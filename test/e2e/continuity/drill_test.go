package continuity

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	faultCount = flag.Int("continuity-faults", 0, "number of faults of TestContinuityDrill")
	faultKinds = flag.String("continuity-kinds", "", "comma-separated names of its faults; the default is all")
	timeLimit  = flag.Duration("continuity-for", 24*time.Hour, "inject no further fault after this time")
)

// TestTransactionsAndLocksContinue is a sample of the drill.
func TestTransactionsAndLocksContinue(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	r := startRun(t, drill.Options{})
	r.require(r.play(faults[:3]))
}

// TestContinuityDrill changes the master under clients with open transactions and locks, and checks all that they have seen.
func TestContinuityDrill(t *testing.T) {
	if *faultCount == 0 {
		testenv.RunBy(t, "drill NAME=continuity")
	}
	r := startRun(t, drill.Options{Namespaces: true})
	r.require(r.play(r.schedule(*faultKinds, *faultCount)))
}

// run is a cluster with its clients, and what they have seen.
type run struct {
	*drill.Cluster
	t      *testing.T
	seed   uint64
	random *rand.Rand

	running             context.Context // ends when the clients must stop
	clients             sync.WaitGroup
	lastClient          int
	lastTag, faultsDone atomic.Int64

	spans      records[span]
	orders     records[*order]
	tenures    records[tenure]
	violations records[string]

	scenes  []*scene
	phases  []phase
	logRead map[*drill.Node]int64
}

func startRun(t *testing.T, opt drill.Options) *run {
	opt.Split, opt.SkipTimeZones = true, true
	opt.Extra = "[switchover]\ndrain = \"300ms\"\n"
	seed := testenv.Seed(t, 1)
	c := fixture.StartWithEngine(t, opt, fixture.Engine)
	return &run{Cluster: c, t: t, seed: seed, random: rand.New(rand.NewPCG(seed, 0)), logRead: map[*drill.Node]int64{}}
}

func (r *run) addWitness() *drill.Node {
	n := fixture.JoinNode(r.t, r.Cluster, 4, "1 voter, 2 voter, 3 voter, 4 witness", "--role", "witness")
	n.Witness = true
	fixture.AwaitServing(r.t, r.Cluster)
	return n
}

func (r *run) violate(format string, args ...any) { r.violations.add(fmt.Sprintf(format, args...)) }

func (r *run) require(violations []string) {
	if len(violations) > 0 {
		r.t.Errorf("%d violations:\n%s", len(violations), strings.Join(violations[:min(len(violations), 30)], "\n"))
	}
	if all := r.count(""); all.continued[classOrdinary] == 0 || all.continued[classLocks] == 0 {
		r.t.Error("no transaction has continued, or no lock has moved")
	}
}

// schedule returns shuffled rounds of faults, in which each occurs as often as its weight says.
func (r *run) schedule(names string, count int) (list []fault) {
	var round []fault
	for _, f := range faults {
		if names == "" || slices.Contains(strings.Split(names, ","), f.name) {
			round = append(round, slices.Repeat([]fault{f}, f.weight)...)
		}
	}
	if len(round) == 0 {
		r.t.Fatalf("there is no fault %q", names)
	}
	for len(list) < count {
		r.random.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		list = append(list, round...)
	}
	return list[:count]
}

// play injects the faults under all workloads, and returns the violations.
func (r *run) play(list []fault) []string {
	running, stop := context.WithCancel(r.t.Context())
	defer stop()
	r.running = running
	r.createShop(classOrdinary.schema())
	r.createShop(classTraps.schema())
	checkTPCC := r.startTPCC()
	lists := r.startLists()
	r.startLocks()
	r.startOrders()
	r.awaitClients()
	for began := time.Now(); len(list) > 0 && time.Since(began) < *timeLimit; list = list[1:] {
		r.inject(list[0])
	}
	stop()
	r.clients.Wait()
	for _, l := range lists {
		l.Stop()
	}
	r.t.Log(r.report())
	fixture.RequireConverged(r.t, r.Cluster)
	r.checkOrders(classOrdinary.schema())
	r.checkOrders(classTraps.schema())
	r.checkLocks()
	checkTPCC()
	for _, l := range lists {
		finding, err := l.Check(r.t.Context())
		fixture.NoError(r.t, err)
		for _, v := range finding.Violations {
			r.violate("%s: %s", finding.Load, v)
		}
	}
	return r.violations.all()
}

func (r *run) openAdmin(database string) *sql.DB {
	db, err := r.Open(r.Nodes[0].RW, database, interpolate)
	fixture.NoError(r.t, err)
	db.SetMaxIdleConns(0)
	r.t.Cleanup(func() { db.Close() })
	return db
}

// startLists starts the workloads whose histories are checked against their isolation levels.
func (r *run) startLists() (loads []drill.Load) {
	kinds, err := drill.FindLoads([]string{"lists", "serializable"})
	fixture.NoError(r.t, err)
	recorder, err := drill.NewRecorder("")
	fixture.NoError(r.t, err)
	for _, k := range kinds {
		l, err := k.Start(r.running, drill.Env{Target: application{r, classHot, 200 * time.Millisecond}, Rec: recorder, Seed: r.seed})
		fixture.NoError(r.t, err)
		loads = append(loads, l)
	}
	return loads
}

func (r *run) inject(f fault) {
	s := &scene{run: r, ctx: fixture.Timeout(r.t, 2*time.Minute), fault: f.name}
	s.master = fixture.Master(r.t, r.Cluster, s.ctx)
	s.follower = r.Nodes[(s.master.ID+r.random.IntN(len(r.Nodes)-1))%len(r.Nodes)]
	s.began = time.Now()
	r.t.Logf("%s %s: master %d, follower %d", clock(s.began), f.name, s.master.ID, s.follower.ID)
	fixture.NoError(r.t, f.inject(s))
	testenv.Eventually(r.t, "a recovery phase", func() bool { return len(r.phasesSince(s.began)) > 0 })
	r.scenes = append(r.scenes, s)
	r.faultsDone.Add(1)
	fixture.NoError(r.t, errors.Join(r.Heal(), r.WaitServing(s.ctx)))
	r.awaitClients()
}

// awaitClients waits until each node has served a few ordinary transactions that began under the current master.
func (r *run) awaitClients() {
	testenv.Eventually(r.t, "transactions on all nodes", func() bool {
		phases := r.phasesSince(time.Time{})
		served := map[int]int{}
		for _, s := range slices.Backward(r.spans.all()) {
			if len(phases) == 0 || s.ended.Before(phases[len(phases)-1].ended) {
				break
			}
			if s.class == classOrdinary && s.failure == "" && s.began.After(phases[len(phases)-1].ended) {
				served[s.node]++
			}
		}
		return !slices.ContainsFunc(r.Nodes, func(n *drill.Node) bool { return served[n.ID] < 3 })
	})
}
