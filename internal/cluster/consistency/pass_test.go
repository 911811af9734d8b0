package consistency

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/phxsql/phxsql/paxos"
)

// A pass says whose accounts it could not compare, once for each member and reason, and
// what nobody is judged for. Rows that are being changed are no news.
func TestRemarkOfAPass(t *testing.T) {
	pieces := []Piece{
		{Table: Table{Schema: "mysql", Name: "user"}, Rule: "accounts/1"}, {Table: Table{Schema: "mysql", Name: "db"}, Rule: "accounts/1"},
		{Table: Table{Schema: "shop", Name: "t"}},
	}
	sums := func(unknown ...string) (list []Sum) {
		for _, u := range unknown {
			list = append(list, Sum{Unknown: u})
		}
		return list
	}
	var p pass
	if got := p.remark(); got != "" {
		t.Errorf("nothing to remark: %q", got)
	}
	for range 2 {
		p.passedOver(pieces, []Result{
			{Node: 1, Sums: sums("", "", "")}, {Node: 2, Sums: sums("", "", "it is being changed")},
			{Node: 3, Sums: sums("its server has version 8", "its server has version 8", "")},
		})
	}
	if len(p.res.Skipped) != 1 || !strings.Contains(p.res.Skipped[0], "node 3: its server has version 8") {
		t.Errorf("passed over: %q", p.res.Skipped)
	}
	p.res.Advice = []string{"a grant differs"}
	if got := p.remark(); !strings.Contains(got, p.res.Skipped[0]) || !strings.Contains(got, "a grant differs (hint: GRANT it on the master") {
		t.Errorf("remark: %q", got)
	}
}

// What a pass counts as rows are rows, not what rules choose.
func TestCountOfAPass(t *testing.T) {
	p := pass{a: &Auditor{o: Options{Self: 1}}, nodes: map[paxos.NodeID]bool{}}
	p.count([]Piece{{Rule: "accounts/1"}, {}}, []Result{
		{Node: 1, Sums: []Sum{{Rows: 7}, {Rows: 30}}}, {Node: 2, Sums: []Sum{{Rows: 8}, {Rows: 31}}},
	})
	if p.res.Rows != 30 || len(p.nodes) != 2 {
		t.Errorf("%d rows on %v", p.res.Rows, p.nodes)
	}
}

// A round has no more pieces than members read, however fast audits may be, and it always
// gets on.
func TestRoundRoom(t *testing.T) {
	for _, ruled := range []int{0, 11} {
		for _, rate := range []int{1, 5000, 50_000, 90_000, 1_000_000, 1 << 30} {
			n := roundRoom(ruled, rate)
			r := Round{ID: "x", Pieces: make([]Piece, n)}
			b, err := r.Encode()
			if err == nil {
				_, err = DecodeRound(b)
			}
			if err != nil || n <= ruled {
				t.Errorf("%d pieces of rules at %d rows per second: %d in all, %v", ruled, rate, n, err)
			}
		}
	}
}

// A pass goes on behind a key, and with the next table if that one is gone.
func TestPassGoesOn(t *testing.T) {
	one := "1"
	table := func(name string) Table { return Table{Schema: "s", Name: name} }
	p := pass{tables: []Table{table("a"), table("c")}}
	after := []Value{{Int: &one}}
	for name, want := range map[string]struct {
		next int
		keep bool
	}{"a": {0, true}, "b": {1, false}, "c": {1, true}, "d": {2, false}} {
		p.goOn(Cursor{Table: table(name), After: after})
		if p.next != want.next || (p.from.After != nil) != want.keep {
			t.Errorf("%s: table %d, from %v", name, p.next, p.from)
		}
	}
}

// What a member cannot sum up is named.
func TestUnknownPieces(t *testing.T) {
	pieces := []Piece{{Table: Table{Schema: "s", Name: "a"}}, {Table: Table{Schema: "s", Name: "b"}}}
	known := Result{Node: 1, Sums: []Sum{{}, {}}}
	if why := unknown(pieces, []Result{known, {Node: 2, Sums: []Sum{{}, {Unknown: "it was changed"}}}}); why != "s.b on node 2: it was changed" {
		t.Errorf("got %q", why)
	}
	if why := unknown(pieces, []Result{known}); why != "" {
		t.Errorf("got %q", why)
	}
}

// A turn begins once, and fails if the log does not reach its place.
func TestAuditTurnNotReached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m member
		turn := m.arm(t.Context(), "x")
		<-turn.done
		if turn.begin() || turn.err == nil || m.of("y") != nil {
			t.Errorf("the turn waits on: %v", turn.err)
		}
	})
}
