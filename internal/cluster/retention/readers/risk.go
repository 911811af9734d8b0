package readers

import (
	"cmp"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// memberLog describes the range of a member's log.
type memberLog struct {
	id            paxos.NodeID
	first, chosen paxos.Instance
	// supplies is set if the member is up, so that it can pass its log on to the others.
	supplies bool
}

// memberLogs describes this node's log, and those that other members have announced.
func (k *Registry) memberLogs(now time.Time) []memberLog {
	logs := []memberLog{{id: k.o.Self, first: k.o.First(), chosen: k.o.Journal.Through(), supplies: true}}
	for _, m := range k.o.Members() {
		if an, age, ok := k.o.Peers.Get(m.ID, now); ok && m.ID != k.o.Self {
			logs = append(logs, memberLog{id: m.ID, first: an.Member.Log.First, chosen: an.Member.Log.Chosen, supplies: age < peers.AliveFor})
		}
	}
	return logs
}

// risk returns a notice if some member lacks the log that a reader needs next, and at most one can supply it.
func risk(r api.KeptReader, logs []memberLog) (_ api.Problem, found bool) {
	next := cmp.Or(r.Through, r.Kept) + 1 // a reader that has not connected yet needs the log from its registration on
	var holders, suppliers []paxos.NodeID
	trimmed := false
	for _, l := range logs {
		trimmed = trimmed || l.first > next
		if l.first > next || l.chosen < next {
			continue
		}
		holders = append(holders, l.id)
		if l.supplies {
			suppliers = append(suppliers, l.id)
		}
	}
	p := api.Problem{Name: problem.ReaderLogAtRisk}
	switch {
	case !trimmed, len(holders) == 0, len(suppliers) > 1:
		return api.Problem{}, false
	case len(suppliers) == 1:
		p.Reason = fmt.Sprintf("only member %d can supply the log that reader %s needs; "+
			"if that member is replaced, removed or rebuilt, the reader may need a new snapshot", suppliers[0], r.Name)
	default:
		p.Reason = fmt.Sprintf("only members %v have the log that reader %s needs, and they are down or run a release that cannot supply it to other members",
			holders, r.Name)
		p.Hint = "start or upgrade one of these members, or let the reader catch up at its read-only port"
	}
	return p, true
}
