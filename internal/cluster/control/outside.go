package control

import "github.com/phxsql/phxsql/internal/cluster/decide"

// outside is the state of the cluster's replication from an external server.
type outside struct{ view decide.Outside }

// refresh updates the state, and returns true if replication from an external server has just
// ended. If this node is the leader, it then needs a new epoch: the imported transactions belong to
// its current epoch, and only a new epoch comes after all of them. The function now reads the state
// from the log; if it is nil, there is no external source.
func (o *outside) refresh(now func() decide.Outside) (ended bool) {
	if now == nil {
		return false
	}
	before := o.view
	o.view = now()
	return before != decide.OutsideNone && o.view == decide.OutsideNone
}
