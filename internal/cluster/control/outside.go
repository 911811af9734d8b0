package control

import "github.com/phxsql/phxsql/internal/cluster/decide"

// outside is the state of the cluster's replication from an external server.
type outside struct{ view decide.Outside }

// refresh updates the state, and returns true if replication from an external server has just
// ended. A leader then needs a new epoch: the imported transactions belong to its current epoch,
// and only a new epoch comes after all of them. The callback parameter reads the state from the
// log. A nil callback means that there is no external source.
func (o *outside) refresh(now func() decide.Outside) (ended bool) {
	if now == nil {
		return false
	}
	before := o.view
	o.view = now()
	return before != decide.OutsideNone && o.view == decide.OutsideNone
}
