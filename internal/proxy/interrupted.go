package proxy

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/outcome"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// Outcomes determines the outcome of commands whose server was lost before it responded; see
// outcome.Finder.
type Outcomes interface {
	// Chosen returns the newest log position that this node knows to be chosen. It is called for
	// each command and each response, and must be cheap.
	Chosen() uint64
	// Find returns what a command has committed. The outcome is final only when the master that
	// received the command is no longer the master, so Find first waits until that master's epoch
	// has ended. The statement can be nil if l.After is beyond that epoch.
	Find(ctx context.Context, l outcome.Lost, s *outcome.Statement) (outcome.Done, error)
}

// interruption is a command whose response was lost. The dispatcher still holds the command.
type interruption struct {
	lost  outcome.Lost
	seq   byte // sequence number of the response packet
	begun bool // the client has received a part of the response, so the command cannot be repeated

	batch *state.Batch // set if the command is a batch, or the rest of one

	server ServerConnection
	closed bool // the other end has closed that connection
}

// interruptAttempt records that the server of the current command is lost. The caller holds mu.
func (s *session) interruptAttempt(i *interruption) {
	s.dispatcher.current.step(lifecycle.LoseServer)
	s.dispatcher.current.interruption = i
	s.port.waitingCommands.add(s)
}

// unresolved returns the interruption of a command whose outcome is not known yet, or nil.
func (s *session) unresolved() *interruption {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.dispatcher.current.State != lifecycle.Lost {
		return nil
	}
	return s.interruption()
}

// markResolved records that the interrupted command has committed nothing. The caller holds mu.
func (s *session) markResolved() {
	if s.dispatcher.current.State == lifecycle.Lost { // the session may have ended, or a batch may be resolved already
		s.dispatcher.current.step(lifecycle.Resolve)
	}
}

// canResumeResponse reports whether the proxy may be able to complete the pending response without its server: before
// it has begun, after the file of LOAD DATA, or once between two statements of a batch. The caller holds mu.
func (m *migration) canResumeResponse() bool {
	c, command := &m.s.conversation, &m.s.dispatcher.command
	if m.s.continuesBatch() {
		return false
	}
	return c.Unanswered() || (c.AwaitsResult() && (command.BetweenStatements() || (command.Analysis.Kind() == statement.Insert && c.Summary().Results == 0)))
}

