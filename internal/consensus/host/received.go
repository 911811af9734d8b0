package host

import (
	"sync/atomic"

	"github.com/phxsql/phxsql/paxos"
)

// received follows the entries that the newest leader has proposed, as far as they have arrived without a gap.
type received struct {
	through atomic.Uint64
	ballot  paxos.Ballot // used only by the group's goroutine
}

func (r *received) advance(core *paxos.Core) {
	through := core.Chosen()
	if r.ballot == core.Promised() {
		through = max(through, paxos.Instance(r.through.Load()))
	}
	r.ballot = core.Promised()
	for {
		if e, ok := core.Accepted(through + 1); !ok || e.Ballot != r.ballot {
			break
		}
		through++
	}
	r.through.Store(uint64(through))
}

// Received returns an instance through which the newest leader's entries had been proposed before the call. They
// need not be chosen, and the result can decrease when the leader changes.
func (g *Group) Received() paxos.Instance { return paxos.Instance(g.received.through.Load()) }
