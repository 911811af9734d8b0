// Package failoverdiff generates the workload of one failover from a seed, and checks a server's
// data afterward. It makes two comparisons. The rows must match an in-memory model that replays the
// clients' transactions. Queries through each index must return the same results as on another
// server.
//
// The package uses only SQL and imports nothing from the product. The caller runs the cluster and
// injects the faults that a Plan names.
package failoverdiff

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Fault is the way in which the master is made to fail or step down.
type Fault string

// Values of Fault.
const (
	KillNode   Fault = "kill the node"
	KillServer Fault = "kill mysqld"
	FreezeKill Fault = "freeze, then kill"
	FreezeThaw Fault = "freeze, then resume"
)

// Moment is the point in the workload at which the master fails or steps down.
type Moment string

// Values of Moment.
const (
	AfterLoad    Moment = "after the load"
	DuringLoad   Moment = "during the load"
	DuringDDL    Moment = "during DDL"
	AfterDDL     Moment = "right after DDL"
	DuringRepair Moment = "during a repair"
)

// Backlog is the way in which followers are made to lag behind the master before the failover.
type Backlog string

// Values of Backlog.
const (
	NoBacklog Backlog = "no backlog"
	LockOne   Backlog = "a reader blocks one follower"
	LockBoth  Backlog = "readers block both followers"
	PauseOne  Backlog = "one follower is paused"
)

// Phase is a stage of one failover test. Each phase has its own client sessions.
type Phase int

// The phases, in order. The master is removed during the phase named Interrupted.
const (
	Setup Phase = iota
	Undisturbed
	Interrupted
	phases
)

// Plan describes one round of the test: a schema, its clients and a failover. The seed determines
// the whole plan.
type Plan struct {
	Seed    uint64
	Schema  string
	Fault   Fault
	Moment  Moment
	Backlog Backlog
	// Follower selects which of the two followers (0 or 1) the test makes lag, or gives damaged
	// rows.
	Follower int
	Scenes   []*Scene

	// faultAfter determines when the fault is injected. Its unit depends on Moment. For DuringLoad,
	// it is an approximate number of transactions. For DuringDDL, it is the delay after the DDL
	// statement is sent, in units of 2 ms.
	faultAfter int
}

// Scene is a scenario: a group of tables and the clients that write them. Its name is the prefix of
// the table names.
type Scene struct {
	Name string

	tables []*table
	// ledger is a table into which each explicit transaction inserts one row.
	ledger *table
	// programs are the statements that create the scene's triggers. They run after the tables are
	// created.
	programs []string
	// app holds one set of values for the session variables that affect expressions, such as
	// time_zone and lc_time_names. Reading sessions use only the time zone from app. Writing
	// sessions use all values from app if the field pinned is true, and otherwise pick their own.
	// pinned is true if the scene has a functional index, because MySQL corrupts such an index if
	// sessions evaluate its expression differently.
	app    []string
	pinned bool
	// If the field overlap is true, every transaction is an explicit transaction that stays open
	// briefly, so that the transactions of different clients overlap in time.
	overlap bool
	// If the field retags is true, the scene's explicit transactions come from generator.retag.
	// Each deletes all rows that have a certain value in column k, and half of them insert many
	// rows first.
	retags bool
	// alters are the scene's DDL transactions, which are divided among the phases.
	alters  []transaction
	clients [phases][]client
}

// NewPlan generates the plan for one round of the test from a seed.
func NewPlan(seed uint64) *Plan {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	p := &Plan{
		Seed:       seed,
		Schema:     fmt.Sprintf("round_%d", seed),
		Fault:      pick(g, KillNode, KillNode, KillServer, KillServer, FreezeKill, FreezeThaw),
		Moment:     pick(g, AfterLoad, AfterLoad, DuringLoad, DuringLoad, DuringLoad, DuringDDL, AfterDDL, AfterDDL),
		Backlog:    pick(g, NoBacklog, LockOne, LockBoth, LockBoth, LockBoth, PauseOne),
		Follower:   g.IntN(2),
		faultAfter: 1 + g.IntN(writers*transactionsPerClient/2),
	}
	if g.oneIn(14) {
		p.Moment, p.Backlog = DuringRepair, NoBacklog
		p.Scenes = append(p.Scenes, g.damagedScene())
	}
	// The first scene (a group of tables and their clients) is the one that runs DDL. If the fault
	// is injected under load, this scene's clients are always active at that time. The clients of
	// the other scenes may be idle.
	kinds := []sceneKind{pick(g, ddlScenes...)}
	for _, i := range g.Perm(len(otherScenes))[:3] {
		kinds = append(kinds, otherScenes[i])
	}
	for i, kind := range kinds {
		s := &Scene{Name: kind.name, app: g.expressionSettings()}
		kind.build(g, s)
		g.populate(s, p.Moment != AfterLoad && p.Moment != DuringRepair && (i == 0 || g.oneIn(3)))
		p.Scenes = append(p.Scenes, s)
	}
	return p
}

func (p *Plan) String() string {
	var names []string
	for _, s := range p.Scenes {
		names = append(names, s.Name)
	}
	return fmt.Sprintf("%s %s; %s; %s", p.Fault, p.Moment, p.Backlog, strings.Join(names, ", "))
}

// Only reduces the plan to the named scenes (groups of related tables with their workload). If the
// plan has a scene whose rows the test damages to provoke a repair, that scene is kept too.
func (p *Plan) Only(names []string) {
	p.Scenes = slices.DeleteFunc(p.Scenes, func(s *Scene) bool { return s.Name != damaged && !slices.Contains(names, s.Name) })
}

// Keyless reports whether the plan has a table that is created without a key and written by
// concurrent clients.
func (p *Plan) Keyless() bool {
	return slices.ContainsFunc(p.Scenes, func(s *Scene) bool {
		return slices.ContainsFunc(s.tables, func(t *table) bool { return t.keyless })
	})
}

// Quiescent returns the scenes (groups of tables) that have no clients during the failover, that
// is, in the phase named Interrupted.
func (p *Plan) Quiescent() []*Scene {
	return slices.DeleteFunc(slices.Clone(p.Scenes), func(s *Scene) bool { return len(s.clients[Interrupted]) > 0 })
}

// Damage returns a statement that deliberately damages rows, and a query that counts the damaged
// rows. It is used by plans whose Moment is DuringRepair.
func (p *Plan) Damage() (statement, count string) {
	name := p.Schema + "." + p.Scenes[0].tables[0].name
	return "UPDATE " + name + " SET v = -1 - v WHERE k % 3 > 0", "SELECT COUNT(*) FROM " + name + " WHERE v < 0"
}

type generator struct {
	*rand.Rand
	serial int // makes names and ledger keys unique
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) next() int {
	g.serial++
	return g.serial
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }
