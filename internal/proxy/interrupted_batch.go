package proxy

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/outcome"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// An interrupted batch continues with its first unanswered statement. The remaining statements pass the stages as a
// command of their own, and only session.send knows that their response continues another.

var (
	errBatchInDoubt    = &state.Obstacle{Reason: state.UnknownOutcome, Detail: "it is not known which of its statements have been executed"}
	errBatchUnfinished = &state.Obstacle{Reason: state.UnknownOutcome, Detail: "its beginning has taken effect, including any commit, but the rest cannot run"}
)

// inBatchTransaction reports whether a running batch may have statements to replay, which the transcript does not have
// yet. The caller holds mu.
func (m *migration) inBatchTransaction() bool {
	c := &m.s.conversation
	return m.applies() && c.ClientBusy() && c.Summary().Results > 0 && c.Status()&wire.StatusInTransaction != 0 &&
		m.s.dispatcher.command.BetweenStatements()
}

// divideBatch reduces an interrupted batch to its unanswered statements. The caller holds mu.
func (m *migration) divideBatch() {
	s, i := m.s, m.s.interruption()
	if s.dispatcher.current.State != lifecycle.Lost || i.batch != nil {
		return
	}
	i.batch = s.stages.replay.transcript.Divide(&s.dispatcher.command, s.port.proxy.opt.Programs)
	if i.batch != nil && i.begun {
		m.continueBatch(i.batch.Answered)
	}
}

// continueBatch makes the statements from the given index on the interrupted command. The caller holds mu.
func (m *migration) continueBatch(from int) {
	s, i := m.s, m.s.interruption()
	d := &s.dispatcher
	d.packet = wire.AppendPacket(nil, 0, i.batch.Rest(from))
	d.state.Describe(&d.command, d.packet[wire.HeaderSize:])
	s.stages.replay.update(s)
	s.continuation.CompareAndSwap(nil, protocol.NewContinuation(i.seq, s.handshake.Caps))
	i.seq, i.begun = 1, false
}

// decideBatch is like migration.decide. If the first of several remaining statements has committed, it also sends that
// statement's result, and the verdict is for the others.
func (m *migration) decideBatch() (outcome.Verdict, protocol.Result, error) {
	d, b := &m.s.dispatcher, m.s.interruption().batch
	var first state.Command
	d.state.Describe(&first, b.Payload(b.Answered))
	described := d.describeInterrupted(&first)
	done, err := m.findCommits(described)
	if err != nil {
		return outcome.Partial, protocol.Result{}, err
	}
	if done.Transactions > 0 {
		m.markPlainQueries(b.Parts)
	}
	var certain bool
	if done.Transactions, certain = outcome.Attribute(b.Parts, b.Answered, b.Unlogged, done.Transactions); !certain {
		return outcome.Partial, protocol.Result{}, errBatchInDoubt
	}
	switch verdict, result := outcome.Decide(described, done); {
	case verdict == outcome.NotExecuted, b.Answered+1 == len(b.Parts):
		return verdict, result, nil
	case verdict == outcome.Rebuilt, verdict == outcome.Succeeded:
		first.Committed(&result, verdict == outcome.Rebuilt)
		return outcome.NotExecuted, protocol.Result{}, m.answerFirst(result)
	}
	return outcome.Partial, protocol.Result{}, nil
}

// markPlainQueries sets OnlyReads for a batch's queries, if none has named a stored function or a view.
func (m *migration) markPlainQueries(parts []statement.Part) {
	opt := &m.s.port.proxy.opt
	if opt.Recovery == nil || slices.ContainsFunc(parts, func(p statement.Part) bool { return p.Schema != "" }) {
		return
	}
	var queries []*statement.Part
	names := []statement.Name{statement.NameOf(m.s.dispatcher.command.Schema)}
	for i := range parts {
		if p := &parts[i]; p.Kind == statement.Select {
			queries = append(queries, p)
			names = append(names, statement.WritesOf(p.Text.Text(), p.Text.Mode()).Names...)
		}
	}
	if len(queries) == 0 {
		return
	}
	var used statement.NameSet
	used.Add(names...)
	ctx, cancel := m.s.context(m.lookupTime())
	defer cancel()
	effects, err := opt.Programs.EffectsSince(ctx, &used, time.Now())
	plain := err == nil && effects == 0 && !opt.Recovery.RedefinedAfter(names, m.s.interruption().lost.After)
	for _, p := range queries {
		p.OnlyReads = plain
	}
}

// answerFirst sends the result of the first remaining statement, which has committed.
func (m *migration) answerFirst(result protocol.Result) error {
	s := m.s
	s.mu.Lock()
	s.stages.replay.transcript.Discard("")
	m.continueBatch(m.s.interruption().batch.Answered + 1)
	s.markResolved()
	s.mu.Unlock()
	result.Status = s.dispatcher.state.Status() | wire.StatusMoreResults
	return s.write(wire.AppendPacket(nil, 1, result.Append(nil)))
}

// continuesBatch reports whether the current command is the rest of a batch, or DDL after its implicit commit. The proxy
// must not refuse that, because its errors say that the command has had no effect.
func (s *session) continuesBatch() bool { return s.continuation.Load() != nil }

// renumber passes bytes for the client through the continuation, if there is one. The caller holds s.writing.
func (s *session) renumber(b []byte) ([]byte, error) {
	c := s.continuation.Load()
	if c == nil {
		return b, nil
	}
	b, done, err := c.Renumber(b)
	if done {
		s.continuation.Store(nil)
	}
	return b, err
}
