package peers

import (
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// An announcement arrives after it was sent, so its time gives a lower bound for the lead of its sender's clock. The
// sender's own measurement of the opposite direction gives the upper bound.

// leadSamples is the number of a node's announcements of which the fastest counts.
const leadSamples = 8

// clockLeads holds the recent lower bounds for each node.
type clockLeads struct {
	mu      sync.Mutex
	samples map[paxos.NodeID][]time.Duration
}

func (l *clockLeads) add(id paxos.NodeID, lead time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.samples == nil {
		l.samples = map[paxos.NodeID][]time.Duration{}
	}
	kept := l.samples[id]
	l.samples[id] = append(kept[max(0, len(kept)+1-leadSamples):], lead)
}

// of returns the best bound for each of the nodes that has one.
func (l *clockLeads) of(ids ...paxos.NodeID) map[paxos.NodeID]time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	leads := map[paxos.NodeID]time.Duration{}
	for _, id := range ids {
		if samples := l.samples[id]; len(samples) > 0 {
			leads[id] = slices.Max(samples)
		}
	}
	return leads
}

// ClockOffsetOf returns how far a node's clock is ahead of this node's, within the delay of a message. It returns 0
// unless the clocks certainly differ.
func (p *Peers) ClockOffsetOf(id paxos.NodeID) time.Duration {
	a, _, _ := p.Get(id, time.Now())
	lead := p.leads.of(id)[id]
	lag, measured := a.ClockLeads[p.o.Self]
	if !measured || max(lead, lag) <= 0 {
		return max(lead, 0)
	}
	return (lead - lag) / 2
}
