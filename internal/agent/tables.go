package agent

import (
	"github.com/phxsql/phxsql/internal/cluster/insight/tables"
)

func newTableReporter(a *Agent) *tables.Reporter {
	o := tables.Options{Self: a.cfg.Node.ID, Peers: a.peers}
	if !a.witness() {
		o.Server = a.db.Client
	}
	return tables.New(o)
}
