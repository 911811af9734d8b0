package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/order"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// A replay is an ordinary transaction on the new server, from the same session state. If all responses equal those
// that the client has seen, the client would have sent the same commands. If the inputs of its writes are equal too,
// they store the same rows. See docs/internals/replay.md.

// Replayer runs recorded commands.
type Replayer interface {
	Conn
	// Repeat treats a payload like a client's command, but passes the response to the function. It returns an error
	// if the command has got no response.
	Repeat(payload []byte, packets func([]byte)) error
}

// Replay is a transcript that has been found safe to repeat.
type Replay struct {
	session    *Session
	transcript *Transcript
	isolation  isolation
	steps      []plannedStep
	start      *sessionPoint     // see Transcript.start
	variables  []earlierVariable // those that the replay must begin with
	unverified pastReads         // see checkLog
}

// lend makes a step's prepared statement known to the session as it was then, until the result is called.
func (r *Replay) lend(s step) (restore func()) {
	p, all := s.prepared, r.session.prepared.byID
	if p == nil {
		return func() {}
	}
	id, _ := protocol.StatementID(r.transcript.bytes(s.payload))
	types, closed := p.types, all[id] == nil
	longData, longSize := p.longData, p.longSize
	boundIn := p.boundIn
	p.boundIn = r.session.settings // a step never relies on an earlier character set
	all[id] = p
	p.longData, p.longSize = s.longData, 0
	p.types = bytes.Clone(r.transcript.bytes(s.types))
	p.unbound = true
	p.missing = p.missing || closed
	return func() {
		p.types, p.unbound = types, true
		p.longData, p.longSize = longData, longSize
		p.boundIn = boundIn
		if closed {
			delete(all, id)
		}
	}
}

// Restore is like Session.Restore, but gives the server the session as it was when its transaction began. Run or
// RollBack must follow.
func (r *Replay) Restore(conn Conn) error {
	defer r.rewind()()
	r.session.tx.lostNoLock = !slices.ContainsFunc(r.steps, func(p plannedStep) bool { return r.locks(&p) })
	return r.session.restore(conn, true, len(r.steps) == 0 && !r.session.HasNamedLocks())
}

// Claim connects a replay with the recovery phase.
type Claim struct {
	// Offset is how far the old master's clock was ahead of this process's.
	Offset time.Duration
	// Join returns a turn for each statement.
	Join func([]order.Statement) []*order.Turn
	// CatchUp waits until Changes has all transactions that have committed.
	CatchUp func() error
	Changes Changes
	// Tables is shared by the claims of one account in one recovery phase.
	Tables *TableCache
	// Confirm is called last, and can still fail the replay.
	Confirm func() error
}

// Run repeats the statements after Restore. After an error, the session is as before the call, but the connection
// must be closed unless RollBack succeeds.
func (r *Replay) Run(conn Replayer, claim Claim) error {
	s := r.session
	tx, last := s.tx, s.last
	settings := s.settings
	undo := r.rewind()
	untouched := s.held.untouched
	s.tx.lossPending, s.tx.lostNoLock = false, false
	if len(r.steps) > 0 && !tx.explicit() {
		s.tx.status &^= inTransaction
	}
	err := r.run(conn, claim)
	sameStatus := tx.mayHaveBegun || (s.tx.status^tx.status)&sessionStatus == 0
	if refused(err) || (err == nil && (!sameStatus || !s.settings.equal(settings))) {
		err = ReplayDiffers
	}
	if err == nil {
		err = r.checkLog(claim)
	}
	if err == nil {
		err = r.noteSnapshot(claim)
	}
	if err == nil {
		err = claim.Confirm()
	}
	if err != nil {
		undo()
		s.tx, s.last = tx, last
		return err
	}
	s.held.untouched = untouched
	return nil
}

// RollBack leaves the connection as Session.Restore would have, after Run has failed. Named locks remain. It returns
// false if that is not possible.
func (r *Replay) RollBack(conn Conn) bool {
	s, server := r.session, server{conn, r.session.caps}
	err := server.exec(rollback)
	if refused(err) || errors.Is(err, ReplayLate) { // the master ends a late claim by refusing or killing one command
		err = server.exec(rollback)
	}
	irreversible := func(p plannedStep) bool { return len(p.assigned) > 0 || p.definition != nil }
	if err != nil || slices.ContainsFunc(r.steps, irreversible) {
		return false
	}
	if pending, err := server.values("@@insert_id"); err != nil || pending[0] != "0" { // it cannot be cleared
		return false
	}
	s.trackers.pending = false
	return server.exec(fmt.Sprint("SET timestamp = DEFAULT, last_insert_id = ", s.last.insertID)) == nil &&
		r.restoreSettings(server) == nil && s.tx.restore(server, false) == nil && s.last.reinstate(server) == nil
}

