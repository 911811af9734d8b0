package host

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// The leader sends new entries to the fastest follower at once, and delays those for the other
// follower. While the fastest follower works, no proposal may wait for a delayed message. When that
// follower fails, the leader must switch to the other follower after a single delay.
func TestMessageBatchingDoesNotDelayProposals(t *testing.T) {
	net, nodes := startThree(t, onDisk(t))
	leader := waitLeader(t, nodes...)
	self := leader.group.cfg.Self
	propose(t, leader, 0, 1)
	for _, n := range nodes {
		if err := n.group.WaitChosen(t.Context(), leader.group.Chosen()); err != nil {
			t.Fatal(err)
		}
	}
	fastest := func() paxos.NodeID {
		id, err := runInTurn(t.Context(), leader.group, "inspect", func(*paxos.Core) paxos.NodeID { return leader.group.coalescer.fastest[0] })
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	delaysEntries := func(to paxos.NodeID) bool {
		net.mu.Lock()
		defer net.mu.Unlock()
		return slices.ContainsFunc(net.delayed[to], func(m paxos.Message) bool { return len(m.Entries) > 0 })
	}
	proposeSingly := func() {
		t.Helper()
		for i := range 20 {
			if propose(t, leader, i, 1) != 1 {
				t.Fatal("a proposal failed")
			}
			if delaysEntries(fastest()) {
				t.Fatal("entries for the fastest follower are delayed")
			}
		}
	}
	leader.group.coalescer.until.Store(math.MaxInt64)
	proposeSingly()
	first := fastest()
	second := 1 + 2 + 3 - self - first
	if !delaysEntries(second) {
		t.Fatal("no entries are delayed")
	}

	net.mu.Lock()
	net.cut[first] = true
	net.mu.Unlock()
	done := make(chan error, 1)
	if err := leader.group.Propose([]byte("x"), func(_ paxos.Instance, err error) { done <- err }); err != nil {
		t.Fatal(err)
	}
	for chosen := false; !chosen; {
		select {
		case err := <-done:
			chosen = true
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(10 * time.Millisecond):
			port{net, self}.Send(second, 0, nil) // end the delay
		}
	}
	if got := fastest(); got != second {
		t.Fatalf("node %d gets entries at once, want node %d", got, second)
	}
	proposeSingly()
}

func TestMessagesToFastestMajorityAreNotDelayed(t *testing.T) {
	members := voters(6)
	members.List[2].Role, members.List[5].Role = paxos.Witness, paxos.Learner
	var c coalescer
	for _, step := range []struct {
		match [5]paxos.Instance // of the nodes 2 to 6
		want  []paxos.NodeID
	}{
		{[5]paxos.Instance{1, 2, 1, 2, 9}, []paxos.NodeID{3, 5}},
		{[5]paxos.Instance{9, 9, 9, 9, 9}, []paxos.NodeID{3, 5}},
		{[5]paxos.Instance{9, 9, 10, 10, 9}, []paxos.NodeID{4, 5}},
	} {
		var progress []Progress
		for i, match := range step.match {
			progress = append(progress, Progress{ID: paxos.NodeID(i + 2), Match: match})
		}
		c.choose(members, progress)
		if !slices.Equal(slices.Sorted(slices.Values(c.fastest)), step.want) {
			t.Errorf("at %v: chose %v, want %v", step.match, c.fastest, step.want)
		}
	}
}

func TestMessageBatchingDoesNotDelayReads(t *testing.T) {
	var c coalescer
	announce := []paxos.Message{{Kind: paxos.MsgAccept}}
	if c.mayDelay(2, []paxos.Message{{Kind: paxos.MsgReadAt}}) {
		t.Error("a read index is delayed")
	}
	if !c.mayDelay(3, announce) {
		t.Error("the announcement to another member is not delayed")
	}
	if c.mayDelay(2, announce) {
		t.Error("the first announcement after a read index is delayed")
	}
	if !c.mayDelay(2, announce) {
		t.Error("the second announcement after a read index is not delayed")
	}
}

func TestMessagesAreDelayedOnlyUnderSteadyLoad(t *testing.T) {
	const rounds = 1000
	for _, c := range []struct {
		interval time.Duration
		allowed  bool
		delayed  int
	}{
		{time.Second, true, 0},
		{7 * time.Millisecond, true, 0},
		{time.Millisecond, false, 0},
		{time.Millisecond, true, 970}, // of 103 rounds, 3 compare the members
	} {
		var g Group
		g.CoalesceSteadyLoad(func() bool { return c.allowed })
		now := paxos.Time(time.Hour)
		delayed := 0
		for range rounds {
			now = now.Add(c.interval)
			g.coalescer.noteRound(now)
			if g.coalescer.active(now) {
				delayed++
			}
		}
		if delayed != c.delayed || g.coalescer.active(now.Add(coalesceFor)) {
			t.Errorf("%+v: messages are delayed after %d of %d rounds", c, delayed, rounds)
		}
	}
}
