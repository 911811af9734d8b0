package control

import "github.com/phxsql/phxsql/internal/cluster/failover/decide"

// importWatch is the state of the cluster's replication from an external server.
type importWatch struct{ view decide.ImportState }

// refresh updates the state of the cluster's replication from an external server. The function
// argument reads that state from the log; nil means that there is no external source.
//
// The result is true if that replication has just ended. The leader must then start a new epoch
// before it becomes the master. A promotion waits only until the server has applied the
// transactions from before the epoch. The imported transactions were logged during the current
// epoch, so only a new epoch makes the promotion wait for them.
func (o *importWatch) refresh(now func() decide.ImportState) (ended bool) {
	if now == nil {
		return false
	}
	before := o.view
	o.view = now()
	return before != decide.ImportNone && o.view == decide.ImportNone
}
