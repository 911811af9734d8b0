package consistency

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

func TestRemainingTimeIsEstimatedFromProgress(t *testing.T) {
	for p, want := range map[api.AuditProgress]time.Duration{
		{RowsTotal: 400, TablesTotal: 9}:                       0,
		{Rows: 100, RowsTotal: 400}:                            3 * time.Minute, // an earlier release counts no tables
		{Rows: 500, RowsTotal: 500, Tables: 1, TablesTotal: 9}: 0,
		{Tables: 500, TablesTotal: 2500}:                       4 * time.Minute,
		{Rows: 1e6, RowsTotal: 1e6 + 1, TablesTotal: 2 * 1000}: 2 * time.Minute,
	} {
		if got := time.Duration(TimeLeft(p, time.Minute)).Round(time.Second); got != want {
			t.Errorf("%+v: %v, want %v", p, got, want)
		}
	}
}

func TestSummaryListsUncomparedRowsFirst(t *testing.T) {
	p := &checkRun{rounds: 15, nodes: map[paxos.NodeID]int{1: 15, 2: 14}}
	for n := range maxSkipped + 1 {
		p.skip(strconv.Itoa(n))
	}
	p.noteMembers(nil)
	if got, want := p.remark(), "not compared: some rows of node 2: it missed 1 of 15 rounds (and 999 more)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestInterruptedCheckIsResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := loopbackChecker(t)
		a.o.State, a.o.Settings = func() State { return State{Master: true} }, func() config.Audit { return config.Default().Audit }
		newMaster := func() (from *checkpoint, due bool) {
			var s schedule
			s.restart(time.Now())
			return a.due(t.Context(), &s, time.Now().Add(resumeAfter))
		}
		newRun := func() *checkRun {
			return &checkRun{
				tables: []Table{{"s", "a"}, {"s", "b"}}, position: position{ruleChunks: []Chunk{{Rule: "x"}}},
				nodes: map[paxos.NodeID]int{}, began: time.Now(),
			}
		}
		if _, due := newMaster(); due {
			t.Error("a pass is due without a checkpoint")
		}
		old := newRun()
		old.position = position{ruleChunks: old.ruleChunks, next: 1, from: Cursor{Key: []string{"id"}, After: ints("7")}}
		old.res.Rows = 100
		old.res.Incomplete = true
		old.rounds = 3
		old.nodes[2] = 2
		old.began = time.Now().Add(-time.Minute)
		c, _ := old.checkpoint()
		exchange(t.Context(), a, callStore, c)
		from, due := newMaster()
		if !due {
			t.Fatal("the pass is not resumed")
		}
		p := newRun()
		p.resume(from)
		if p.next != 1 || table.FormatBound(p.from.After) != "7" || len(p.ruleChunks) != 1 || !p.res.Incomplete || p.rounds != 3 || p.nodes[2] != 2 {
			t.Errorf("resumed as %+v", p)
		}
		if got := p.progress(400); got.Table != "s.b" || got.Rows != 100 || got.Tables != 1 || got.TablesTotal != 2 || got.Remaining == 0 {
			t.Errorf("got %+v", got)
		}
		p.found = map[paxos.NodeID]*Verdict{2: {Failed: "its columns differ"}}
		if _, ok := p.checkpoint(); ok {
			t.Error("a resumed pass would miss a difference that was never reported")
		}
		c.At = c.At.Add(-checkpointAge)
		for _, c := range []checkpoint{c, {At: time.Now()}} {
			exchange(t.Context(), a, callStore, c)
			if _, due := newMaster(); due {
				t.Errorf("resumed from %+v", c)
			}
		}
	})
}
