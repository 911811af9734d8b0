package paxos

import "testing"

// BenchmarkChoose measures the leader's cost of getting one value chosen, including all messages.
func BenchmarkChoose(b *testing.B) {
	cfg := Defaults(1, func(int64) int64 { return 0 })
	c, now := newLeaderOfThree(b, cfg)
	data := make([]byte, 256)
	// execute runs the leader's effects. It delivers the acknowledgments that the leader sends to
	// itself after a sync, and makes member 2 acknowledge the entries sent to it.
	var own, answer Message
	execute := func() {
		for eff := c.Take(); !eff.Empty(); eff = c.Take() {
			for _, v := range eff.Vows {
				own = v.AfterSync()
				c.Step(now, Event{Kind: EventMessage, Message: &own})
			}
			for i := range eff.Free {
				m := &eff.Free[i]
				if m.Kind != MsgAccept || m.To != 2 {
					continue
				}
				next := m.First + Instance(len(m.Entries))
				answer = Message{Kind: MsgAccepted, From: 2, To: 1, Ballot: m.Ballot, First: next, Through: next - 1, Received: next - 1, Sent: m.Sent}
				c.Step(now, Event{Kind: EventMessage, Message: &answer})
			}
		}
	}
	b.ReportAllocs()
	first := c.Chosen()
	n := Instance(0)
	for b.Loop() {
		c.Step(now, Event{Kind: EventPropose, Data: data})
		execute()
		n++
	}
	if c.Chosen() != first+n {
		b.Fatalf("%d of %d values are chosen", c.Chosen()-first, n)
	}
}
