package agent

import (
	"path/filepath"

	"github.com/phxsql/phxsql/internal/cluster/insight/activity"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

func newActivity(a *Agent) *activity.Recorder {
	o := activity.Options{
		Self: a.cfg.Node.ID, Peers: a.peers, Proxy: a.proxy, Sessions: a.sessions.Local,
		Status: a.Status, IsMaster: a.gateOpen, CommitTime: a.intake.CommitTime, Record: a.events.Record,
	}
	o.Keys = a.keyStore
	o.EpochAfter = func(i paxos.Instance) (paxos.Instance, uint64, error) {
		return journal.EpochAfter(a.journal.Journal, i)
	}
	o.Dir, o.Logger = filepath.Join(a.cfg.Node.DataDir, "activity"), a.component("activity")
	if !a.witness() {
		o.Server = a.db.Diagnostics
	}
	return activity.New(o)
}
