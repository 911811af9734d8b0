package alter

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/relay/source"
)

const (
	// slowPoll is the normal interval at which a follower checks on its ALTER TABLE. The shorter
	// fastPoll is used when the agent must react quickly, because the statement or ordinary
	// replication is waiting for the agent.
	slowPoll = 100 * time.Millisecond
	fastPoll = 10 * time.Millisecond
)

// errUnreleased means that the statement committed on this follower without the agent's permission.
// The member must then be rebuilt; see invariant 4 of the package comment.
var errUnreleased = errors.New("the statement has committed without being released")

// attempt is one execution, on a follower, of an ALTER TABLE statement that the master has
// announced.
type attempt struct {
	f      *Follower
	notice notice
	plan   plan
	start  *gtid.Set // the transactions that precede the notice in the log
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   chan struct{} // closed when the statement has committed or cannot commit any more

	// Guarded by f.mu.
	lastNotice time.Time // when the last notice arrived
	barrier    *gtid.Set // the transactions that the server must execute before the statement may commit
	chosen     gtid.GTID // GTID under which the master committed the statement; zero until that transaction is in the log
}

func newAttempt(f *Follower, n notice, p plan, start *gtid.Set) *attempt {
	a := &attempt{f: f, notice: n, plan: p, start: start, done: make(chan struct{}), lastNotice: time.Now(), barrier: &gtid.Set{}}
	a.ctx, a.cancel = context.WithCancelCause(f.ctx)
	return a
}

// choose records that the master has committed the ALTER TABLE under GTID g. The set before holds
// the transactions that precede g in the log. The follower must apply those transactions before it
// commits its own ALTER TABLE, unless the order cannot affect the result. The caller holds f.mu.
func (a *attempt) choose(g gtid.GTID, before *gtid.Set) {
	a.chosen = g
	if !a.plan.commutes {
		a.barrier.Union(before)
	}
}

// observe returns what the log says about the ALTER TABLE, as a partly filled view. Only the fields
// commutes, chosen, inOrder and silent are set. The second result is the GTID under which the
// master committed the statement, or zero if that commit is not in the log yet.
func (a *attempt) observe(executed *gtid.Set) (view, gtid.GTID) {
	a.f.mu.Lock()
	defer a.f.mu.Unlock()
	return view{
		commutes: a.plan.commutes, chosen: a.chosen != (gtid.GTID{}), inOrder: executed.ContainsSet(a.barrier), silent: time.Since(a.lastNotice),
	}, a.chosen
}

