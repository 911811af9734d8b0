package proxy

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// A new master begins with a recovery phase. It admits only the sessions that claim the named locks and the
// transactions that they had on the previous master, so that no rival gets in between. This file has the master's
// part, and claim.go that of the client's node. See docs/internals/replay.md.

// Recovery connects the recovery phase with the other members and the log. An epoch is identified by the log
// position at which it begins.
type Recovery interface {
	state.Changes
	// RedefinedAfter reports whether DDL after a log position may have changed an object with one of the names.
	RedefinedAfter(names []statement.Name, position uint64) bool
	// Received returns the newest log position that this node has received from the leader. It must be cheap.
	Received() uint64
	// ClockOffset returns how far the clock of the member at an address is ahead of this node's. It must not block.
	ClockOffset(addr string) time.Duration
	// LockWaiters returns the local server's connections that wait for a row lock. It reads INNODB_TRX,
	// which the server refreshes only if it has not been read for 100 ms.
	LockWaiters(ctx context.Context) ([]uint64, error)
	// Revoke records in the log that the given connections of the local server can make no claim.
	Revoke(ctx context.Context, connections []uint32) error
	// Successor returns the epoch after the one that contains a log position, or 0 if this node has
	// not read its beginning. It fails if the claims of that epoch's connection may have been
	// revoked.
	Successor(ctx context.Context, position uint64, connection uint32) (epoch uint64, err error)
	// IsPlanned reports whether this node has become the master of an epoch through a switchover.
	IsPlanned(epoch uint64) bool
	// AwaitMembers returns when Proxy.AwaitClaims has returned on the other members that respond, or ctx has ended.
	AwaitMembers(ctx context.Context, epoch uint64, planned bool)
}

// recoveryStep is how often the progress of a phase is checked.
const recoveryStep = 50 * time.Millisecond

// phaseLimits returns how long a phase waits for claims that make no progress, and how long it
// lasts at most. It ends earlier as soon as all members have made their claims. After a crash, the
// other clients have already waited, and members may be lost. A planned change must carry all
// sessions, however slow the machines are.
func (p *Proxy) phaseLimits(planned bool) (stallTimeout, longest time.Duration) {
	unit := p.opt.RecoveryTime
	if planned {
		return 10 * unit, 600 * unit
	}
	return unit, 3 * unit
}

// recoveryPhase is the phase of one epoch.
type recoveryPhase struct {
	epoch   uint64
	planned bool
	over    chan struct{}

	mu        sync.Mutex
	claimants map[*session]time.Time // the last step of each claim that is under way; nil after the phase
	progress  time.Time
}

// BeginEpoch must be called before this node admits clients as the master. Further calls for the same epoch do nothing.
func (p *Proxy) BeginEpoch(epoch uint64) {
	if p.opt.Recovery == nil || p.epoch.Swap(epoch) == epoch {
		return
	}
	phase := &recoveryPhase{
		epoch: epoch, planned: p.opt.Recovery.IsPlanned(epoch), over: make(chan struct{}), claimants: map[*session]time.Time{}, progress: time.Now(),
	}
	p.recoveryTook.Store(0)
	p.phase.Store(phase)
	go p.runPhase(phase)
}

// RecoveryTook returns how long the latest recovery phase has held the clients, or 0 if it has not ended.
func (p *Proxy) RecoveryTook() time.Duration { return time.Duration(p.recoveryTook.Load()) }

// Recovering reports whether this node is in a recovery phase.
func (p *Proxy) Recovering() bool { return p.phase.Load() != nil }

// masterRecovers reports whether this node or another master is in a recovery phase.
func (p *Proxy) masterRecovers() bool {
	return p.Recovering() || (p.opt.PeerRecovers != nil && p.opt.PeerRecovers())
}

func (p *Proxy) runPhase(phase *recoveryPhase) {
	began := time.Now()
	stallTimeout, longest := p.phaseLimits(phase.planned)
	ctx, cancel := context.WithTimeout(context.Background(), longest)
	defer cancel()
	go func() {
		defer cancel()
		var members sync.WaitGroup
		members.Go(func() { p.opt.Recovery.AwaitMembers(ctx, phase.epoch, phase.planned) })
		p.AwaitClaims(ctx, phase.epoch)
		members.Wait()
	}()
	go p.interruptBlockedClaims(ctx, phase)
	for wait := stallTimeout; await(nil, ctx.Done(), wait) && !phase.stalls(stallTimeout); {
		wait = recoveryStep
	}
	phase.mu.Lock()
	late := phase.claimants
	phase.claimants = nil
	phase.mu.Unlock()
	if p.opt.Counters != nil {
		p.opt.Counters.Restore(context.Background())
	}
	p.recoveryTook.Store(int64(time.Since(began)))
	p.phase.CompareAndSwap(phase, nil)
	close(phase.over)
	for s := range late { // they may be waiting for a lock, while they hold others
		s.killClaim(phase, true)
		time.AfterFunc(p.opt.RecoveryTime, func() { s.killClaim(phase, false) }) // SLEEP() in a procedure absorbs KILL QUERY
	}
	p.log.Info("recovery phase ended", "planned", phase.planned, "took", time.Since(began).String(), "late", len(late))
}

