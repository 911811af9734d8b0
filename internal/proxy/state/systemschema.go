package state

import (
	"slices"
	"sort"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

var systemSchema = statement.NameOf(systemschema.Name)

// protectSystemSchema returns a *wire.Error if the command visibly changes the mysql schema. The
// master would refuse such a change at commit, but would have to restart to roll it back.
func (c *Command) protectSystemSchema(server server, programs Programs) error {
	dynamic := c.Analysis.Has(statement.Call) && c.Indirect(programs)&statement.RunsDynamicSQL != 0
	if !dynamic && !c.mayChangeSystemSchema() {
		return nil
	}
	text := c.Text
	if statement.MayBeGlobal(text) {
		if g := statement.ParseGlobal(text, c.Mode); g != nil && g.Component { // it changes a setting, and never reaches the server
			return nil
		}
	}
	if c.Analysis.Kind() == statement.Insert { // the rows can be many, and do not matter
		const enough = 32
		if head := sqltext.Head(text, c.Mode, enough); len(head) == enough {
			text = text[:head[enough-1].To()]
		}
	}
	in := inspection{session: c.session, server: server}
	check := rowsafety.Session{Schema: c.Schema, Mode: c.Mode, Query: in.query, Dynamic: dynamic}.CheckSystemSchema
	refusal, err := check(text)
	allowed := 0
	if refusal != nil && err == nil && c.Code() == wire.ComQuery && c.session.multi {
		allowed, refusal, err = allowedPrefix(text, c.Mode, check)
	}
	if err := unlessRefused(err); err != nil {
		return err
	}
	if err := in.restore(); err != nil || refusal == nil {
		return err
	}
	if allowed > 0 {
		return &Shortened{slices.Concat(c.payload[:len(c.payload)-len(c.Text)+allowed], []byte(signalText(refusal)))}
	}
	return refusal
}

// Shortened is returned by Admit if a statement after the first is refused. Like the server, the
// proxy executes the earlier statements: the caller must dispatch Payload instead of the command.
type Shortened struct{ Payload []byte }

func (*Shortened) Error() string { return "a later statement of the command is refused" }

// allowedPrefix finds the first statement that check refuses in a refused text. It returns the length
// of the text before that statement, and the refusal.
func allowedPrefix(text string, mode sqltext.Mode, check func(string) (*wire.Error, error)) (length int, refusal *wire.Error, err error) {
	tokens := sqltext.Tokenize(text, mode)
	var ends []int // the offset after each statement and its semicolon
	next := 0
	for _, s := range rewrite.Split(tokens) {
		if next += len(s) + 1; next < len(tokens) {
			ends = append(ends, tokens[next-1].To())
		}
	}
	ends = append(ends, len(text))
	first := sort.Search(len(ends)-1, func(i int) bool {
		refused, failed := check(text[:ends[i]])
		return refused != nil || failed != nil
	})
	if refusal, err = check(text[:ends[first]]); first > 0 {
		length = ends[first-1]
	}
	return length, refusal, err
}

// mayChangeSystemSchema is a cheap test that excludes almost all commands.
func (c *Command) mayChangeSystemSchema() bool {
	switch a := c.Analysis; {
	case a.Has(statement.Prepare):
		return true
	case a.Has(statement.Other, statement.Compound, statement.CreateTemporary, statement.DropTable, statement.RenameTable):
		lower := strings.ToLower(c.Text) // the analysis omits the names in a stored program
		if slices.ContainsFunc([]string{systemschema.Name, "install", "soname", "grant"}, func(word string) bool { return strings.Contains(lower, word) }) {
			return true
		}
	case !a.Has(statement.Insert, statement.Update):
		return false
	}
	return strings.EqualFold(c.Schema, systemschema.Name) || slices.Contains(c.Analysis.Names, systemSchema)
}
