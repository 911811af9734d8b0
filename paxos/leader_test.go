package paxos

import (
	"testing"
	"time"
)

// newLeaderOfThree returns the leader of a three-member group in which member 2 grants every
// request.
func newLeaderOfThree(t testing.TB, cfg Config) (*Core, Time) {
	t.Helper()
	ms := Members{List: []Member{{ID: 1, Role: Voter}, {ID: 2, Role: Voter}, {ID: 3, Role: Voter}}}
	c := New(cfg, State{Members: ms}, 0)
	now := Time(time.Minute)
	c.Step(now, Event{Kind: EventCandidacy, Able: true})
	for range 20 {
		c.Step(now, Event{Kind: EventTick})
		for eff := c.Take(); !eff.Empty(); eff = c.Take() {
			for _, v := range eff.Vows {
				if m := v.AfterSync(); m.To == 1 {
					c.Step(now, Event{Kind: EventMessage, Message: &m})
				}
			}
			for _, m := range eff.Free {
				a := Message{From: 2, To: 1, Ballot: m.Ballot, First: m.First}
				switch {
				case m.To != 2:
					continue
				case m.Kind == MsgPreVote:
					a.Kind = MsgPreVoteResp
				case m.Kind == MsgPrepare:
					a.Kind = MsgPromise
				case m.Kind == MsgAccept:
					a.Kind, a.First = MsgAccepted, m.First+Instance(len(m.Entries))
					a.Through = a.First - 1
					a.Received = a.First - 1
					a.Sent = m.Sent
				default:
					continue
				}
				c.Step(now, Event{Kind: EventMessage, Message: &a})
			}
		}
		if c.Leadership().Ready {
			return c, now
		}
		now = now.Add(cfg.Heartbeat)
	}
	t.Fatal("no leader")
	return nil, 0
}

// TestSendWindowShrinksAfterFollowerReportsGap simulates a link that reorders messages. The
// follower discards all entries after a gap. The leader must therefore shrink its send window,
// instead of resending all entries after each gap.
func TestSendWindowShrinksAfterFollowerReportsGap(t *testing.T) {
	cfg := Defaults(1, func(int64) int64 { return 0 })
	cfg.MaxMessage = 1 // one entry each
	c, now := newLeaderOfThree(t, cfg)
	sent := func() (n int, last Message) {
		eff := c.Take()
		for _, m := range eff.Free {
			if m.Kind == MsgAccept && m.To == 2 && len(m.Entries) > 0 {
				n, last = n+1, m
			}
		}
		return n, last
	}
	now = now.Add(time.Millisecond)
	for range 100 {
		c.Step(now, Event{Kind: EventPropose, Data: []byte("v")})
	}
	held := c.Chosen()
	n, last := sent()
	if n != 100 {
		t.Fatalf("%d messages are sent, want a window of 100", n)
	}
	answer := func(k Reject) {
		now = now.Add(time.Millisecond)
		m := Message{Kind: MsgAccepted, From: 2, To: 1, Ballot: last.Ballot, Reject: k, Received: held, Through: held, First: last.First + 1, Sent: last.Sent}
		c.Step(now, Event{Kind: EventMessage, Message: &m})
		n, last = sent()
	}
	answer(RejectGap)
	if n != 1 || last.First != held+1 {
		t.Fatalf("after the gap %d messages are sent, the last with instance %d; want one with %d", n, last.First, held+1)
	}
	rounds := 1
	for ; last.First < c.LastProposed(); rounds++ {
		held = last.First
		answer(RejectNone)
		if n == 0 {
			t.Fatalf("nothing is sent although everything through %d has arrived", held)
		}
	}
	if rounds > 16 {
		t.Errorf("the window is still small after %d rounds", rounds)
	}
}
