package host

import (
	"runtime"
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

// TestStatusIsConsistentDuringLeadershipTransfer calls Status in the same turn of the event loop in
// which the leader transfers leadership. The status must include the members' progress if and only
// if it shows this member as the leader.
func TestStatusIsConsistentDuringLeadershipTransfer(t *testing.T) {
	_, nodes := startInMemory(t)
	lead := waitLeader(t, nodes...)
	g := lead.group
	g.turnMu.Lock() // block the event loop until both requests are queued
	g.command(paxos.Event{Kind: paxos.EventTransfer, To: g.cfg.Self%3 + 1})
	got := make(chan Status, 1)
	go func() {
		st, err := g.Status(t.Context())
		if err != nil {
			t.Error(err)
		}
		got <- st
	}()
	for asked := false; !asked; runtime.Gosched() {
		g.inbox.mu.Lock()
		asked = len(g.inbox.next.inspections) > 0
		g.inbox.mu.Unlock()
	}
	g.turnMu.Unlock()
	g.runTurns()
	if st := <-got; st.Ready != (st.Progress != nil) || st.Ready != (st.Leader == g.cfg.Self) {
		t.Errorf("leader %d, ready %v, knows of %d members", st.Leader, st.Ready, len(st.Progress))
	}
}
