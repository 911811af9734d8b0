package agent

import (
	"github.com/phxsql/phxsql/internal/cluster/clients/rules"
)

func newRules(a *Agent) *rules.Rules {
	return rules.New(rules.Options{
		Self: a.cfg.Node.ID, Journal: a.journal.Journal, Change: a.settings.Change, Peers: a.peers, Proxy: a.proxy,
		Pattern: a.activity.FindPattern,
	})
}
