package agent

import (
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

// The gate must not wait for the control loop to notice that the lease or the term has ended.
func TestGateNeedsLeaseAndItsOwnTerm(t *testing.T) {
	first, second := paxos.Ballot{Round: 1, Node: 1}, paxos.Ballot{Round: 3, Node: 1}
	for _, c := range []struct {
		name        string
		openFor     *paxos.Ballot
		term        paxos.Ballot
		lease, want bool
	}{
		{name: "serving", openFor: &first, term: first, lease: true, want: true},
		{name: "closed", term: first, lease: true},
		{name: "the lease has expired", openFor: &first, term: first},
		{name: "deposed", openFor: &first},
		{name: "elected again", openFor: &first, term: second, lease: true},
	} {
		g := gates{term: func() paxos.Ballot { return c.term }, lease: func() bool { return c.lease }}
		g.open.Store(c.openFor)
		if got := g.allows(); got != c.want {
			t.Errorf("%s: allows = %t", c.name, got)
		}
	}
}
