package state

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// A replay is an ordinary transaction on the new server, from the same session state. If all responses equal those
// that the client has seen, the client would have sent the same commands. See docs/internals/replay.md.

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
	steps      []plannedStep
}

type plannedStep struct {
	step
	insert *statement.PlainInsert // set if the statement can be given its ID, provided that it generates one
	reads  statement.Effects
	timed  bool // it may read the clock
	writes bool
	forced bool // it gets its ID
}

// lastValues are the values that each statement overwrites, including the proxy's own.
const lastValues = statement.ReadsRowCount | statement.ReadsDiagnostics | statement.ReadsFoundRows

// PlanReplay examines the recorded statements of the lost transaction. The catalog of programs must be current.
func (s *Session) PlanReplay(t *Transcript, programs Programs) (*Replay, ReplayFailure) {
	_, fixedTime := s.settings.get("timestamp")
	_, fixedID := s.settings.get("insert_id")
	switch {
	case t.failure != "":
		return nil, t.failure
	case fixedTime, fixedID, s.tx.redefined, s.tx.mayBeRolledBack, s.tx.savepoints.unknown, s.tx.savepoints.called,
		!s.tx.explicit() && (t.Empty() || s.tx.autocommit()):
		return nil, ReplayStatement
	}
	r := &Replay{session: s, transcript: t}
	var c Command
	for _, recorded := range t.steps {
		restore := r.lend(recorded)
		s.Describe(&c, t.bytes(recorded.payload))
		planned, ok := c.plan(programs)
		restore()
		if !ok {
			return nil, ReplayStatement
		}
		planned.step = recorded
		if recorded.insertID == 0 {
			planned.insert = nil
		}
		r.steps = append(r.steps, planned)
	}
	return r, ""
}

func (c *Command) plan(programs Programs) (p plannedStep, ok bool) {
	lexer := sqltext.NewLexer(c.Text, c.Mode)
	verb := lexer.Next()
	text := statement.RepetitionOf(verb, lexer, c.Schema)
	indirect, complete := programs.Effects(slices.Concat(c.Analysis.Names, text.Names))
	if !complete || c.Text == "" || verb.Is("load") || text.Exports || c.autoIsNull() || indirect&(unsafeEffects|lastValues|statement.ReadsInsertID) != 0 {
		return p, false
	}
	for _, call := range text.OtherCalls {
		if effects, _ := programs.Effects([]statement.Name{call}); effects&statement.NeedsMaster == 0 { // it is not a stored function
			return p, false
		}
	}
	p.reads = c.Analysis.Effects
	p.writes = c.Analysis.Has(statement.Insert, statement.Update) || len(text.OtherCalls) > 0 || indirect&statement.MayWrite != 0
	p.timed = p.reads&(statement.ReadsRowCount|statement.ReadsDiagnostics) == 0 && (p.writes || indirect != 0 || statement.ReadsClock(c.Analysis.Names))
	takesID := indirect&(statement.TriggersOnInsert|statement.MayWrite) != 0 || p.reads&statement.SetsInsertID != 0
	if verb.Is("insert") && !takesID && c.Schema == c.session.settings.schema {
		if only := rewrite.ScriptOf(c.Text, c.Mode).Only(); only != nil {
			p.insert = statement.ParsePlainInsert(withNulls(only.Tokens(), c.parameters()))
		}
	}
	// A query's use of these values shows in its response, but a write could store other ones unnoticed.
	return p, !p.writes || p.reads&lastValues == 0
}

// withNulls returns the tokens of a statement with NULL in place of the parameters that have that value.
func withNulls(tokens sqltext.Tokens, parameters []wire.Parameter) sqltext.Tokens {
	tokens = slices.Clone(tokens)
	for i, t := range tokens {
		if !t.Is("?") || len(parameters) == 0 {
			continue
		}
		if parameters[0].Null {
			tokens[i] = sqltext.Token{Kind: sqltext.Word, Text: "NULL"}
		}
		parameters = parameters[1:]
	}
	return tokens
}

// lend makes a step's prepared statement known to the session as it was then, until the result is called.
func (r *Replay) lend(s step) (restore func()) {
	p, all := s.prepared, r.session.prepared.byID
	if p == nil {
		return func() {}
	}
	id, _ := protocol.StatementID(r.transcript.bytes(s.payload))
	types, closed := p.types, all[id] == nil
	all[id] = p
	p.types = bytes.Clone(r.transcript.bytes(s.types))
	p.unbound = true
	p.missing = p.missing || closed
	return func() {
		p.types, p.unbound = types, true
		if closed {
			delete(all, id)
		}
	}
}

