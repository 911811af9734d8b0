package operations

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/noderestart"
	"github.com/phxsql/phxsql/internal/cluster/members/planned"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls, which are sent to the leader.
var (
	callStart  = peers.Declare[api.OperationRequest, api.PlannedOperation]("operation_start")
	callCancel = peers.Declare[api.CancelRequest, api.PlannedOperation]("operation_cancel")
)

const (
	// leadershipPoll is how soon a node notices that it has gained or lost leadership while an operation runs.
	leadershipPoll = 50 * time.Millisecond
	// holdPoll is how often a node without running operations looks for abandoned holds.
	holdPoll = 2 * time.Second
)

// Options connects a Runner to the other components.
type Options struct {
	Self      paxos.NodeID
	Group     peers.Group
	Peers     *peers.Peers
	Settings  journal.WatchFunc
	Change    journal.ChangeFunc
	Planned   *planned.Coordinator
	Restarter *noderestart.Restarter
	// Status returns this node's view of the cluster.
	Status func() api.Status
	// Engines returns the MySQL releases of the members; see noderestart.Restarter.Engines.
	Engines func(context.Context) ([]api.MemberEngine, error)
	// Pin keeps the master role on a member that an operator has chosen.
	Pin func(ctx context.Context, master paxos.NodeID) error
	// Harmed returns the sessions that all members have interrupted; see sessions.Clients.Harmed.
	Harmed func(ctx context.Context, since time.Time) (all []api.HarmedSession, incomplete []string)
	Logger *slog.Logger
}

// Runner records operations, and drives them while this node is the leader. It is safe for concurrent use.
type Runner struct {
	o       Options
	decoded atomic.Pointer[decoded]
}

// decoded holds the records of one version of the settings.
type decoded struct {
	from *journal.Settings
	all  records
}

// NewRunner returns the Runner of a node, and registers its peer calls.
func NewRunner(o Options) *Runner {
	r := &Runner{o: o}
	callStart.Handle(o.Peers, r.onStart)
	callCancel.Handle(o.Peers, r.onCancel)
	return r
}

func (r *Runner) records() records {
	s, _ := r.o.Settings()
	return r.recordsOf(s)
}

func (r *Runner) recordsOf(s *journal.Settings) records {
	d := r.decoded.Load()
	if d == nil || d.from != s {
		d = &decoded{s, readRecords(s)}
		r.decoded.Store(d)
	}
	return d.all
}

// Start records an operation. It can be called on any member.
func (r *Runner) Start(ctx context.Context, req api.OperationRequest) (op api.PlannedOperation, err error) {
	if req.Kind == api.OperationSwitchover {
		err = callStart.CallMaster(ctx, r.o.Peers, 0, req, &op)
	} else {
		err = callStart.CallLeader(ctx, r.o.Peers, req, &op)
	}
	return op, err
}

func (r *Runner) onStart(ctx context.Context, _ paxos.NodeID, req api.OperationRequest) (api.PlannedOperation, error) {
	if req.Kind != api.OperationSwitchover {
		r.poll(ctx, 0)
	}
	st := r.leaderStatus()
	op, err := New(req, st)
	if err != nil {
		return op, err
	}
	if req.Kind.Restarts() {
		engines, _ := r.o.Engines(ctx) // a member that does not respond is not restarted
		if err := CheckSeries(op, engines); err != nil {
			return op, err
		}
	}
	_, err = r.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		all := r.recordsOf(now)
		if err := all.admit(op); err != nil {
			return entry.Change{}, err
		}
		op.ID = all.lastID() + 1
		return all.add(op, st)
	})
	if err == nil {
		r.o.Logger.Info("operation started", telemetry.KeyName, op.ID, telemetry.KeyAction, string(op.Kind), telemetry.KeyUser, op.By)
	}
	return op, err
}

// Cancel ends a running operation. It can be called on any member.
func (r *Runner) Cancel(ctx context.Context, req api.CancelRequest) (op api.PlannedOperation, err error) {
	err = callCancel.CallLeader(ctx, r.o.Peers, req, &op)
	return op, err
}

