package decide

import (
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

func TestSwitchoverWaitsForRestartedMembers(t *testing.T) {
	const soon, late = time.Second, time.Minute
	for name, c := range map[string]struct {
		barred            []time.Duration // Peer.ElectableIn for members 2, 3, and so on
		target, preferred paxos.NodeID
		want              string
	}{
		"the target restarted":             {[]time.Duration{soon, 0}, 2, 0, "wait"},
		"the lease is too long":            {[]time.Duration{late, 0}, 2, 0, "target_restarted"},
		"another member restarted":         {[]time.Duration{0, late}, 2, 0, "accept 2"},
		"a majority restarted":             {[]time.Duration{0, soon, late, late}, 2, 0, "wait"},
		"any target":                       {[]time.Duration{soon, 0}, 0, 0, "accept 3"},
		"any target, all restarted":        {[]time.Duration{late, soon}, 0, 0, "wait"},
		"the preferred member restarted":   {[]time.Duration{soon, 0}, 0, 2, "wait"},
		"the preferred member is too late": {[]time.Duration{late, 0}, 0, 2, "accept 3"},
	} {
		v := View{Self: 1, Gate: GateOpen, Switch: &Switchover{Target: c.target, Left: 15 * time.Second}}
		v.Lead.Self = true
		v.Epoch.State = EpochChosen
		v.Epoch.Node = 1
		for i, barred := range c.barred {
			peer := Peer{ID: paxos.NodeID(i + 2), Role: paxos.Voter, Alive: true, Electable: true, ElectableIn: barred}
			if peer.ID != c.preferred {
				peer.Rank = 1
			}
			v.Peers = append(v.Peers, peer)
		}
		p, got := plan{v: &v}, "wait"
		p.switchover()
		for _, action := range p.actions {
			switch a := action.(type) {
			case AcceptSwitchover:
				got = fmt.Sprint("accept ", a.Target)
			case EndSwitchover:
				got = a.Problem.Name
			}
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
