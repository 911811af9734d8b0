package agent

import (
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/clients/claims"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/health"
	"github.com/phxsql/phxsql/internal/cluster/insight/eventlog"
	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/replication/discarded"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// buildEvents builds the event log, and the component that saves a copy of rolled-back
// transactions. It must run before the control loop is built, because the loop reports to both.
func (a *Agent) buildEvents() error {
	var err error
	var alive time.Time
	if fi, err := os.Stat(filepath.Join(filepath.Dir(a.cfg.SocketPath()), health.FileName)); err == nil {
		alive = fi.ModTime().UTC()
	}
	a.events, err = eventlog.Open(eventlog.Options{
		Alive: alive,
		Self:  a.cfg.Node.ID, Boot: a.boot, Dir: a.cfg.Node.DataDir, Keys: a.keyStore, Group: a.group, Journal: a.journal, Peers: a.peers,
		Diverged: func(reason string) { go a.loop.RowsDiffer(reason) }, Logger: a.log,
	})
	if err != nil {
		return err
	}
	folder := &discarded.Folder{
		Dir: filepath.Join(filepath.Dir(a.cfg.SocketPath()), "discarded"), Keys: a.keyStore,
		Keyring: func() keyring.Keys { return a.db.Encryption.Keys() },
	}
	a.salvage = eventlog.NewSalvage(a.events, folder, a.tail.Acked)
	a.claims = &claims.Cluster{Peers: a.peers, Journal: a.journal.Journal, Append: a.events.AppendNotice}
	a.journal.Listen(func(at paxos.Instance, kind entry.Kind, text []byte) {
		a.events.Notice(at, kind, text)
		a.claims.Notice(at, kind, text)
	})
	a.incidents = newExaminer(a)
	return nil
}

// reporter returns the callbacks through which the control loop reports events.
func (a *Agent) reporter() control.Reporter {
	return control.Reporter{
		Record: a.incidents.Record, Loss: a.peers.Loss, Lease: func() time.Duration { return a.settings.Now().Consensus.Lease.D() },
		Recovery: func() time.Duration { return a.proxy.RecoveryTook() },
		Commit:   a.journal.AwaitTransaction, SetMaster: a.events.SetMaster, ResolveInDoubt: a.salvage.Check,
	}
}