// Restore is like Session.Restore, but leaves a transaction for Run to continue.
func (r *Replay) Restore(conn Conn) error { return r.session.restore(conn, true) }

// Run repeats the statements after Restore. The server's clock is ahead of this process's by the given offset. The
// function confirm is called last, and can still fail the replay.
//
// After an error, the session is as before the call, but the connection must be closed: it may have an insert ID
// pending. A ReplayFailure means that the session can continue on another connection.
func (r *Replay) Run(conn Replayer, offset time.Duration, confirm func() error) error {
	s := r.session
	tx, last := s.tx, s.last
	untouched := s.held.untouched
	s.tx.aborted = false
	if len(r.steps) > 0 && !tx.explicit() {
		s.tx.status &^= inTransaction
	}
	err := r.run(conn, offset)
	if refused(err) || (err == nil && !tx.mayHaveBegun && (s.tx.status^tx.status)&sessionStatus != 0) {
		err = ReplayDiffers
	}
	if err == nil {
		err = confirm()
	}
	if err != nil {
		s.tx, s.last = tx, last
		return err
	}
	s.held.untouched = untouched
	s.tx.replayed = true
	return nil
}

func (r *Replay) run(conn Replayer, offset time.Duration) error {
	s, server := r.session, server{conn, r.session.caps}
	if len(r.steps) == 0 {
		return nil
	}
	before := s.last
	if err := r.chooseForcedIDs(server); err != nil {
		return err
	}
	times := r.startTimes(offset)
	s.last.lost |= lastValues
	for i := range r.steps {
		if err := r.repeat(conn, &r.steps[i], times[i]); err != nil {
			return err
		}
	}
	// The transaction's last command need not be a recorded one, so these values remain as Restore has left them.
	before.lost = before.lost&^statement.ReadsInsertID | s.last.lost&statement.ReadsInsertID
	before.unknown = s.last.unknown & statement.ReadsInsertID
	s.last = before
	if err := server.exec("SET timestamp = DEFAULT"); err != nil {
		return err
	}
	return s.last.reinstate(server)
}

// chooseForcedIDs finds the statements that certainly generate their IDs. Any other statement could apply a forced
// ID to the wrong row, or leave it to the next one.
func (r *Replay) chooseForcedIDs(server server) error {
	tables := map[string]*protocol.Response{}
	generated := false
	for i := range r.steps {
		p := &r.steps[i]
		if p.writes && p.reads&statement.ReadsInsertID != 0 && !generated { // the value is from before the transaction
			return ReplayStatement
		}
		if p.insert == nil {
			continue
		}
		table := p.insert.Table.Join()
		if tables[table] == nil {
			columns, err := server.query("SHOW COLUMNS FROM " + table)
			if err != nil {
				return err
			}
			tables[table] = columns
		}
		name, position := autoIncrementColumn(tables[table].Rows)
		p.forced = name != "" && p.insert.Generates(name, position)
		generated = generated || p.forced
	}
	return nil
}

// autoIncrementColumn searches the rows of SHOW COLUMNS. The position is as for PlainInsert.Generates.
func autoIncrementColumn(rows [][]byte) (name string, position int) {
	for _, row := range rows {
		fields := protocol.Fields(row)
		extra := strings.ToLower(string(fields[len(fields)-1]))
		switch generates, visible := strings.Contains(extra, "auto_increment"), !strings.Contains(extra, "invisible"); {
		case generates && visible:
			return string(fields[0]), position
		case generates:
			return string(fields[0]), -1
		case visible:
			position++
		}
	}
	return "", 0
}

func (r *Replay) repeat(conn Replayer, p *plannedStep, at time.Time) error {
	s, t := r.session, r.transcript
	server := server{conn, s.caps}
	if p.timed {
		text := fmt.Sprintf("SET timestamp = %d.%06d", at.Unix(), at.Nanosecond()/1000)
		if p.forced {
			text += fmt.Sprint(", insert_id = ", p.insertID)
		}
		if err := server.exec(text); err != nil {
			return err
		}
	}
	payload := t.bytes(p.payload)
	id, _ := protocol.StatementID(payload)
	closed := p.prepared != nil && s.prepared.byID[id] == nil
	defer r.lend(p.step)()
	t.digest.Reset()
	err := conn.Repeat(payload, t.Packets)
	if err != nil || t.digest.Size > maxTranscript || t.digest.Sum() != p.sum {
		return cmp.Or(err, error(ReplayDiffers))
	}
	if p.forced {
		s.last.overwritten(statement.ReadsInsertID)
	}
	if closed && !p.prepared.missing {
		return server.closeStatement(p.prepared.id)
	}
	return nil
}
