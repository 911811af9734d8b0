package proxy

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/order"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// maxReplayMemory limits the transcripts of a node's sessions, in bytes. A transaction that exceeds it is no longer
// recorded. A session accounts for its share in multiples of replayMemoryUnit.
const (
	maxReplayMemory  = 64 << 20
	replayMemoryUnit = 4 << 10
)

// ReplayStats counts what has become of the open transactions and named locks of this node's clients when their
// master was lost.
type ReplayStats struct {
	Continued  uint64
	RolledBack [len(state.ReplayFailures)]uint64 // indexed like state.ReplayFailures
	LocksMoved uint64                            // sessions that have kept their named locks
}

// replays is what the sessions of a node share.
type replays struct {
	off    atomic.Bool
	memory atomic.Int64

	missedEpoch atomic.Uint64 // the newest epoch whose recovery phase has refused a claim

	mu          sync.Mutex
	epoch       uint64
	definitions map[string]*state.TableCache // of that epoch, by user name

	continued, locksMoved atomic.Uint64
	rolledBack            [len(state.ReplayFailures)]atomic.Uint64
}

// SetReplay sets whether open transactions are recorded and replayed. They are by default.
func (p *Proxy) SetReplay(on bool) { p.replays.off.Store(!on) }

func (r *replays) snapshot() ReplayStats {
	s := ReplayStats{Continued: r.continued.Load(), LocksMoved: r.locksMoved.Load()}
	for i := range s.RolledBack {
		s.RolledBack[i] = r.rolledBack[i].Load()
	}
	return s
}

// definitionsOf returns what the claims of a user have read in the recovery phase of an epoch. A
// claim that is late can read a newer definition, but then the master confirms no further claim.
func (r *replays) definitionsOf(epoch uint64, user string) *state.TableCache {
	r.mu.Lock()
	defer r.mu.Unlock()
	if epoch != r.epoch || r.definitions == nil {
		r.epoch, r.definitions = epoch, map[string]*state.TableCache{}
	}
	if r.definitions[user] == nil {
		r.definitions[user] = new(state.TableCache)
	}
	return r.definitions[user]
}

// replayState records a session's open transaction, and replays it on the next master.
type replayState struct {
	// These fields are guarded like dispatcher.state.
	transcript state.Transcript
	watching   bool // the transcript has seen the beginning of the current command

	// The session's mu guards these fields.
	memory int64
	open   bool       // a transaction is open, and has not been counted as lost
	loss   state.Loss // of the last transaction or statement that has not continued
}

// begin is the stage that shows a command to the transcript.
func (r *replayState) begin(d *dispatcher) result {
	if r.watching = d.command.Concerns(); !r.watching {
		return next()
	}
	if d.s.port.proxy.replays.off.Load() {
		r.transcript.Discard(state.ReplayOff)
	}
	if r.transcript.Begin(&d.command, d.payload, d.s.logPositions()) {
		d.requestPackets(r)
	}
	return next()
}

