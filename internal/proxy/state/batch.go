package state

import (
	"bytes"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Batch is a query with several statements. The server gets it whole, but a transcript records each statement as if
// it were a command. If the server is lost, the statements without a response become the interrupted command.
type Batch struct {
	// Parts holds the statements, and Answered counts those whose results the client has received.
	Parts    []statement.Part
	Answered int
	// Unlogged is set if a change of a table may leave no trace in the log.
	Unlogged bool

	head, text []byte // the client's payload
	mode       sqltext.Mode
	statements []statement.Statement
	points     []point // one before the first statement, and one after each
	results    int     // since the last point
}

// beginBatch follows the command's statements if it has several, whose results can be told apart.
func (c *Command) beginBatch(payload []byte) {
	if c.Code() != wire.ComQuery || len(c.Analysis.Statements) < 2 || len(payload) > maxTranscript || c.Analysis.Has(statement.Compound) {
		return
	}
	at, _ := protocol.ArgumentOffset(payload, c.session.caps)
	c.batch = &Batch{head: payload[:at], text: payload[at:], mode: c.Mode, statements: c.Analysis.Statements}
	c.batch.points = append(make([]point, 0, len(c.Analysis.Statements)+1), c.point())
}

// follow is called for each result, when the session reflects it.
func (b *Batch) follow(c *Command, r *protocol.Result) {
	b.results++
	if c.recorded == b.Answered {
		return
	}
	p := c.point()
	p.response = protocol.Summary{Results: b.results, RowsAffected: r.AffectedRows}
	p.changed = r.AffectedRows > 0
	if c.session.caps&wire.CapFoundRows != 0 && b.statements[b.Answered].Kind == statement.Update && len(r.Info) > 0 {
		_, count, english := bytes.Cut(r.Info, []byte("Changed: "))
		p.changed = english && !bytes.HasPrefix(count, []byte("0"))
	}
	b.points = append(b.points, p)
	b.results = 0
	b.Answered++
}

// split sets Parts. It returns false unless each statement can be sent alone.
func (b *Batch) split() bool {
	texts := rewrite.ScriptOf(string(b.text), b.mode).Statements
	if len(texts) != len(b.statements) {
		return false
	}
	b.Parts = make([]statement.Part, len(texts))
	for i, text := range texts {
		part := &b.Parts[i]
		part.Statement, part.Text = b.statements[i], text
		if i <= b.Answered {
			part.Status = b.points[i].tx.status
		}
		part.Changed = i < b.Answered && b.points[i+1].changed
	}
	return !slices.ContainsFunc(texts, func(s sqltext.Statement) bool { return s.Verb.Is("load") || !s.Certain() })
}

// Payload returns a query with the statement Parts[i].
func (b *Batch) Payload(i int) []byte {
	return slices.Concat(b.head, b.text[b.Parts[i].Text.From:b.Parts[i].Text.To])
}

// Rest returns a query with all text from the statement Parts[i] on.
func (b *Batch) Rest(i int) []byte { return slices.Concat(b.head, b.text[b.Parts[i].Text.From:]) }

// EndsWithComment reports whether a comment follows the command's last semicolon, and gets an OK packet of its own.
func (c *Command) EndsWithComment() bool {
	texts := rewrite.ScriptOf(c.Text, c.Mode).Statements
	if c.Code() != wire.ComQuery || !c.session.multi || len(texts) == 0 {
		return false
	}
	return strings.Trim(c.Text[texts[len(texts)-1].To:], "; \t\r\n\v\f") != ""
}

// BetweenStatements reports whether the command is a batch whose results so far end with a statement.
func (c *Command) BetweenStatements() bool {
	return c.batch != nil && c.batch.results == 0 && !c.rolledBack
}

// Divide ends an interrupted batch after its answered statements. The caller must then describe the others as a new
// command. For a command that cannot be divided, it changes nothing and returns nil.
func (t *Transcript) Divide(c *Command, programs Programs) *Batch {
	s, b := c.session, c.batch
	if !c.BetweenStatements() || b.Answered == len(b.statements) || !b.split() {
		return nil
	}
	if tx := &b.points[0].tx; tx.mayHaveBegun || tx.mayHaveEnded || tx.mayBeRolledBack { // the first status flags may be wrong
		return nil
	}
	b.Unlogged = !s.temporaryNames.Empty() || statement.IsSystemSchema(c.Schema) || slices.Contains(c.Analysis.Names, performanceSchema) ||
		c.Indirect(programs)&(statement.HidesTables|statement.CreatesTemporaryTables) != 0
	if b.Answered > 0 {
		c.rewriter = s.rewriter
		c.rewriter.Rewrite(string(b.text[:b.Parts[b.Answered].Text.From]), rewrite.Context{Mode: c.Mode, Schema: c.Schema, MultiStatements: true})
		c.own.Statements = c.own.Statements[:b.Answered]
		c.assigned = nil
		c.Done(0)
		t.addBatch(b, s.caps)
	}
	t.class = classUnsafe
	return b
}

// mayUseTransaction reports whether a transcript can need the batch's response.
func (b *Batch) mayUseTransaction() bool {
	begins := func(s statement.Statement) bool { return s.Begins || slices.Contains(s.Variables, "autocommit") }
	tx := &b.points[0].tx
	return tx.open() || !tx.autocommit() || slices.ContainsFunc(b.statements, begins)
}

// addBatch records the answered statements. Their response is the pending data.
func (t *Transcript) addBatch(b *Batch, caps uint32) {
	rest := bytes.Clone(t.bytes(t.pending()))
	for i := range b.Answered {
		before, after := &b.points[i], &b.points[i+1]
		var response []byte
		response, rest = protocol.CutResults(rest, after.response.Results, caps)
		class := classifyStatement(&b.statements[i], statement.NameOf(b.Parts[i].Text.Verb.Text))
		switch {
		case class == classLock: // its result has not been examined
			class = classUnsafe
		case class.recorded() && response == nil:
			class = classTooLarge
		}
		t.beginStatement(class, b.Payload(i), before)
		t.hash(response)
		t.endStatement(nil, after)
	}
}