func (r *Replay) run(conn Replayer, claim Claim) error {
	s, server := r.session, server{conn, r.session.caps}
	if len(r.steps) == 0 {
		return nil
	}
	before := s.last
	if err := r.examineTargets(server, claim.Tables); err != nil {
		return err
	}
	s.last.lost |= lastValues
	if err := r.repeatAll(conn, claim); err != nil {
		return err
	}
	if r.steps[len(r.steps)-1].failed { // an error has no status flags
		if err := s.flush(server); err != nil {
			return err
		}
	}
	return r.reinstate(server, before)
}

// reinstate combines the values of the last result from before the replay with those that the steps
// have recreated.
func (r *Replay) reinstate(server server, before lastResult) error {
	s := r.session
	var recreated statement.Effects
	if r.recreatesFoundRows() {
		recreated = before.lost & statement.ReadsFoundRows
	}
	// The transaction's last command need not be a recorded one, so the other values remain as they
	// were.
	before.lost = before.lost&^statement.ReadsInsertID | s.last.lost&statement.ReadsInsertID
	before.unknown = s.last.unknown & statement.ReadsInsertID
	before.insertID = s.last.insertID // a step may have read it
	s.last = before
	if err := server.exec("SET timestamp = DEFAULT"); err != nil {
		return err
	}
	reinstate := s.last.reinstate
	if s.last.lost&statement.ReadsFoundRows != 0 { // no query is needed, and the SET has cleared the diagnostics area
		reinstate = s.last.restoreRowCount
	}
	err := reinstate(server)
	s.last.overwritten(recreated)
	s.last.unknown |= recreated
	return err
}

func (r *Replay) repeatAll(conn Replayer, claim Claim) (err error) {
	statements := make([]order.Statement, len(r.steps))
	for i := range r.steps {
		if p := &r.steps[i]; r.locks(p) {
			fixedKeys := p.insert != nil && p.insert.Rows() > 0 && (p.forced || p.insertID == 0)
			statements[i] = order.Statement{Ended: p.began.Add(p.took), Tables: p.tableNames(), Commutes: fixedKeys}
		}
	}
	times := r.startTimes(claim.Offset)
	var unproved *plannedStep
	for i, turn := range claim.Join(statements) {
		p := &r.steps[i]
		// The proof would overwrite these values. A step that reads them cannot set
		// LAST_INSERT_ID().
		if err == nil && p.reads&(statement.ReadsRowCount|statement.ReadsDiagnostics) == 0 {
			unproved, err = nil, r.proveID(conn, unproved)
		}
		if err == nil {
			err = r.blame(p, r.repeat(conn, p, times[i], turn))
		}
		if p.provesID {
			unproved = p
		}
		turn.Done()
	}
	if err != nil {
		return err
	}
	return r.proveID(conn, unproved)
}

func (r *Replay) repeat(conn Replayer, p *plannedStep, at time.Time, turn *order.Turn) error {
	s := r.session
	server := server{conn, s.caps}
	if p.timed {
		text := fmt.Sprintf("SET timestamp = %d.%06d", at.Unix(), at.Nanosecond()/1000)
		if p.forced {
			text += fmt.Sprint(", insert_id = ", p.insertID)
		}
		if p.provesID {
			text += ", last_insert_id = 0"
		}
		if err := server.exec(text); err != nil {
			return err
		}
	}
	turn.Wait()
	if err := r.send(conn, p); err != nil {
		return err
	}
	if p.forced && (!p.upserts || p.provesID) {
		s.last.overwritten(statement.ReadsInsertID)
	}
	if err := p.compare(&r.transcript.digest); err != nil {
		return err
	}
	if p.after != nil && !s.settings.equal(p.after.settings) { // for example, DEFAULT can have another value
		return ReplayDiffers
	}
	return nil
}

// send runs a step, and leaves its prepared statement as it was.
func (r *Replay) send(conn Replayer, p *plannedStep) error {
	s, t := r.session, r.transcript
	server := server{conn, s.caps}
	payload := t.bytes(p.payload)
	t.digest.Reset()
	if p.prepared == nil {
		return conn.Repeat(payload, t.hash)
	}
	id, _ := protocol.StatementID(payload)
	closed := s.prepared.byID[id] == nil
	hasLongData := p.longData != nil || p.prepared.longData != nil // the latter is for the client's next execution
	restore := r.lend(p.step)
	var err error
	if hasLongData {
		err = p.prepared.replaceLongData(server)
	}
	if err == nil {
		err = conn.Repeat(payload, t.hash)
	}
	restore()
	switch {
	case err != nil, p.prepared.missing:
		return err
	case closed:
		return server.closeStatement(p.prepared.id)
	}
	return p.prepared.sendLongData(server)
}

// compare checks the response to a repeated step.
func (p *plannedStep) compare(d *protocol.Digest) error {
	// A procedure without a write can repeat the count of the previous statement, which in a replay is the proxy's own.
	sameCount := d.Affected == p.affected || (p.access.Calls && !p.access.Writes)
	switch {
	case d.Size > maxTranscript:
		return ReplayLimit
	case d.Sum() == p.sum && sameCount, p.independent && d.Code == 0:
		return nil
	case d.Code == wire.CodeInterrupted, d.Code == wire.CodeLockWaitTimeout:
		return ReplayBlocked
	}
	return ReplayDiffers
}
