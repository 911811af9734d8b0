package controlsim

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// serverState is the state of a mysqld. The zero value is one that does not run.
type serverState struct {
	exited                         func(error)
	replicates, attached, writable bool
}

// server models mysqld and its semi-sync replica. Each action takes some time.
type server struct{ *node }

func (s server) act(ctx context.Context, effect func()) error {
	err := retry.Sleep(ctx, s.w.delay(20*time.Millisecond, s.id, 0))
	if err == nil {
		s.w.do(effect)
	}
	return err
}

func (s server) set(ctx context.Context, field *bool, value bool) error {
	return s.act(ctx, func() { *field = value && s.mysqld.exited != nil })
}

func (s server) Start(ctx context.Context, exited func(error)) error {
	_ = retry.Sleep(ctx, s.w.delay(500*time.Millisecond, s.id, 0))
	return s.act(ctx, func() {
		s.mysqld = serverState{exited: exited}
		s.uuid[0]++
	})
}

func (s server) exit() {
	var was serverState
	s.w.do(func() { was, s.mysqld = s.mysqld, serverState{} })
	if was.exited != nil {
		was.exited(errors.New("signal: killed"))
	}
}

func (s server) Stop(ctx context.Context) error {
	defer s.exit()
	return s.act(ctx, func() {})
}

func (s server) Observe(context.Context) (control.Observation, error) {
	state := read(s.w, func() serverState { return s.mysqld })
	o := control.Observation{Executed: new(gtid.Set), ReadOnly: !state.writable}
	if state.replicates {
		o.Replica = decide.ReplicaRunning
	}
	return o, nil
}

func (s server) ObserveReadOnly(ctx context.Context) (bool, error) {
	o, err := s.Observe(ctx)
	return o.ReadOnly, err
}

func (s server) ServerUUID() gtid.UUID { return read(s.w, func() gtid.UUID { return s.uuid }) }
func (s server) Kill(func(error))      { time.AfterFunc(time.Millisecond, s.exit) }
func (s server) StartReplica(ctx context.Context) error {
	return s.set(ctx, &s.mysqld.replicates, true)
}
func (s server) StopReplica(ctx context.Context) error {
	return s.set(ctx, &s.mysqld.replicates, false)
}
func (s server) MakeWritable(ctx context.Context) error              { return s.set(ctx, &s.mysqld.writable, true) }
func (s server) MakeReadOnly(ctx context.Context) error              { return s.set(ctx, &s.mysqld.writable, false) }
func (s server) Detach(ctx context.Context) error                    { return s.set(ctx, &s.mysqld.attached, false) }
func (s server) WaitExecuted(ctx context.Context, _ *gtid.Set) error { return s.act(ctx, func() {}) }

func (s server) Attach(ctx context.Context, _ uint64, _ func(error)) error {
	return s.set(ctx, &s.mysqld.attached, true)
}

func (server) Init(context.Context, bool) error    { return errors.ErrUnsupported }
func (server) Fence(context.Context) error         { return errors.ErrUnsupported }
func (server) Crashed() time.Duration              { return 0 }
func (server) OwnPrepared(context.Context) error   { return nil }
func (server) EnableEvents(context.Context) error  { return nil }
func (server) DisableEvents(context.Context) error { return nil }
func (server) Abandon()                            {}
func (server) Limit() time.Duration                { return time.Second }

func (s server) Problems(time.Duration) (list []decide.Problem) {
	s.w.do(func() {
		if holds(s.stalled) {
			list = append(list, decide.Problem{Name: problem.DataStalled, Reason: "the disk has stalled", Severe: true})
		}
		if holds(s.lowDisk) {
			list = append(list, decide.Problem{Name: problem.DiskLow, Deprioritized: true})
		}
	})
	return list
}
