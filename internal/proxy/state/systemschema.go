package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

var systemSchema = statement.NameOf(systemschema.Name)

// protectSystemSchema returns a *wire.Error if the command visibly changes the mysql schema. The
// master would refuse such a change at commit, but would have to restart to roll it back.
func (c *Command) protectSystemSchema(server server) error {
	if !c.mayChangeSystemSchema() {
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
	refusal, err := rowsafety.Session{Schema: c.Schema, Mode: c.Mode, Query: in.query}.CheckSystemSchema(text)
	if err := unlessRefused(err); err != nil {
		return err
	}
	if err := in.restore(); err != nil || refusal == nil {
		return err
	}
	return refusal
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
