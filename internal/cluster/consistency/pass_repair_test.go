package consistency

import (
	"log/slog"
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

// What members say of a repair: who cannot take the master's rows needs other data, who had
// no time is asked again, and a member of an earlier release, which only sums up, is left in
// peace until it is upgraded.
func TestOutcomesOfARepair(t *testing.T) {
	p := pass{a: &Auditor{o: Options{Self: 1, Logger: slog.New(slog.DiscardHandler)}}, found: map[paxos.NodeID]*Verdict{}}
	batch := []Piece{{Table: Table{"s", "t"}}}
	good, bad := Sum{Add: "1"}, Sum{Add: "2"}
	by := map[paxos.NodeID]*Verdict{2: {Node: 2}, 3: {Node: 3}, 4: {Node: 4}, 5: {Node: 5}}
	again, why, err := p.repaired(t.Context(), batch, []Result{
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