func (r *Runner) onCancel(ctx context.Context, _ paxos.NodeID, req api.CancelRequest) (op api.PlannedOperation, err error) {
	st := r.o.Status()
	_, err = r.o.Change(ctx, func(now *journal.Settings) (c entry.Change, err error) {
		var known bool
		switch op, known = r.recordsOf(now).find(req.ID); {
		case !known:
			return c, unknownOperation(req.ID)
		case op.State == api.OperationCanceled:
			return c, nil
		case !op.Running() && op.KeepsHold:
			return c, api.Refused("operation_ended", "the operation has already ended", "'phxsql maintenance end MEMBER' brings its member back")
		case !op.Running():
			return c, api.Refused("operation_ended", "the operation has already ended", "'phxsql operation list' shows its result")
		}
		op, c.By = canceled(op, req.By, st), req.By
		return c, put(&c, op)
	})
	if err == nil { // the operator's next command may need the member
		_ = retry.Until(ctx, pollInterval, func() bool { return !isReleasing(op, r.o.Status()) })
	}
	return op, err
}

// Switchover starts a switchover, and waits for its result. The operation continues if ctx ends first.
func (r *Runner) Switchover(ctx context.Context, req api.SwitchoverRequest) (res api.SwitchoverResult, err error) {
	began := time.Now()
	op, err := r.Start(ctx, api.OperationRequest{
		Kind: api.OperationSwitchover, Member: req.To, Interruption: req.Interruption, Timeout: api.Seconds(api.Switchover.Timeout),
		By: api.AuthorOf(ctx),
	})
	if err != nil {
		return res, err
	}
	if op, err = r.await(ctx, op.ID); err != nil {
		return res, err
	}
	res = api.SwitchoverResult{Took: api.Seconds(op.Ended.Sub(op.Requested)), Harm: op.Harm()}
	if op.OmitsSessions() {
		res.Harmed, res.Incomplete = r.o.Harmed(ctx, began)
	}
	return res, op.Err()
}

// await returns an operation when it has ended. It gives up if this node is partitioned.
func (r *Runner) await(ctx context.Context, id uint64) (api.PlannedOperation, error) {
	for ctx.Err() == nil {
		_, changed := r.o.Settings()
		op, err := r.Get(ctx, api.OperationQuery{ID: id})
		if (err == nil && !op.Running()) || errors.Is(err, errPartitioned) {
			return op, err
		}
		awaitChange(ctx, changed, true, time.Second)
	}
	return api.PlannedOperation{}, ctx.Err()
}

// driver is the goroutine that drives one operation in one term of leadership.
type driver struct {
	term paxos.Ballot
	stop context.CancelFunc
}

// Run drives the running operations while this node is the leader, and releases the abandoned holds on this node. It
// returns when ctx is canceled.
func (r *Runner) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { r.releaseAbandonedHolds(ctx) })
	drivers := map[uint64]driver{}
	for ctx.Err() == nil {
		s, changed := r.o.Settings()
		running, lead := r.recordsOf(s).running(), r.o.Group.Leader()
		for id, d := range drivers {
			if _, runs := running.find(id); !runs || !lead.Ready || lead.Term != d.term {
				d.stop()
				delete(drivers, id)
			}
		}
		for _, op := range running {
			if _, driven := drivers[op.ID]; !driven && lead.Ready {
				ctx, stop := context.WithCancel(ctx)
				drivers[op.ID] = driver{lead.Term, stop}
				tasks.Go(func() { r.drive(ctx, op) })
			}
		}
		awaitChange(ctx, changed, len(running) > 0, leadershipPoll)
	}
}

// awaitChange waits until the settings change or ctx ends. If polls is set, it waits at most for the interval.
func awaitChange(ctx context.Context, changed <-chan struct{}, polls bool, interval time.Duration) {
	var tick <-chan time.Time
	if polls {
		tick = time.After(interval)
	}
	select {
	case <-changed:
	case <-tick:
	case <-ctx.Done():
	}
}

// drive continues an operation. A new leader must first read the whole log, and learn the member's present holds.
func (r *Runner) drive(ctx context.Context, op api.PlannedOperation) {
	_ = retry.Until(ctx, pollInterval, func() bool {
		_, err := r.o.Change(ctx, func(*journal.Settings) (entry.Change, error) { return entry.Change{}, nil })
		return err == nil
	})
	if op.Kind != api.OperationSwitchover {
		r.poll(ctx, 0)
	}
	Drive(ctx, leader{r, op.ID})
}

func (r *Runner) releaseAbandonedHolds(ctx context.Context) {
	for ctx.Err() == nil {
		s, changed := r.o.Settings()
		holds := r.recordsOf(s).abandoned(r.o.Restarter.Holds())
		if err := r.o.Restarter.ReleaseHolds(ctx, r.o.Self, holds); err != nil {
			r.o.Logger.Warn("hold of an ended operation not released", telemetry.KeyError, err)
		}
		awaitChange(ctx, changed, true, holdPoll) // a request that was delayed can place a hold after its operation has ended
	}
}
