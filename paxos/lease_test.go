package paxos

import (
	"testing"
	"time"
)

// TestLeaseGrantNeverExceedsPersistedDuration checks that a member limits its lease grants to the
// duration that is certain to be on disk after a crash. The test raises the lease duration, lowers
// it, and raises it again. Each change writes a record, but only the first record is synced. A
// crash could leave the second record, with the short duration, as the newest one. No grant may
// therefore exceed the short duration.
func TestLeaseGrantNeverExceedsPersistedDuration(t *testing.T) {
	const short, long = time.Second, 10 * time.Second
	now := Time(time.Minute)
	cfg := Defaults(1, func(int64) int64 { return 0 })
	cfg.Lease = short
	ms := Members{Cluster: "c", List: []Member{{ID: 1, Role: Voter}, {ID: 2, Role: Voter}, {ID: 3, Role: Voter}}}
	c := New(cfg, State{Chosen: 1, Members: ms}, now)
	step := func(ev Event) []PendingAck {
		c.Step(now, ev)
		return c.Take().Vows
	}
	deliverAcks := func(acks []PendingAck) {
		for _, v := range acks {
			if m := v.AfterSync(); m.To == 1 {
				step(Event{Kind: EventMessage, Message: &m})
			}
		}
	}
	ballot := Ballot{Round: 5, Node: 2}
	granted := func() time.Duration {
		c.Step(now, Event{Kind: EventMessage, Message: &Message{Kind: MsgRenew, From: 2, To: 1, Ballot: ballot, Sent: now, Lease: long}})
		eff := c.Take()
		if len(eff.Free) != 1 || eff.Free[0].Kind != MsgRenewed {
			t.Fatalf("the answer to a renewal is %v", eff.Free)
		}
		return eff.Free[0].Lease
	}
	deliverAcks(step(Event{Kind: EventMessage, Message: &Message{
		Kind: MsgAccept, From: 2, To: 1, Ballot: ballot, First: 2, Chosen: 1, Sent: now, Lease: long,
	}}))
	if got := granted(); got != short {
		t.Fatalf("granted %v, want %v", got, short)
	}
	first := step(Event{Kind: EventLease, Lease: long})
	step(Event{Kind: EventLease, Lease: short})
	now = now.Add(long)
	step(Event{Kind: EventTick})
	if c.grants.bound != short {
		t.Fatalf("the bound is %v after all longer leases expired", c.grants.bound)
	}
	third := step(Event{Kind: EventLease, Lease: long})
	deliverAcks(first)
	if got := granted(); got != short {
		t.Errorf("granted %v, but the durable bound may be %v", got, short)
	}
	deliverAcks(third)
	if got := granted(); got != long {
		t.Errorf("granted %v, but the durable bound is %v", got, long)
	}
}
