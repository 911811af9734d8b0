package replication

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/failoverdiff"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// followerRound is one failover of TestFollowersMatchMaster.
type followerRound struct {
	*followerCluster
	t    *testing.T
	ctx  context.Context
	plan *failoverdiff.Plan
	run  *failoverdiff.Run

	old       *drill.Node // the master that is removed
	followers drill.Nodes // the followers, starting with the follower that the round's plan selects
	damaged   *drill.Node // the member that the round corrupts on purpose, or nil
	outlined  map[string]bool
	reindexed int // the number of FULLTEXT warnings that have been handled
}

func runFollowerRound(t *testing.T, c *followerCluster, p *failoverdiff.Plan, totals *followerTotals) {
	r := &followerRound{followerCluster: c, t: t, ctx: fixture.Timeout(t, 3*time.Minute), plan: p, outlined: map[string]bool{}}
	t.Log(p)
	r.run = failoverdiff.NewRun(p, &totals.clients)
	defer r.saveStatements()
	r.findRoles()
	defer r.checkHistory()
	r.execute("CREATE DATABASE IF NOT EXISTS " + p.Schema)
	r.run.Execute(r.ctx, failoverdiff.Setup, r.ports())

	r.findRoles()
	ports, release := r.ports(), r.delayFollowers()
	began := time.Now()
	r.run.Execute(r.ctx, failoverdiff.Undisturbed, ports)
	onMaster := time.Since(began)
	r.reindex()
	before := r.read(r.old.RW, p.Quiescent())
	if p.Moment == failoverdiff.DuringRepair {
		r.beginRepair()
	}

	ended := make(chan struct{})
	began = time.Now()
	go func() {
		defer close(ended)
		r.run.Execute(r.ctx, failoverdiff.Interrupted, ports)
	}()
	<-r.run.Due()
	onMaster += time.Since(began)
	restore := r.removeMaster()
	began = time.Now()
	release()
	r.run.Stop()
	r.write(r.followers[1])
	totals.note(r, time.Since(began), onMaster)
	r.report("the new master differs from the old one", r.run.Compare(before, r.read(r.followers[1].RW, p.Quiescent())))

	restore()
	<-ended
	if r.damaged != nil {
		r.finishRepair()
	}
	r.reindex()
	r.compareMembers()
	r.execute("DROP DATABASE IF EXISTS " + p.Schema)
}

// note counts a failover and logs its duration. If the round uses tables without a key, note also
// logs the target duration for the failover, and counts the failover as slow if it took longer.
func (s *followerTotals) note(r *followerRound, took, onMaster time.Duration) {
	next := fixture.Master(r.t, r.Cluster, r.ctx)
	if next == r.old {
		s.reelected++
		r.t.Logf("node %d is master again", next.ID)
		return
	}
	s.failovers++
	if r.damaged != nil {
		s.repairs++
	}
	text := fmt.Sprintf("failover from node %d to node %d in %v", r.old.ID, next.ID, took.Round(time.Millisecond))
	if r.plan.Keyless() {
		budget := 3*time.Second + 2*onMaster
		text += fmt.Sprintf("; the budget with keyless tables is %v", budget.Round(time.Millisecond))
		s.keyless++
		if took > budget {
			s.slow++
		}
	}
	r.t.Log(text)
}

// reindex rebuilds the tables whose FULLTEXT index is incomplete. It finds them through the
// warnings that nodes log when InnoDB omits rows from an index.
func (r *followerRound) reindex() {
	var tables []string
	for _, n := range r.Nodes {
		tables = append(tables, unindexedTables(r.t, n)...)
	}
	tables = slices.DeleteFunc(tables, func(name string) bool { return !strings.HasPrefix(name, r.plan.Schema+".") })
	if len(tables) > r.reindexed {
		r.reindexed = len(tables)
		for _, name := range slices.Compact(tables) {
			r.t.Logf("rebuilding %s, as the master has advised", name)
			r.execute("ALTER TABLE " + name + " FORCE")
		}
	}
}

func (r *followerRound) findRoles() {
	r.old = fixture.Master(r.t, r.Cluster, r.ctx)
	r.followers = slices.DeleteFunc(slices.Clone(r.Nodes), func(n *drill.Node) bool { return n == r.old })
	if r.plan.Follower == 1 {
		slices.Reverse(r.followers)
	}
}

// ports returns the read-write ports of the nodes that are not going to be paused.
func (r *followerRound) ports() []*sql.DB {
	ports := []*sql.DB{r.open(r.old.RW), r.open(r.followers[1].RW)}
	if r.plan.Backlog != failoverdiff.PauseOne {
		ports = append(ports, r.open(r.followers[0].RW))
	}
	return ports
}

// compareMembers compares the new master's data with the results that clients recorded. It then
// compares each other member with the new master. This includes the old master, whose rows and
// index entries are the originals rather than replicated copies.
func (r *followerRound) compareMembers() {
	m := fixture.Master(r.t, r.Cluster, r.ctx)
	want := r.read(m.RW, r.plan.Scenes)
	r.report("the new master differs from the clients' record", r.run.Check(want))
	r.catchUp()
	for _, n := range r.Nodes {
		if n != m {
			r.report(fmt.Sprintf("node %d differs from the new master", n.ID), r.run.Compare(want, r.read(n.RO, r.plan.Scenes)))
		}
	}
}

func (r *followerRound) read(addr string, scenes []*failoverdiff.Scene) (answers failoverdiff.Answers) {
	db := r.open(addr)
	r.eventually("read "+addr, func(ctx context.Context) (err error) {
		answers, err = r.plan.Read(ctx, db, scenes)
		return err
	})
	return answers
}

func (r *followerRound) report(what string, found []failoverdiff.Difference) {
	for _, d := range found {
		r.t.Errorf("seed %d: %s: %v", r.plan.Seed, what, d)
		if !r.outlined[d.Table] {
			r.outlined[d.Table] = true
			r.t.Log("\n" + r.run.Outline(d.Table))
		}
	}
}

func (r *followerRound) saveStatements() {
	if r.t.Failed() {
		path := filepath.Join(filepath.Dir(r.Nodes[0].Log()), "statements.txt")
		r.must(os.WriteFile(path, []byte(r.run.Statements()), 0o600))
		r.t.Logf("all statements are in %s; repeat with: make drill NAME=follower SEED=%d RUNS=1 FLAGS=-engine-series=%s",
			path, r.plan.Seed, *fixture.EngineSeries)
	}
}

func (r *followerRound) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("seed %d: %v", r.plan.Seed, err)
	}
}

// eventually retries f for up to a minute. If f does not succeed, the round fails.
func (r *followerRound) eventually(what string, f func(context.Context) error) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
	defer cancel()
	var last error
	if drill.Eventually(ctx, func() error {
		err := f(ctx)
		if last == nil || ctx.Err() == nil {
			last = err
		}
		return err
	}) != nil {
		status, _ := r.Run(fixture.Timeout(r.t, 10*time.Second), "status")
		r.t.Fatalf("seed %d: %s: %v\n%s", r.plan.Seed, what, last, status)
	}
}
