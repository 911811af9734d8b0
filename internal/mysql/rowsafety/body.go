package rowsafety

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// The kinds of row change, which are also the events that fire a trigger.
const (
	inserts = "insert"
	updates = "update"
	deletes = "delete"
)

// anyColumn stands for all columns in an update that could not be read.
const anyColumn = ""

// change is a possible modification of a table's rows.
type change struct {
	table  schema.Name
	event  string
	column string // the updated column in lowercase, for an update
}

// body summarizes the possible effects of a stored program's statements.
type body struct {
	changes  []change
	calls    []schema.Name // called routines (see ofRoutine), including built-in functions
	assigned []string      // the columns of NEW that a trigger assigns
}

// readBody summarizes the body of a stored program, as the data dictionary shows it.
func readBody(tokens sqltext.Tokens, schema string) *body {
	s := syntax.ParseBody(tokens)
	s.Tokens = tokens // also those after a part that cannot be read
	return bodyOf(s, schema)
}

// bodyOf summarizes the body of a stored program, which is nil if it is not written in SQL.
func bodyOf(s *syntax.Statement, schema string) *body {
	if s == nil {
		return &body{}
	}
	b := &body{changes: changesOf(s.MayChange(), schema)}
	for call := range s.MayCall() {
		b.calls = append(b.calls, ofRoutine(qualified(call.Name, schema)))
	}
	for nested := range s.All() {
		for _, a := range nested.Assignments {
			if nested.Kind == syntax.Set && strings.EqualFold(a.Qualifier(), "new") {
				b.assigned = append(b.assigned, a.Column())
			}
		}
	}
	if s.Unknown {
		b.assigned = []string{anyColumn}
	}
	return b
}

// changesOf lists the distinct changes that a statement makes to the given tables.
func changesOf(tables []syntax.Table, schema string) (changes []change) {
	for _, t := range tables {
		table := qualified(t.Name, schema)
		if t.Role&syntax.Inserts != 0 {
			changes = append(changes, change{table, inserts, ""})
		}
		if t.Role&syntax.Deletes != 0 {
			changes = append(changes, change{table, deletes, ""})
		}
		if t.Role&syntax.Updates != 0 && len(t.Updated) == 0 {
			changes = append(changes, change{table, updates, anyColumn})
		}
		for _, column := range distinct(t.Updated) {
			changes = append(changes, change{table, updates, column})
		}
	}
	return distinct(changes)
}

// distinct returns the first occurrence of each element.
func distinct[T comparable](list []T) (first []T) {
	if len(list) < 2 {
		return slices.Clip(list)
	}
	seen := map[T]bool{}
	for _, element := range list {
		if !seen[element] {
			seen[element] = true
			first = append(first, element)
		}
	}
	return first
}

// qualified gives an unqualified name the given schema.
func qualified(n syntax.Name, in string) schema.Name {
	return schema.Name{Schema: cmp.Or(n.Schema, in), Name: n.Name}
}

// ofRoutine normalizes the name of a routine, so that all spellings of that name compare equal.
func ofRoutine(n schema.Name) schema.Name {
	return schema.Name{Schema: strings.ToLower(n.Schema), Name: sqltext.FoldRoutineName(n.Name)}
}
