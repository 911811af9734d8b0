package sim

import (
	"fmt"
	"strings"
)

// describe returns the state of all nodes as text, to diagnose a schedule that does not finish.
func (w *world) describe() string {
	var b strings.Builder
	fmt.Fprintf(&b, "the members are %s;", w.checker.members[w.checker.current].Encode())
	for _, n := range w.nodes {
		if !n.up {
			fmt.Fprintf(&b, "\n  n%d is down, permanently: %v", n.id, n.gone)
			continue
		}
		c := n.rep.Core()
		fmt.Fprintf(&b, "\n  n%d chosen %d heard %d promised %v leads %+v lease %v room %v queue %d members %s progress %+v",
			n.id, c.Chosen(), c.Heard(), c.Promised(), n.lead, n.holdsLease(), n.rep.CanPropose(), len(n.queue), c.Members().Encode(), c.Progress())
	}
	return b.String()
}