func (s *session) logPositions() state.LogPositions {
	recovery := s.port.proxy.opt.Recovery
	if recovery == nil {
		return state.LogPositions{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	position, _ := s.masterPosition()
	return state.LogPositions{Chosen: max(position, s.port.chosen(true)), Received: recovery.Received()}
}

// skipCommand is called for a command that is refused before it has run. Its error does not affect the transaction.
func (r *replayState) skipCommand() { r.watching = false }

func (r *replayState) packets(b []byte) { r.transcript.Packets(b) }

// end is the observer that completes the record of a command.
func (r *replayState) end(s *session, e commandEnd) {
	if !r.watching {
		return
	}
	r.watching = false
	r.transcript.End(&s.dispatcher.command, e.response)
	r.update(s)
}

// update applies the limit on memory to the transcript, and notes what the session would claim. The caller holds mu.
func (r *replayState) update(s *session) {
	d := &s.dispatcher
	if !r.account(s, r.transcript.Size()) {
		r.transcript.Discard(state.ReplayLimit)
		r.account(s, 0)
	}
	r.open = d.state.HasLiveTransaction()
	s.migration.claim.locks = d.state.HasNamedLocks()
	s.migration.claim.transaction = !r.transcript.Empty()
	s.migration.claim.began = r.transcript.Began()
}

// account changes the session's share of the memory. It returns false if an increase exceeds the limit. The
// caller holds mu.
func (r *replayState) account(s *session, size int) bool {
	if s.ending != nil {
		size = 0
	}
	change := int64((size+replayMemoryUnit-1)/replayMemoryUnit*replayMemoryUnit) - r.memory
	r.memory += change
	return change == 0 || s.port.proxy.replays.memory.Add(change) <= maxReplayMemory || change < 0
}

// leftServer frees the share of a session that has ended. The caller holds mu.
func (r *replayState) leftServer(s *session) { r.account(s, int(r.memory)) }

// countLoss counts the open transaction as lost, unless that has been done. The caller holds mu.
func (r *replayState) countLoss(s *session, loss state.Loss) {
	if r.open {
		r.open, r.loss = false, loss
		s.port.proxy.count(Outcome{Left: s.migration.left, RolledBack: loss.Why})
		what := "it did not end in time, and was not replayed "
		if loss.Why == state.ReplaySnapshot {
			what = "it was replayed, but rolled back later "
		}
		s.recordHarm(false, "[transaction] "+what+loss.String())
	}
}

// loseStatement decides that the current command is not repeated. It loses its transaction, if it
// has one.
func (r *replayState) loseStatement(s *session, why state.ReplayFailure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := &s.dispatcher.state; !st.HasUnsettledLoss() { // otherwise the transaction has been counted
		r.open = true
		r.countLoss(s, s.dispatcher.command.Loss(why))
	}
}

// discard frees the record of the lost transaction.
func (r *replayState) discard(s *session, why state.ReplayFailure) {
	r.transcript.Discard(why)
	s.mu.Lock()
	defer s.mu.Unlock()
	r.account(s, 0)
	s.migration.claim.transaction = false
}

// giveUp decides that the lost transaction is not replayed. It is rolled back, unless it is empty.
func (r *replayState) giveUp(s *session, why state.ReplayFailure) {
	if s.dispatcher.state.HasEmptyTransaction() {
		r.discard(s, "")
		return
	}
	loss := r.transcript.Loss(why)
	if why == state.ReplaySnapshot || (why == state.ReplayInterrupted && s.interruption() != nil) {
		loss = s.dispatcher.command.Loss(why)
	}
	r.discard(s, why)
	s.mu.Lock()
	defer s.mu.Unlock()
	r.countLoss(s, loss)
}

// plan returns nil unless the session has lost a transaction that can be replayed.
func (r *replayState) plan(s *session) *state.Replay {
	d := &s.dispatcher
	if !d.state.HasLiveTransaction() {
		return nil
	}
	if s.interruption() != nil && d.command.Analysis.Kind() == statement.Rollback { // the client loses nothing
		r.discard(s, state.ReplayInterrupted)
		return nil
	}
	replay, why := r.consider(s)
	if replay == nil {
		r.giveUp(s, why)
	}
	return replay
}

// consider returns the replay of the open transaction, or why there can be none.
func (r *replayState) consider(s *session) (*state.Replay, state.ReplayFailure) {
	d, p := &s.dispatcher, s.port.proxy
	switch i := s.interruption(); {
	case s.migration.handedOff && s.migration.stage != attached: // the transaction is empty
	case p.replays.off.Load() || !p.supportsClaims():
		return nil, state.ReplayOff
	case i == nil || (!i.killed(d) && i.repeatable(d) && !i.causedLoss(p)):
		return d.state.PlanReplay(&r.transcript, p.opt.Programs)
	}
	return nil, state.ReplayInterrupted
}

// run replays the transaction in the restored session, and ends the claim. It returns errClaimFailed if the
// transaction is lost, and the session needs another connection.
func (r *replayState) run(s *session, replay *state.Replay, in claimPhase) error {
	d, p := &s.dispatcher, s.port.proxy
	err := replay.CheckInputs(p.opt.Recovery, s.migration.interruptedCommand(), p.opt.Programs)
	if err == nil {
		err = replay.Run(d, state.Claim{
			Offset:  s.migration.claim.clockOffset,
			Join:    func(statements []order.Statement) []*order.Turn { return in.ticket.Join(statements, in.stallTimeout/2) },
			CatchUp: s.readLog, Changes: p.opt.Recovery, Tables: p.replays.definitionsOf(in.epoch, s.handshake.Login.User),
			Confirm: func() error { return d.stepClaim(in.epoch, true) },
		})
	}
	if err == nil {
		p.count(Outcome{Left: s.migration.left, Replayed: true})
		if !r.transcript.Empty() {
			r.discard(s, state.ReplayRepeated)
		}
		return nil
	}
	p.log.Debug("transaction not replayed", "client", s.addr(), "err", err)
	why, known := errors.AsType[state.ReplayFailure](err)
	usable := known && replay.RollBack(d)
	switch {
	case d.stepClaim(in.epoch, true) != nil:
		why = state.ReplayLate
	case !known:
		why = state.ReplayStatement
	}
	r.giveUp(s, why)
	if !usable {
		return errClaimFailed
	}
	return nil
}

// readLog waits until this node has read all committed transactions from the log.
func (s *session) readLog() error {
	opt := &s.port.proxy.opt
	ctx, cancel := s.context(s.migration.lookupTime())
	defer cancel()
	_, err := opt.Programs.EffectsSince(ctx, new(statement.NameSet), time.Now())
	return err
}

// Repeat implements state.Replayer.
func (d *dispatcher) Repeat(payload []byte, packets func([]byte)) error {
	s := d.s
	s.mu.Lock()
	packet, command := d.packet, d.command // of the client's interrupted command, if there is one
	d.packet, d.command = wire.AppendPacket(nil, 0, payload), state.Command{}
	d.diverted = packets
	s.mu.Unlock()
	err := d.dispatch(fromProxy)
	s.mu.Lock()
	defer s.mu.Unlock()
	for err == nil && d.connected() && s.conversation.Pending() {
		s.changed.Wait()
	}
	s.endCommand(attemptFailed)
	d.packet, d.command = packet, command
	d.diverted = nil
	if !d.connected() {
		return errDetached
	}
	return err
}

// divertResponse is the filter that keeps the response to the proxy's own command from the client.
func (s *session) divertResponse(part []byte, _ bool) []byte {
	if s.dispatcher.diverted == nil {
		return part
	}
	s.dispatcher.diverted(part)
	return nil
}