// interruptBlockedClaims ends the replayed statements that wait for a row lock. Its holder is another claimant, which
// keeps it beyond the phase unless its own replay has just failed.
func (p *Proxy) interruptBlockedClaims(ctx context.Context, phase *recoveryPhase) {
	for pause := busyInterval; await(nil, ctx.Done(), pause); {
		began := time.Now()
		since := began.Add(-recoveryStep)
		if len(phase.runningSince(since)) == 0 {
			continue
		}
		waiters, _ := p.opt.Recovery.LockWaiters(ctx)                              // after a failure, the end of the phase interrupts them
		pause = min(max(busyInterval, 10*time.Since(began)), p.opt.RecoveryTime/2) // the query reads all open transactions
		for connection, s := range phase.runningSince(since) {
			if slices.Contains(waiters, uint64(connection)) {
				s.killClaim(phase, true)
			}
		}
	}
}

// killClaim kills the running statement of the session's claim in a phase, or its connection.
func (s *session) killClaim(phase *recoveryPhase, queryOnly bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stages.claiming.Load() == phase {
		s.startKill(queryOnly)
	}
}

// runningSince returns the claimants whose current command has begun before the given time, by
// connection ID.
func (r *recoveryPhase) runningSince(t time.Time) map[uint32]*session {
	r.mu.Lock()
	claimants := maps.Clone(r.claimants)
	r.mu.Unlock()
	running := map[uint32]*session{}
	for s, last := range claimants {
		s.mu.Lock()
		if last.Before(t) && s.conversation.Pending() {
			running[s.handshake.Greeting.Connection] = s
		}
		s.mu.Unlock()
	}
	return running
}

// stalls reports whether claims are blocked. After a crash, those that have not begun count as
// slow, because their sessions must log in first.
func (r *recoveryPhase) stalls(limit time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return (r.planned || len(r.claimants) > 0) && time.Since(r.progress) >= limit
}

// note records a step of a session's claim, and reports whether the phase is still open.
func (r *recoveryPhase) note(s *session, finished bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.claimants == nil {
		return false
	}
	r.progress = time.Now()
	r.claimants[s] = r.progress
	if finished {
		delete(r.claimants, s)
	}
	return true
}

// AwaitRecovery returns when this node is not in a recovery phase, or when the channel is closed.
func (p *Proxy) AwaitRecovery(canceled <-chan struct{}) {
	if phase := p.phase.Load(); phase != nil {
		select {
		case <-phase.over:
		case <-canceled:
		}
	}
}

var errLateClaim = failure(wire.CodeUnknown, stateGeneral, "the recovery phase has ended")

// awaitRecovery is the stage that holds back the commands for the local server during a recovery phase, except
// those of a claim. It ends a late claim by refusing one command.
func (d *dispatcher) awaitRecovery() result {
	switch phase := d.s.stages.claiming.Load(); {
	case phase == nil && !d.s.inRecoveryPhase():
	case phase == nil && d.origin == fromProxy:
		d.s.awaitRecovery(d.s.done)
	case phase == nil:
		return nextOrRefuse(d.hold(lifecycle.RecoveryPhase, func(ctx context.Context) error {
			d.s.awaitRecovery(ctx.Done())
			return nil
		}))
	case !phase.note(d.s, false) && protocol.HasResponse(d.payload[0]):
		d.s.withdrawClaim()
		return end(d.respond(wire.AppendError(nil, 1, errLateClaim)))
	}
	return next()
}

func (s *session) inRecoveryPhase() bool { return s.port.proxy.Recovering() && s.port.rw }

// awaitRecovery is like Proxy.AwaitRecovery, and reports whether the session had to wait.
func (s *session) awaitRecovery(canceled <-chan struct{}) bool {
	if !s.inRecoveryPhase() {
		return false
	}
	socket.HandOff(s.socket)
	s.port.proxy.AwaitRecovery(canceled)
	return true
}

// stepClaim begins the session's claim in the phase of the given epoch, or finishes it. It returns
// the phase, or nil if that has ended.
func (s *session) stepClaim(epoch uint64, finished bool) *recoveryPhase {
	phase := s.port.proxy.phase.Load()
	switch {
	case phase == nil || phase.epoch != epoch || (finished && s.stages.claiming.Load() != phase) || !phase.note(s, finished):
		s.withdrawClaim()
		return nil
	case finished:
		s.stages.claiming.Store(nil)
	default:
		s.stages.claiming.Store(phase)
	}
	return phase
}

// withdrawClaim is called when the session has left its server, or its claim is late.
func (s *session) withdrawClaim() {
	if phase := s.stages.claiming.Swap(nil); phase != nil {
		phase.note(s, true)
	}
}

// claimSize is the length of the payload of protocol.ComClaim.
const claimSize = 10

// answerClaim responds to protocol.ComClaim.
func (d *dispatcher) answerClaim() error {
	s := d.s
	phase := s.stepClaim(binary.BigEndian.Uint64(d.payload[2:]), d.payload[1] == 1)
	if phase == nil {
		return d.respond(wire.AppendError(nil, 1, errLateClaim))
	}
	s.mu.Lock()
	ok := protocol.Result{Status: s.conversation.SessionStatus()}
	s.mu.Unlock()
	ok.AffectedRows = d.copiedGeneration()
	if phase.planned {
		ok.InsertID = 1
	}
	return d.respond(wire.AppendPacket(nil, 1, ok.Append(nil)))
}
