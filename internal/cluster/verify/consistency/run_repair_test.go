package consistency

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/paxos"
)

// The test covers three ways in which a repair does not succeed. A member that cannot copy the
// master's rows is rebuilt. A repair that ran out of time is retried. A member that has not
// attempted the repair counts neither as repaired nor as failed.
func TestFailedRepairIsRetriedOrCausesRebuild(t *testing.T) {
	p := checkRun{a: &Checker{o: Options{Self: 1, Logger: slog.New(slog.DiscardHandler)}}, found: map[paxos.NodeID]*Verdict{}}
	batch := []Chunk{{Table: Table{"s", "t"}}}
	good, bad := Sum{Add: "1"}, Sum{Add: "2"}
	by := map[paxos.NodeID]*Verdict{2: {Node: 2}, 3: {Node: 3}, 4: {Node: 4}, 5: {Node: 5}}
	again, why, err := p.recordRepairs(t.Context(), batch, []Result{
		{Node: 1, Sums: []Sum{good}},
		{Node: 2, Sums: []Sum{good}, Repaired: map[int]Repaired{0: {Rows: 7}}},
		{Node: 3, Sums: []Sum{bad}, Repaired: map[int]Repaired{0: {Failed: "its columns are others"}}},
		{Node: 4, Sums: []Sum{{Unknown: "busy"}}, Repaired: map[int]Repaired{0: {Later: "busy"}}},
		{Node: 5, Sums: []Sum{bad}},
	}, by)
	if err != nil || len(again) != 1 || why != "s.t on node 4: busy" {
		t.Errorf("again %v, %q, %v", again, why, err)
	}
	for id, want := range map[paxos.NodeID]Verdict{
		2: {Repaired: 7, answered: true}, 3: {Failed: "s.t: its columns are others", answered: true}, 4: {answered: true}, 5: {},
	} {
		if v := by[id]; v.Repaired != want.Repaired || v.Failed != want.Failed || v.answered != want.answered {
			t.Errorf("node %d: %+v, want %+v", id, *v, want)
		}
	}
}

// notNow is a server that refuses repairs, like a follower that is executing an ALTER TABLE
// concurrently with the master.
type notNow struct{ testDatabase }

func (notNow) Repair(context.Context, func(*sql.Conn, func([]string) error) error) error {
	return fmt.Errorf("repair rows: %w", sqladmin.ErrBusy)
}

// A member that refuses or misses a repair is asked again later, and is not rebuilt. A member whose
// rows matched the master's is not reported.
func TestRefusedOrMissedRepairIsPostponed(t *testing.T) {
	a := &Checker{o: Options{Self: 1, Server: notNow{}, Logger: slog.New(slog.DiscardHandler)}}
	batch := []Chunk{{Table: Table{"s", "t"}}}
	refused, err := a.repair(t.Context(), &Round{Chunks: batch}, logPosition{set: new(gtid.Set)})
	if err != nil {
		t.Fatal(err)
	}
	results := []Result{{Node: 1, Sums: []Sum{{}}}, refused, refused}
	results[1].Node, results[2].Node = 2, 3
	by := map[paxos.NodeID]*Verdict{2: {Node: 2, Where: batch}, 4: {Node: 4, Where: batch}}
	p := checkRun{a: a, found: maps.Clone(by), last: stepResult{agreed: []paxos.NodeID{1, 2, 3, 4}}}
	again, why, err := p.recordRepairs(t.Context(), batch, results, by)
	if err != nil || len(again) != 1 {
		t.Fatalf("again %v, %v", again, err)
	}
	p.postpone(batch, results, by, why)
	p.reportVerdicts() // must record no event; Options.Record is nil and would panic
	if !slices.Equal(p.last.agreed, []paxos.NodeID{1, 3}) || len(p.res.Diverged) != 2 || !p.res.Diverged[0].Undecided || !p.res.Diverged[1].Undecided {
		t.Errorf("agreed %v, reported %+v", p.last.agreed, p.res.Diverged)
	}
}
