package agent

import (
	"context"
	"database/sql"
	"fmt"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/cluster/verify/histograms"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// buildChecks builds the component that runs consistency checks on this member.
func (a *Agent) buildChecks(ctx context.Context) {
	a.checker = consistency.New(ctx, consistency.Options{
		Self: a.cfg.Node.ID, Server: a.db, Log: checkLog{a}, Membership: consensusAdapter{a.group}, Peers: a.peers,
		State: a.checkState, Settings: func() config.Audit { return a.settings.Now().Audit },
		Record: a.events.Record, Logger: a.log,
		Findings: a.db.Data.DifferencesFile(), Overwritten: filepath.Join(a.cfg.Node.DataDir, "repaired"), Keys: a.keyStore,
		Enforce: func(ctx context.Context) error { return a.loop.Enforce(ctx) }, Rebuild: func(reason string) { a.loop.RowsDiffer(reason) },
		Checkpoint: filepath.Join(a.cfg.Node.DataDir, "audit.json"), CommitTime: func() time.Duration { return a.intake.CommitTime() },
	})
	a.histograms = histograms.New(histograms.Options{
		Peers: a.peers, Server: a.db.Server, Journal: a.journal.Journal, Serves: a.serves, Follows: a.isFollower,
		CatchUp: a.catchUp, Logger: a.component("audit"),
	})
	a.journal.Statements.OnChange(func(s journal.Statement) {
		a.checker.ObserveChange(s)
		a.inputs.ObserveChange(s)
	})
	a.accountChanges = newAccountChanges(a)
	a.journal.OnStatement(func(s journal.Statement) {
		a.accountChanges.observe(s)
		a.checker.Observe(s)
		a.inputs.Observe(s)
		a.lockouts.Observe(s)
		a.histograms.Observe(s)
		a.frontend.passwords.Observe(s)
	})
}

// serves reports whether this node is the master and is serving clients.
func (a *Agent) serves() bool { return isMaster(a.loop.Last()) }

// isMaster reports whether a snapshot, which may be nil, is that of a serving master.
func isMaster(s *control.Snapshot) bool { return s != nil && s.State() == api.StateMaster }

// checkState reports whether this node's rows can be compared now.
func (a *Agent) checkState() consistency.State {
	s := a.loop.Last()
	if s == nil {
		return consistency.State{Unable: "its server is not running"}
	}
	_, reads := importEpoch(s)
	st := consistency.State{Master: s.State() == api.StateMaster, Unverified: s.Unverified}
	st.IsReference = st.Master || (reads && !st.Unverified && s.View.Rebuild.Differs == "")
	switch {
	case s.View.Engine.State != decide.EngineRunning:
		st.Unable = "its server is not running"
	case !s.Intact() || s.View.Engine.Errant != "":
		st.Unable = "its data is being replaced"
	case !s.View.Lead.Self && s.View.Engine.Replica != decide.ReplicaRunning:
		st.Unable = "it is not replicating"
	case s.Lag > peers.NearLag:
		st.Unable = fmt.Sprintf("its replication lag exceeds %v", peers.NearLag)
	}
	return st
}

// Executed implements consistency.Server.
func (d *localServer) Executed(ctx context.Context) (*gtid.Set, error) { return d.executed(ctx) }

// Repair implements consistency.Server. It prevents the server from switching between master and
// replica during the repair.
func (d *localServer) Repair(ctx context.Context, f func(*sql.Conn, func([]string) error) error) error {
	d.role.Lock()
	defer d.role.Unlock()
	return d.Server.Repairs.Rows(ctx, func(conn *sql.Conn, p applier.SaveCleanup) error { return f(conn, p) })
}

// checkLog implements consistency.Log with the journal and flow control.
type checkLog struct{ a *Agent }

// Hold implements consistency.Log.
func (l checkLog) Hold(ctx context.Context) (*gtid.Set, func(), error) {
	executed := new(gtid.Set)
	err := l.a.intake.PauseAndDrain(ctx, func(ctx context.Context) (bool, error) {
		if err := l.a.journal.WaitThrough(ctx, l.a.group.Chosen()); err != nil {
			return false, err
		}
		executed = l.a.journal.Executed()
		have, err := l.a.db.Executed(ctx)
		return err == nil && have.ContainsSet(executed), err
	})
	if err != nil {
		return nil, nil, err
	}
	return executed, l.a.intake.Resume, nil
}

// Place implements consistency.Log.
func (l checkLog) Place(ctx context.Context, round []byte) error {
	return l.a.events.AppendNotice(ctx, entry.Audit, round)
}

// awaitVerified implements planned.Options.AwaitVerified. It includes the tables whose comparison
// the guards have deferred.
func (a *Agent) awaitVerified(ctx context.Context, candidates []paxos.NodeID, deadline time.Time) ([]paxos.NodeID, error) {
	a.inputs.EndPauses()
	return a.checker.AwaitVerified(ctx, candidates, deadline)
}