// run executes the statement on the follower. It returns nil if the statement has committed.
func (a *attempt) run() error {
	var servers sync.WaitGroup
	defer servers.Wait()
	serving, stop := context.WithCancel(context.WithoutCancel(a.ctx))
	defer stop()

	marker, err := a.prepare()
	if err != nil {
		return a.cause(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	o := a.f.o.Source
	o.Password = rand.Text()
	events := a.notice.Statement.Transaction(marker, o.ServerID)
	servers.Go(func() { _ = source.ServeTransaction(serving, ln, events, o) }) // the error can be ignored: if serving fails, the statement never starts
	held, err := a.hold(applier.Source{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, User: o.User, Password: o.Password})
	if err != nil {
		return a.cause(err)
	}
	defer held.Close()
	a.f.o.Logger.Info("ALTER TABLE started with the master", telemetry.KeyName, a.notice.name())
	return a.cause(a.supervise(held, marker))
}

// cause replaces the error of an interrupted operation by the reason for the interruption.
func (a *attempt) cause(err error) error {
	if err != nil && a.ctx.Err() != nil {
		return context.Cause(a.ctx)
	}
	return err
}

// prepare waits until the server has executed every transaction that precedes the master's
// announcement of the ALTER TABLE in the log. It then returns a new marker: the local GTID under
// which the statement will commit. After a crash, the server may already have committed the
// statement. To avoid running it twice, prepare then allocates no marker, and waits until the
// attempt is abandoned.
func (a *attempt) prepare() (gtid.GTID, error) {
	for interval := fastPoll; ; interval = min(2*interval, slowPoll) {
		executed, err := a.f.o.Executed(a.ctx)
		if err != nil {
			return gtid.GTID{}, fmt.Errorf("%w: %w", errCanceled, err)
		}
		if executed.ContainsSet(a.start) && !a.f.markers.ahead(executed) {
			executed.Union(a.f.o.Logged())
			return a.f.markers.allocate(a.f.o.ServerUUID(), executed)
		}
		if err := a.pause(interval); err != nil {
			return gtid.GTID{}, err
		}
	}
}

// hold starts the ALTER TABLE on the local server, retrying while the server is busy. The statement
// does its work, but cannot commit until the caller releases the returned HeldAlter.
func (a *attempt) hold(src applier.Source) (*applier.HeldAlter, error) {
	for interval := time.Duration(0); ; interval = slowPoll {
		if err := a.pause(interval); err != nil {
			return nil, err
		}
		held, err := a.f.o.Server.Alters.Hold(a.ctx, a.notice.Schema, a.notice.Table, src)
		if errors.Is(err, applier.ErrNotReplicating) { // give up, because this node may have been promoted; notices still arrive briefly after a promotion
			return nil, errCanceled
		}
		if !errors.Is(err, sqladmin.ErrBusy) {
			return held, err
		}
	}
}

// pause sleeps for d before the follower tries again to start the ALTER TABLE. It returns an error
// if the statement should no longer be started: the master has already committed it, or has stopped
// announcing it.
func (a *attempt) pause(d time.Duration) error {
	if err := retry.Sleep(a.ctx, d); err != nil {
		return err
	}
	switch v, _ := a.observe(&gtid.Set{}); {
	case v.chosen:
		return errTooLate
	case v.silent > silenceLimit:
		return errSilence
	}
	return nil
}

// supervise monitors the running statement. It returns nil once the statement has committed, or an
// error that says why the statement must be rolled back.
func (a *attempt) supervise(held *applier.HeldAlter, marker gtid.GTID) error {
	var waiting, blocked stopwatch
	began := time.Now()
	preparing := a.plan.passPreparation
	released := false
	for {
		state, failure := held.State(a.ctx)
		executed, err := a.f.o.Executed(a.ctx)
		switch {
		case err != nil:
			return fmt.Errorf("%w: %w", errCanceled, err)
		case executed.Contains(marker) && released:
			return nil
		case executed.Contains(marker):
			return errUnreleased
		case failure != nil:
			return failure
		}
		now := time.Now()
		v, statement := a.observe(executed)
		v.preparing = preparing
		v.released = released
		v.running = now.Sub(began)
		v.waiting, v.blocked = waiting.update(state.Waiting, now), blocked.update(state.ApplierBlocked, now)
		step, err := next(v)
		switch {
		case err != nil:
		case step == passPreparation:
			preparing, err = false, held.PassPreparation(a.ctx)
		case step == release:
			if err = a.f.markers.record(statement, marker); err == nil {
				held.Release()
				released = true
			}
		}
		if err != nil {
			return err
		}
		interval := slowPoll
		if (preparing && v.running < time.Second) || (v.chosen && v.waiting > 0 && v.waiting < time.Second) {
			interval = fastPoll
		}
		if err := retry.Sleep(a.ctx, interval); err != nil {
			return err
		}
	}
}

func (a *attempt) report(err error) {
	log := a.f.o.Logger.With(telemetry.KeyName, a.notice.name())
	switch {
	case err == nil:
		log.Info("ALTER TABLE committed with the master")
	case errors.Is(err, errUnreleased):
		log.Error("ALTER TABLE committed too early; this member must be rebuilt", telemetry.KeyError, err)
	case errors.Is(err, errEnded), errors.Is(err, errNewMaster), errors.Is(err, errTooLate), errors.Is(err, errCanceled), errors.Is(err, context.Canceled):
		log.Info("concurrent ALTER TABLE abandoned", telemetry.KeyReason, err)
	default:
		log.Warn("ALTER TABLE will cause replication lag", telemetry.KeyReason, err)
	}
}