// resolve searches the replicated log for commits of the command whose response was lost. If the
// command has committed, resolve responds to the client in place of the lost server.
func (m *migration) resolve() error {
	s := m.s
	d := &m.s.dispatcher
	i := s.unresolved()
	if i == nil {
		return nil
	}
	c := &d.command
	if changesGlobals(c) { // a change of settings is not a transaction, so Outcomes cannot find it
		return &state.Obstacle{Reason: state.UnknownOutcome, Detail: "a change of global variables is not repeated; see 'phxsql config history'"}
	}
	verdict, result, err := m.decide()
	if err != nil {
		return err
	}
	switch verdict {
	case outcome.Rebuilt, outcome.Succeeded:
		return d.confirmCommit(result, verdict == outcome.Rebuilt, i.seq)
	case outcome.Executed:
		c.Committed(&result, false)
		return d.respond(wire.AppendError(nil, i.seq, errCommitted))
	case outcome.Partial:
		return &state.Obstacle{Reason: state.UnknownOutcome, Detail: "the master was lost after the statement had committed at least a part of its changes"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if verdict == outcome.Begun {
		m.continueAfterCommit()
	}
	s.markResolved()
	if c.Analysis.Has(statement.XA) { // a prepared XA transaction is not rolled back when its server is lost
		return &state.Obstacle{Reason: state.Transaction, Detail: "an XA statement is not repeated"}
	}
	return nil
}

// continueAfterCommit lets DDL run again that has only committed the open transaction. Like the rest of a batch, it has
// had an effect, and so cannot be refused. The caller holds mu.
func (m *migration) continueAfterCommit() {
	s := m.s
	s.dispatcher.state.CommittedImplicitly()
	s.stages.replay.transcript.Discard("")
	s.stages.replay.update(s)
	if i := s.interruption(); i != nil { // otherwise the session has ended
		s.continuation.CompareAndSwap(nil, protocol.NewContinuation(i.seq, s.handshake.Caps))
	}
}

// confirmCommit responds to the interrupted command with the result of its last statement.
func (d *dispatcher) confirmCommit(result protocol.Result, exact bool, seq byte) error {
	endsWithComment := d.command.EndsWithComment()
	d.command.Committed(&result, exact)
	if !endsWithComment {
		result.Status = d.state.Status()
		return d.respond(wire.AppendPacket(nil, seq, result.Append(nil)))
	}
	comment := protocol.Result{Status: d.state.Status()}
	result.Status = comment.Status | wire.StatusMoreResults
	response := wire.AppendPacket(nil, seq, result.Append(nil))
	return d.respond(wire.AppendPacket(response, seq+1, comment.Append(nil)))
}

// decide returns the verdict on the interrupted command, as outcome.Decide does.
func (m *migration) decide() (outcome.Verdict, protocol.Result, error) {
	d := &m.s.dispatcher
	switch {
	case m.s.interruption().batch != nil:
		return m.decideBatch()
	case m.s.interruption().begun && d.command.Analysis.Kind() != statement.Insert:
		return outcome.Partial, protocol.Result{}, errBatchInDoubt
	}
	described := d.describeInterrupted(&d.command)
	done, err := m.findCommits(described)
	if done.Transactions == 1 && described.Analysis.Kind() == statement.Call && !described.InTransaction {
		return m.decideCall(described)
	}
	verdict, result := outcome.Decide(described, done)
	return verdict, result, err
}

func (m *migration) findCommits(described *outcome.Statement) (outcome.Done, error) {
	ctx, cancel := m.s.context(m.lookupTime())
	defer cancel()
	done, err := m.s.port.proxy.opt.Outcomes.Find(ctx, m.s.interruption().lost, described)
	if err != nil {
		return done, &state.Obstacle{Reason: state.UnknownOutcome, Detail: err.Error()}
	}
	return done, nil
}

func (d *dispatcher) describeInterrupted(c *state.Command) *outcome.Statement {
	completion, _ := d.state.Variable("completion_type")
	analysis, mode, schema := c.Interpretation()
	return &outcome.Statement{
		Text: c.Executed(), Parameters: c.Parameters(), Mode: mode, Schema: schema,
		Analysis: analysis, InTransaction: d.state.InTransaction(),
		FoundRows: d.s.handshake.Caps&wire.CapFoundRows != 0, Chains: completion != "NO_CHAIN", ChainMoves: c.Chains(),
	}
}

// retry dispatches the interrupted command again on the new server. The client gets an error instead if the command was killed, has
// crashed the old server, or is never repeated. The loss of a transaction is left to the stages, like that before any other command.
func (i *interruption) retry(d *dispatcher) error {
	switch {
	case i.killed(d):
		return d.refuse(&errKilled, i.seq)
	case i.causedLoss(d.s.port.proxy):
		if d.state.InTransaction() {
			return d.refuse(&state.RolledBack, i.seq)
		}
		return d.refuse(&errCausedCrash, i.seq)
	case d.command.Analysis.Kind() == statement.Kill:
		return d.refuse(&errKillInDoubt, i.seq)
	case !i.repeatable(d):
		d.s.stages.replay.loseStatement(d.s, state.ReplayInterrupted)
		return d.refuse(&state.RolledBack, i.seq)
	}
	return d.dispatch(afterWait)
}

// repeatable reports whether the current command, which was not committed, may be sent to another
// master.
func (i *interruption) repeatable(d *dispatcher) bool {
	d.s.mu.Lock()
	suspected := d.s.kill.suspects(d.current.arrivedAt) && d.isInterruptible()
	d.s.mu.Unlock()
	c := &d.command
	return !suspected && !i.begun && len(d.packet) < wire.HeaderSize+wire.MaxPayload && !renamesTables(c) &&
		!c.MayRun(func(s statement.Statement) bool { return s.Kind == statement.Call || s.Kind == statement.Kill })
}

// killed reports whether a KILL may have ended the interrupted command.
func (i *interruption) killed(d *dispatcher) bool {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	return d.s.kill.mayHaveKilled(d.current.arrivedAt) && d.isInterruptible()
}

// renamesTables reports whether the command runs RENAME TABLE, which must not be retried on a new
// master. Tools that swap tables need their RENAME to stay ahead of the blocked writers in the
// metadata lock queue. On a new master, the writers could run first, and write to the table that is
// being replaced.
func renamesTables(c *state.Command) bool {
	return c.MayRun(func(s statement.Statement) bool { return ddl.Parse(s.Tokens).Is(ddl.Rename, ddl.Table) }) ||
		ddl.ParseText(c.Executed(), c.Mode).Is(ddl.Rename, ddl.Table) // a statement that could not be analyzed has no tokens
}

// abandon ends a session that has lost its server and cannot migrate. If a write was interrupted
// and has committed nothing, the client first receives a deadlock error (state.RolledBack), which
// tells applications to retry the transaction.
func (m *migration) abandon(err error) {
	s, d := m.s, &m.s.dispatcher
	s.mu.Lock()
	i, resolved := s.interruption(), d.current.State == lifecycle.Resolved
	s.mu.Unlock()
	if resolved && !s.continuesBatch() && d.state.CanRollBack() && (d.isInterruptible() || d.command.Analysis.Has(statement.Commit)) &&
		(d.state.InTransaction() || d.command.Analysis.Has(statement.Insert, statement.Update, statement.Call)) && !d.command.Analysis.Has(statement.XA) {
		rolledBack := state.Loss{Why: state.ReplaySessionLost}.Explain(&state.RolledBack)
		_ = d.respond(wire.AppendError(nil, i.seq, rolledBack)) // it fails only if the session has ended
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m.fail(err)
}
