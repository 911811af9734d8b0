package controlsim

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/listener"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// ports models a node's client ports and their sessions.
type ports struct{ *node }

func (p ports) Open(paxos.Ballot) {
	p.w.do(func() {
		p.w.checkOpen(p.node)
		p.gate, p.drainBegan = decide.GateOpen, time.Time{}
	})
}

func (p ports) Close(reason string) {
	p.w.do(func() {
		p.w.note("node %d closes its gate: %s", p.id, reason)
		p.gate, p.operation = decide.GateClosed, time.Time{}
	})
}

func (p ports) Drain(done func()) {
	takes := p.w.delay(200*time.Millisecond, p.id, 0)
	p.w.do(func() {
		p.w.checkDrain(p.node)
		p.gate = decide.GateDraining
		p.drainBegan, p.drainEnd = time.Now(), time.Now().Add(takes)
		p.drains++
	})
	time.AfterFunc(takes, done)
}

func (p ports) Set(mode listener.Mode) error {
	p.w.do(func() { p.mode = mode })
	return nil
}

func (p ports) dismiss(ctx context.Context, _ proxy.Dismissal) int {
	_ = retry.Sleep(ctx, p.w.delay(500*time.Millisecond, p.id, 0))
	return 0
}

func (p ports) Pause(reason string)    { p.Close(reason) }
func (p ports) Drained() bool          { return read(p.w, func() bool { return !holds(p.drainEnd) }) }
func (ports) DrainProgress() time.Time { return time.Time{} }
func (ports) OpenReads()               {}
func (ports) CloseReads(string)        {}
func (ports) RouteTo(decide.Route)     {}
func (ports) Settle(context.Context)   {}

func (p ports) LongOperations(context.Context) ([]api.LongOperation, error) {
	if read(p.w, func() bool { return holds(p.operation) }) {
		return []api.LongOperation{{ID: 1}}, nil
	}
	return nil, nil
}

func (p ports) Postpone(_ context.Context, req proxy.Postponement) {
	p.w.do(func() { p.postponed = time.Now().Add(req.For) })
}

func (ports) Foresee(context.Context, proxy.Forecast) api.Harm                  { return api.Harm{} }
func (ports) AnyHarmed(context.Context, time.Time) bool                         { return false }
func (ports) Harmed(context.Context, time.Time) ([]api.HarmedSession, []string) { return nil, nil }
func (ports) AwaitDepartures(context.Context)                                   {}
func (ports) NoteInterrupted(context.Context, bool)                             {}
