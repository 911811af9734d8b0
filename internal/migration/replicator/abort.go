package replicator

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// releaseTimeout is how long an abort keeps trying to make the source writable again while the
// source is unreachable.
const releaseTimeout = 15 * time.Second

// AbortFollow ends the import, and returns once a master is serving. If the source might still be
// read-only after an interrupted cut-over, the returned status reports this as a problem.
func (f *Replicator) AbortFollow(ctx context.Context, req api.FollowAbort) (api.FollowStatus, error) {
	if !req.Force && !f.o.Peers.AtLeast(release.V5) {
		return api.FollowStatus{}, api.Refused("old_release", "not all members have been upgraded, so the copy may accept writes after the abort",
			"complete the upgrade; or point all applications back at the source, and use --accept connected_clients")
	}
	if err := callLeader(ctx, f.node, callAbort, req); err != nil {
		return api.FollowStatus{}, err
	}
	last, _, err := f.awaitState(ctx, func(State) bool { return false })
	if err != nil {
		return api.FollowStatus{}, err
	}
	res := api.FollowStatus{Problem: last.abortProblem()}
	if err := f.awaitMaster(ctx); err != nil {
		return res, err
	}
	f.mirror.awaitEvents(ctx)
	f.reporter.awaitFinal(ctx)
	return res, nil
}

// onAbort handles a request to abort the import, by recording the request in the log. It also
// cancels a cut-over that is not yet complete.
func (f *Replicator) onAbort(ctx context.Context, _ paxos.NodeID, req api.FollowAbort) (paxos.Instance, error) {
	return f.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		st, ok := ReadState(now)
		if !ok {
			return entry.Change{}, errNotReplicating
		}
		st.beginAbort(time.Now().UTC())
		return stateKey.Change(req.By, st)
	})
}

// abort ends an import that the operator has aborted. It runs on the leader, and first waits until
// the leader's server has applied the whole replicated log. Until then, a transaction of the source
// could still fail to apply. The leader would have to void it (make all members skip it), which is
// possible only while the import is active. It then closes the copy. If the servers reject that, the
// whole cluster becomes read-only instead.
func (f *Replicator) abort(ctx context.Context, st State) error {
	if st.Release {
		if err := f.cutover.release(ctx, st); err == nil || time.Since(st.Since) < releaseTimeout {
			return err
		}
	}
	if err := f.applier.writer.interrupt(func() error { return nil }); err != nil {
		return err
	}
	if f.applyNow(ctx, readyTimeout, f.voidedAt()) != nil {
		return nil //nolint:nilerr // the next call of leaderStep tries again
	}
	var unclosed error
	if s, _ := f.o.Journal.Settings(); !settings.IsSuperseded(s) { // a former primary stays read-only, and must get no transactions of its own
		unclosed = f.closeCopy(ctx)
	}
	if unclosed != nil && !cannotClose(unclosed) {
		return unclosed
	}
	have, err := f.o.Server.Executed(ctx)
	if err != nil {
		return err
	}
	_, err = f.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if !have.ContainsSet(f.o.Journal.Executed()) {
			return entry.Change{}, errNotApplied
		}
		c := endImport(systemAuthor, now)
		err := errors.Join(holdEvents(now, &c), addFinalReport(&c, st, binlogserver.StandbyLeaves))
		if unclosed != nil && !settings.ReadOnlyKey.IsSet(now) {
			f.o.Logger.Error("the copy cannot be closed, so the cluster becomes read-only", telemetry.KeyError, unclosed,
				telemetry.KeyHint, "point all applications back at the source, and run 'phxsql read-only off'")
			err = errors.Join(err, settings.ReadOnlyKey.Set(&c, true))
		}
		return c, err
	})
	if errors.Is(err, errNotApplied) {
		return nil // the next call of leaderStep tries again
	}
	if err == nil {
		f.o.Logger.Info("import aborted", telemetry.KeyAddr, st.Addr())
	}
	return err
}
