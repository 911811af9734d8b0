package control

import "github.com/phxsql/phxsql/internal/cluster/decide"

// outside is the state of the cluster's replication from an external server.
type outside struct{ view decide.Outside }

// refresh updates the state, and returns true if replication from an external server has just
// ended. When that replication ends, the leader needs a new epoch. The imported transactions belong
// to the leader's current epoch, and only a new epoch is ordered after all of them. The callback
// parameter reads the state from the log. A nil callback means that there is no external source.
func (o *outside) refresh(now func() decide.Outside) (ended bool) {
	if now == nil {
		return false
	}
	before := o.view
	o.view = now()
	return before != decide.OutsideNone && o.view == decide.OutsideNone
}
