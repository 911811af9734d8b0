package operations

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/planned"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// actionTimeout limits one action, which can be a switchover.
const actionTimeout = 2 * time.Minute

// leader is the Executor of a recorded operation.
type leader struct {
	*Runner
	id uint64
}

func (l leader) Observe(context.Context) (api.PlannedOperation, View) {
	all, st := l.records(), l.leaderStatus()
	op, _ := all.find(l.id)
	return op, View{Status: st, Active: all.active(st)}
}

// leaderStatus returns the status in which only this node can be the master. Just after an election, the last
// announcement of the former master can still claim the role.
func (r *Runner) leaderStatus() api.Status {
	st := r.o.Status()
	for i, m := range st.Members {
		st.Members[i].Master = m.Master && m.ID == r.o.Self
	}
	return st
}

// poll updates the status of one running member, or of all if id is 0.
func (r *Runner) poll(ctx context.Context, id paxos.NodeID) {
	r.o.Peers.Poll(ctx, slices.DeleteFunc(slices.Clone(r.o.Group.Leader().Members.List), func(m paxos.Member) bool {
		return m.ID == r.o.Self || (id != 0 && m.ID != id) || !r.o.Peers.Reaches(m.ID)
	}))
}

func (l leader) Perform(ctx context.Context, op api.PlannedOperation, a Action) error {
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	if a == HandOver {
		return l.handOver(ctx, op)
	}
	ctx, cancel = context.WithTimeout(ctx, max(time.Duration(op.Timeout), peers.AskLimit))
	defer cancel()
	err := l.request(ctx, op, a)
	if err == nil && (a == PlaceHold || a == ReleaseHolds) {
		l.poll(ctx, op.Progress.Member)
	}
	if named, ok := errors.AsType[*api.Error](err); err == nil || (ok && named.Status != http.StatusServiceUnavailable && named.Name != "other_restart") {
		return err
	}
	return Transient{err}
}

func (l leader) request(ctx context.Context, op api.PlannedOperation, a Action) (err error) {
	member := op.Progress.Member
	switch a {
	case PinMaster:
		err = l.o.Pin(ctx, op.Target)
	case PlaceHold:
		err = l.o.Restarter.PlaceHold(ctx, member, HoldOf(op), op.DrainWait, op.Interruption)
	case ConfirmHold:
		err = l.o.Restarter.ConfirmHold(ctx, member, HoldOf(op))
	case ReleaseHolds:
		err = l.o.Restarter.ReleaseHolds(ctx, member, op.Progress.Releases)
	case CheckRestart:
		err = l.o.Restarter.CheckRestart(ctx, member)
	case RestartNode, RestartEngine:
		_, err = l.o.Restarter.RestartMember(ctx, api.RestartRequest{Member: fmt.Sprint(member), DrainWait: op.DrainWait, EngineOnly: a == RestartEngine})
	case HandOver: // see handOver
	}
	return err
}

// handOver asks only this node, so that the request cannot reach a successor and move the role again.
func (l leader) handOver(ctx context.Context, op api.PlannedOperation) error {
	err := l.o.Planned.Move(ctx, NewMaster(op), op.Interruption)
	if err != nil && (api.ToError(err).Name == "busy" || planned.Yielded(err)) {
		return Transient{err}
	}
	return err
}

func (l leader) Harm(ctx context.Context, period time.Duration) (harm api.Harm) {
	harm.Harmed, harm.Incomplete = l.o.Harmed(ctx, time.Now().Add(-period))
	return harm
}

// Store replaces the record unless it has changed since it was read, for example by a cancellation.
func (l leader) Store(ctx context.Context, op api.PlannedOperation) error {
	_, err := l.o.Change(context.WithoutCancel(ctx), func(now *journal.Settings) (entry.Change, error) {
		c := entry.Change{By: op.By}
		if stored, _ := l.recordsOf(now).find(op.ID); stored.Progress.Revision != op.Progress.Revision {
			return c, errors.New("the operation has changed")
		}
		return c, put(&c, op)
	})
	if err != nil || op.Running() {
		return err
	}
	l.o.Logger.Info("operation ended", telemetry.KeyName, op.ID, telemetry.KeyState, string(op.State), telemetry.KeyError, op.Err())
	if op.Failure != nil && op.Progress.Step == stepHandOver && planned.Passes(op.Err()) && len(l.records().running()) == 0 {
		l.o.Planned.CancelSwitchover(context.WithoutCancel(ctx)) // the postponed work of clients continues at once
	}
	return nil
}
