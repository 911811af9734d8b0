package agent

import (
	"context"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// localData exposes the state of this node's data to package rebuild.
type localData struct{ *Agent }

// State returns the state of the local data.
func (d localData) State() (rebuild.State, bool) {
	s := d.loop.Last()
	if s == nil {
		return rebuild.State{}, false
	}
	v := &s.View
	return rebuild.State{
		State: s.State(), AwaitsEpoch: awaitsEpoch(v), Behind: v.Engine.Behind, Intact: s.Intact(),
		Witness: v.Role == paxos.Witness || v.Wants == paxos.Witness, Runs: v.Engine.State == decide.EngineRunning, Executed: s.Seen.Executed,
		Data: s.Data, Unverified: s.Unverified, CaughtUp: s.CaughtUp, FromLog: s.FromLog,
	}, true
}

// awaitsEpoch reports whether this node is a leader with eligible data whose epoch is not chosen
// yet; see rebuild.State.AwaitsEpoch. It deliberately ignores Lead.Ready: a leader that is already
// ready also waits for a new epoch after its mysqld has restarted.
func awaitsEpoch(v *decide.View) bool {
	return v.Lead.Self && v.Epoch.State != decide.EpochChosen && v.Ineligible() == "" &&
		!v.Engine.Dirty && v.Engine.Replica == decide.ReplicaRunning
}

func (d localData) Altering(ctx context.Context) bool { return d.db.alters.Unsettled(ctx) }

// Harmless returns the GTIDs of the server's errant transactions that changed no data, such as
// FLUSH STATUS. If the latest errant transactions cannot be examined, Harmless returns the GTIDs
// that it already knows. It does not fail, because an error would make a member discard a clone
// that it has just received from this server.
func (d localData) Harmless(ctx context.Context) *gtid.Set {
	executed, err := d.db.ExecutedSet(ctx)
	if err == nil {
		err = d.db.errant.Without(ctx, executed)
	}
	if err != nil {
		d.log.Warn("errant transactions not examined", telemetry.KeyError, err)
	}
	return d.db.errant.Missing()
}

func (d localData) Inherit(harmless *gtid.Set) { d.db.errant.Inherit(harmless) }

// Replaced is called after the node's data has been replaced. It discards cached state that
// describes the previous data.
func (d localData) Replaced() {
	d.db.uuid.Store(nil)
	d.retention.Forget()
	d.checker.Eligibility.Replaced()
}

func (d localData) Lacks(oldest paxos.Instance) { d.loop.Lacks(oldest) }

func (d localData) PreferCopy(data int, reason string) {
	d.loop.PreferCopy(data, reason)
}

func (d localData) Verified(data int, how string) { d.loop.Verified(data, how) }

func (d localData) Unverifiable(reason string) { d.loop.Unverifiable(reason) }

func (d localData) Refuse(data int, where string, master paxos.NodeID) {
	d.loop.Refuse(data, where, master)
}

// roleGuard prevents the local server from switching between master and replica while its accounts
// are modified.
type roleGuard struct{ *Agent }

func (k roleGuard) Keep() (release func(), ok bool) {
	s := k.loop.Last()
	if s == nil || s.View.Stopping || !s.Intact() || !k.db.role.TryLock() {
		return nil, false
	}
	if k.db.fenced.Load() { // refuse in read-only mode: changing an account would clear the master's super_read_only, and so let clients write
		k.db.role.Unlock()
		return nil, false
	}
	return k.db.role.Unlock, true
}

func (k roleGuard) RenewSource(ctx context.Context, password string) error {
	return k.db.renewSource(ctx, password)
}
