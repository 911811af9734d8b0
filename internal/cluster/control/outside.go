package control

import "github.com/phxsql/phxsql/internal/cluster/decide"

// outside is the state of the cluster's replication from an external server.
type outside struct{ view decide.Outside }

// refresh reads the state from the log, and reports true if replication from an external server has
// just ended. If this node was the leader, the imported transactions belong to its current epoch,
// so only a new epoch comes after all of them. now may be nil, which means no external source.
func (o *outside) refresh(now func() decide.Outside) (ended bool) {
	if now == nil {
		return false
	}
	before := o.view
	o.view = now()
	return before != decide.OutsideNone && o.view == decide.OutsideNone
}
