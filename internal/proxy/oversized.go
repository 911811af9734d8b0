package proxy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The master's proxy refuses transactions that have changed too many rows. It interrupts the
// running statement. If the transaction stays open and the client sends a statement other than
// ROLLBACK, the proxy closes the session. The exceptions are the statements that libraries send on their way to
// that ROLLBACK; see precedesRollback.
//
// The client is told of the refusal only if the server has reported the interruption, or if the
// proxy has not forwarded the command. A transaction that commits before the interruption takes
// effect is therefore reported as successful.

// Transactions finds and ends transactions of the local server; see sqladmin.Sessions.
type Transactions interface {
	Oversized(ctx context.Context, rows int) ([]uint32, error)
	End(ctx context.Context, id uint64) error
}

// sizeState is a session's state for enforcing the limit on the number of rows that a transaction
// may change.
type sizeState struct {
	// began is the number of RefuseOversized calls that had started when the current transaction
	// began. Only a later call may refuse the transaction, because an earlier call may have
	// measured the session's previous transaction. The session's mu guards the field.
	began uint64
	// These fields are set during the ROLLBACK of a refused transaction, and during a statement that may precede it.
	// The session's mu guards them.
	rollingBack, unwinding bool
	refusal                atomic.Pointer[wire.Error] // set while the transaction must not commit
}

// RefuseOversized refuses the clients' transactions that have changed more than the given number of rows.
// It must be called only on the master, and not concurrently.
func (p *Proxy) RefuseOversized(ctx context.Context, server Transactions, rows int) error {
	check := p.sizeChecks.Add(1)
	ids, err := server.Oversized(ctx, rows)
	for _, id := range ids {
		s := p.rw.ids.find(id)
		switch {
		case s != nil && s.parses(id):
			s.refuseTransaction(check, rows)
		case slices.ContainsFunc(p.ro.all(), func(s *session) bool { return s.parses(id) }): // a read-only session can write only to temporary tables
		default: // a scheduled event, or an opaque session
			p.log.Warn("session terminated: its transaction exceeds flow.max_transaction_rows", "connection", id)
			err = errors.Join(err, server.End(ctx, uint64(id)))
		}
	}
	return err
}

// parses reports whether two conditions hold: the session has the given connection ID on the local
// server, and the proxy can parse the session's commands.
func (s *session) parses(id uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.server != nil && s.target.Kind == RouteLocal && s.handshake.Greeting.Connection == id && s.handshake.Phase != protocol.PhaseOpaque
}

// refuseTransaction refuses the session's transaction because it is too large. The parameter check
// is the sequence number of the RefuseOversized call that found the transaction. Nothing is refused
// if the session has begun another transaction since that call started, or is rolling back.
func (s *session) refuseTransaction(check uint64, rows int) {
	d := &s.dispatcher
	refusal := failure(wire.CodeTransactionCacheFull, stateGeneral,
		fmt.Sprintf("the transaction is refused, because it changes more than %d rows (flow.max_transaction_rows)", rows))
	s.mu.Lock()
	id, same := s.handshake.Greeting.Connection, d.s.stages.size.began < check && !d.s.stages.size.rollingBack
	first := same && d.s.stages.size.refusal.Swap(&refusal) == nil
	if same && s.conversation.ClientBusy() && !d.s.stages.size.unwinding {
		s.conversation.Interrupted(&refusal, false)
		s.startKill(true)
	}
	user := s.handshake.Login.User
	s.mu.Unlock()
	if first {
		s.port.proxy.log.Warn("transaction exceeds flow.max_transaction_rows", "client", s.addr(), "user", user, "connection", id)
	}
}

// limitTransaction is the stage that prevents the commit of a transaction that was refused as too large.
// It ends the session if the command could commit such a transaction.
func (d *dispatcher) limitTransaction() result {
	s, refusal := d.s, d.s.stages.size.refusal.Load()
	if refusal == nil || (d.payload[0] != wire.ComQuery && d.payload[0] != wire.ComStmtExecute) {
		return next()
	}
	rollsBack := isRollback(d.script())
	unwinds := precedesRollback(d.script())
	s.mu.Lock()
	failed := s.conversation.Failed()
	s.mu.Unlock()
	if failed { // an ERR packet does not tell whether the transaction is still open
		if _, err := d.Do([]byte{wire.ComPing}); err != nil {
			return end(err)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !d.connected() {
		return end(errDetached)
	}
	if s.target.Kind != RouteLocal || s.conversation.Status()&wire.StatusInTransaction == 0 {
		d.clearRefusal()
		return next()
	}
	d.s.stages.size.rollingBack = rollsBack
	d.s.stages.size.unwinding = unwinds
	if rollsBack || unwinds {
		return next()
	}
	closed := *refusal
	closed.Message += "; it is rolled back, and the session is closed"
	s.stop(ending{kind: endClosed, failure: closed, always: true})
	return end(errDetached)
}

// clearRefusal lets the session run commands again after the end of a transaction that was refused
// as too large. The caller holds the session's mu.
func (d *dispatcher) clearRefusal() {
	d.s.stages.size.refusal.Store(nil)
	d.s.stages.size.began = d.s.port.proxy.sizeChecks.Load()
}

// settleRollback is called at the end of each command. If the command has rolled back a transaction
// that was refused as too large, the session may run commands again. The status flags do not
// reliably show the rollback, because ROLLBACK AND CHAIN begins another transaction. The method
// therefore checks whether the ROLLBACK succeeded. The caller holds the session's mu.
func (d *dispatcher) settleRollback() {
	if d.s.stages.size.rollingBack && !d.s.conversation.Failed() {
		d.clearRefusal()
	}
	d.s.stages.size.rollingBack = false
	d.s.stages.size.unwinding = false
}

// noteTransaction records that a new transaction may begin with the command that is being sent to
// the server. A call of RefuseOversized that is already running may have found the session's
// previous transaction, and must not refuse the new one; see session.refuseTransaction. The caller
// holds the session's mu.
func (d *dispatcher) noteTransaction() {
	if d.s.conversation.Status()&wire.StatusInTransaction == 0 {
		d.s.stages.size.began = d.s.port.proxy.sizeChecks.Load()
	}
}

// isRollback reports whether a script is a single statement that rolls back the whole transaction if it
// succeeds.
func isRollback(script *sqltext.Script) bool {
	s := script.Only()
	if s == nil || !s.Verb.Is("rollback") {
		return false
	}
	t := s.Tokens()
	return t.SkipAny(1, "work", "and", "no", "chain", "release") == len(t)
}

// precedesRollback reports whether a script is a single statement that only concerns a savepoint, or lists the
// warnings. Such a statement can neither commit nor write, and libraries ignore or mistake its errors.
func precedesRollback(script *sqltext.Script) bool {
	s := script.Only()
	if s == nil {
		return false
	}
	t := s.Head(3)
	switch {
	case t.Is(0, "rollback"):
		return t.Is(t.Skip(1, "work"), "to")
	case t.Is(0, "show"):
		return t.Is(1, "warnings", "errors")
	}
	return t.Is(0, "savepoint", "release")
}
