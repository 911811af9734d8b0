package control

import "github.com/phxsql/phxsql/internal/cluster/decide"

// outside is the state of the cluster's replication from an external server.
type outside struct{ view decide.ExternalSource }

// refresh updates the state of the cluster's replication from an external server. The function
// argument reads that state from the log; nil means that there is no external source.
//
// The result is true if that replication has just ended. The leader must then start a new epoch
// before it becomes the master. A promotion waits only for the transactions that precede the
// epoch's first log entry, and the imported transactions follow the first entry of the current
// epoch.
func (o *outside) refresh(now func() decide.ExternalSource) (ended bool) {
	if now == nil {
		return false
	}
	before := o.view
	o.view = now()
	return before != decide.OutsideNone && o.view == decide.OutsideNone
}
