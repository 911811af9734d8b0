package control

import "github.com/phxsql/phxsql/internal/cluster/decide"

// outside is how the cluster stands to a server outside of it.
type outside struct{ view decide.Outside }

// look reads that from the log, and reports true when the cluster has ceased to follow one. What came
// from there came under the epoch of this node's term, if it led: only another epoch follows all
// of it. Now may be nil: then it follows nobody.
func (o *outside) look(now func() decide.Outside) (ended bool) {
	if now == nil {
		return false
	}
	before := o.view
	o.view = now()
	return before != decide.OutsideNone && o.view == decide.OutsideNone
}
