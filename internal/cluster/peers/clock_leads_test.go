package peers

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

func TestClockOffsetIgnoresDelays(t *testing.T) {
	const delay = time.Millisecond
	for offset, want := range map[time.Duration]time.Duration{0: 0, delay / 2: 0, time.Hour: time.Hour, -5 * delay: -5 * delay} {
		p := &Peers{Table: NewTable(), o: Options{Self: 1}}
		p.leads.add(2, 24*time.Hour) // from before the clock was set
		for i := range leadSamples {
			p.leads.add(2, offset-delay*time.Duration(1+i*100))
		}
		p.Put(2, Announcement{ClockLeads: map[paxos.NodeID]time.Duration{1: -offset - delay}}, time.Now())
		if got := p.ClockOffsetOf(2); got != want {
			t.Errorf("offset %v: got %v, want %v", offset, got, want)
		}
	}
}
