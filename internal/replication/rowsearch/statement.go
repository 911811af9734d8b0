package rowsearch

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Effect is what a logged statement may have done to a table.
type Effect struct {
	// Mentioned reports that the statement names the table or drops its schema.
	Mentioned bool
	// Replaced reports that rows were removed or exchanged without row events: the table or one of
	// its partitions was dropped, truncated or renamed.
	Replaced bool
	// Written reports that DML logged in statement format may have changed the table.
	Written bool
	// Removed lists the columns that were dropped or renamed. Modified lists the columns that were
	// redefined.
	Removed, Modified []string
}

// Statement is a parsed statement from the log.
type Statement struct {
	schema string
	writes bool // it is DML, which can also change a table that it only reads, through a trigger or a function
	// parses holds one parsed form of the statement for each sql_mode that can affect parsing.
	parses []parse
}

// parse is a statement as the server parses it under one sql_mode.
type parse struct {
	references []syntax.Reference
	ddl        ddl.Statement // its names are qualified
}

// ParseStatement parses a statement that ran with the given default schema.
func ParseStatement(schema, text string) Statement {
	modes := []sqltext.Mode{{}}
	if strings.ContainsAny(text, `"\`) {
		modes = append(modes, sqltext.Mode{ANSIQuotes: true}, sqltext.Mode{NoBackslashEscapes: true}, sqltext.Mode{ANSIQuotes: true, NoBackslashEscapes: true})
	}
	heading := syntax.HeadingOf(text, sqltext.Mode{})
	s := Statement{schema: schema, writes: heading.IsWrite() || heading.Is("with")}
	for _, mode := range modes {
		d := ddl.ParseHead(text, mode, len(text))
		d.Resolve(schema, nil)
		s.parses = append(s.parses, parse{syntax.ParseWhole(text, mode).References(), d})
	}
	return s
}

// DropsForeignKeyOf returns the table of an ALTER TABLE that may drop a foreign key.
func (s Statement) DropsForeignKeyOf() (name ddl.Name, drops bool) {
	for _, r := range s.parses {
		if r.ddl.Has(ddl.DropForeignKey, ddl.DropConstraint) {
			return r.ddl.Table(), true
		}
	}
	return name, false
}

// EffectOn returns the statement's effect on the named table. If an effect is possible but
// uncertain, EffectOn includes it.
func (s Statement) EffectOn(schema, table string) Effect {
	return s.effect(func(n ddl.Name) bool { return n.MayBe(schema, table) })
}

// effect returns the statement's effect on the tables for which matches returns true.
func (s Statement) effect(matches func(ddl.Name) bool) Effect {
	var e Effect
	for _, r := range s.parses {
		switch d := r.ddl; {
		case d.Is(ddl.Drop, ddl.Database):
			if d.Unknown || matches(d.Object()) {
				e.Mentioned, e.Replaced = true, true
			}
		case d.Unknown && s.mentions(r, matches):
			e.Mentioned, e.Replaced = true, true
		case slices.ContainsFunc(d.Tables(), matches):
			e.add(d)
		case s.mentions(r, matches):
			e.Mentioned = true
			e.Written = e.Written || s.writes
		}
	}
	return e
}

// mentions reports whether the statement may refer to a table for which matches returns true.
func (s Statement) mentions(r parse, matches func(ddl.Name) bool) bool {
	return slices.ContainsFunc(r.references, func(n syntax.Reference) bool {
		return n.Kind == ddl.Table && matches(ddl.Name{Schema: cmp.Or(n.Schema, s.schema), Name: n.Name})
	})
}

// add records the effect of DDL that changes the table.
func (e *Effect) add(d ddl.Statement) {
	e.Mentioned = true
	e.Replaced = e.Replaced || d.Verb == ddl.Truncate || (d.Is(ddl.Drop, ddl.Table) && !d.Temporary) || len(d.Renames) > 0 ||
		d.Has(ddl.ExchangePartition, ddl.ClearPartition, ddl.TransferTablespace)
	for _, c := range d.Clauses {
		switch {
		case c.Op == ddl.ModifyColumn && strings.EqualFold(c.Name, c.NewName):
			e.Modified = append(e.Modified, c.Name)
		case c.Op == ddl.ModifyColumn, c.Op == ddl.RenameColumn, c.Op == ddl.DropColumn:
			e.Removed = append(e.Removed, c.Name)
		}
	}
}

// ParseXA splits an XA statement, as the server logs it, into its verb and its XID.
func ParseXA(text string) (verb, xid string, ok bool) {
	rest, ok := strings.CutPrefix(text, "XA ")
	if !ok {
		return "", "", false
	}
	verb, xid, _ = strings.Cut(strings.TrimSuffix(rest, " ONE PHASE"), " ")
	return verb, strings.ToLower(xid), true
}
