package rowsafety

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The kinds of row change, which are also the events that fire a trigger.
const (
	inserts = "insert"
	updates = "update"
	deletes = "delete"
)

// change is a possible modification of a table's rows.
type change struct {
	table  name
	event  string
	column string // the updated column in lowercase, for an update
}

// body summarizes the possible effects of a stored program's statements.
type body struct {
	changes  []change
	calls    []name   // called routines (see name.ofRoutine), including built-in functions
	assigned []string // the columns of NEW that a trigger assigns
	tables   []reference
}

// reference is a table in the FROM or UPDATE clause of a data-changing statement.
type reference struct {
	table name
	alias string // the alias, or else the table's name
}

// readBody summarizes the statements of a stored program. It does not parse the statements, but
// searches the whole text for keywords such as UPDATE and CALL.
func readBody(s sqltext.Tokens, schema string) *body {
	b := &body{}
	for i, t := range s {
		switch {
		case s.Is(i-1, ".", "@", "@@"):
		case t.Is("call"):
			n, _ := nameAt(s, i+1, schema)
			b.calls = append(b.calls, n.ofRoutine())
		case t.Is("delete"):
			b.delete(arguments(s, i), schema)
		case t.Is("update") && !s.Is(i-1, "for", "key"):
			b.update(arguments(s, i), schema)
		case t.Is("insert", "replace") && !s.Is(i+1, "("):
			b.insert(arguments(s, i), schema, t.Is("replace"))
		case t.IsName():
			n, next := nameAt(s, i, schema)
			if s.Is(next, "(") {
				b.calls = append(b.calls, n.ofRoutine())
			} else if t.Lower() == "new" && s.Is(i-1, "set", ",") && s.Is(next, "=", ":=") {
				b.assigned = append(b.assigned, strings.ToLower(n.name))
			}
		}
	}
	return b
}

func (n name) lower() name { return name{strings.ToLower(n.schema), strings.ToLower(n.name)} }

// ofRoutine normalizes the name of a routine, so that all spellings of that name compare equal.
func (n name) ofRoutine() name {
	return name{strings.ToLower(n.schema), sqltext.FoldRoutineName(n.name)}
}

// arguments returns the tokens of a statement after its verb, which is at index i. It skips
// modifiers such as IGNORE.
func arguments(s sqltext.Tokens, i int) sqltext.Tokens {
	i = s.SkipAny(i+1, "low_priority", "high_priority", "delayed", "quick", "ignore", "into")
	return before(s.From(i), ";")
}

// before returns the tokens up to the first occurrence of any given keyword. It ignores keywords
// inside parentheses.
func before(s sqltext.Tokens, words ...string) sqltext.Tokens {
	if i := s.Find(0, words...); i >= 0 {
		return s[:i]
	}
	return s
}

// references reads a list of joined tables.
func references(s sqltext.Tokens, schema string) (list []reference) {
	for i := 0; i < len(s); {
		if s.Is(i, "(") && !s.Is(i+1, "select", "with", "values", "table") {
			list = append(list, references(s[i+1:max(s.SkipParentheses(i)-1, i+1)], schema)...)
		} else if table, next := nameAt(s, i, schema); next > i {
			r := reference{table, table.name}
			if next = s.Skip(next, "as"); s.At(next).IsName() && !s.Is(next, "join", "straight_join", "inner", "cross", "left", "right",
				"natural", "on", "using", "use", "ignore", "force", "partition") {
				r.alias = s[next].Value()
			}
			list = append(list, r)
		}
		if i = s.Find(i, ",", "join", "straight_join") + 1; i == 0 {
			break
		}
	}
	return list
}

// add records a change to one table of a statement, which is selected from the list by its alias.
// If the alias is empty, add records the change for every table in the list.
func (b *body) add(tables []reference, alias, event, column string) {
	for _, r := range tables {
		if alias == "" || strings.EqualFold(alias, r.alias) {
			b.changes = append(b.changes, change{r.table, event, column})
			if !slices.Contains(b.tables, r) {
				b.tables = append(b.tables, r)
			}
		}
	}
}

func (b *body) delete(s sqltext.Tokens, schema string) {
	s = before(s, "where", "order", "limit")
	separator := "from"
	if s.Is(0, "from") {
		s, separator = s[1:], "using"
	}
	targets := before(s, separator)
	if len(targets) == len(s) {
		b.add(references(s, schema), "", deletes, "")
		return
	}
	for _, target := range references(targets, schema) {
		b.add(references(s[len(targets)+1:], schema), target.table.name, deletes, "")
	}
}

func (b *body) update(s sqltext.Tokens, schema string) {
	tables := before(s, "set")
	b.assignments(before(s.From(len(tables)+1), "where", "order", "limit"), references(tables, schema))
}

func (b *body) insert(s sqltext.Tokens, schema string, replace bool) {
	table, _ := nameAt(s, 0, schema)
	tables := []reference{{table, table.name}}
	b.add(tables, "", inserts, "")
	if replace {
		b.add(tables, "", deletes, "")
	}
	if i := s.Find(0, "update"); s.Is(i-1, "key") {
		b.assignments(s[i+1:], tables)
	}
}

func (b *body) assignments(s sqltext.Tokens, tables []reference) {
	for _, assignment := range s.Split(",") {
		target := before(assignment, "=", ":=")
		b.add(tables, target.At(len(target)-3).Value(), updates, strings.ToLower(target.At(len(target)-1).Value()))
	}
}
