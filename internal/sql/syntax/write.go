package syntax

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// insert reads an INSERT or a REPLACE.
func (p *parser) insert() {
	s, role := p.current, Inserts
	s.Kind = Insert
	if p.is("replace") {
		s.Kind, role = Replace, Inserts|Deletes
	}
	p.at = p.tokens.SkipAny(p.at+1, "low_priority", "high_priority", "delayed")
	s.Ignore = p.accept("ignore")
	p.accept("into")
	if !p.table(role) {
		return
	}
	s.Tables[0].Hinted = p.partitions()
	if p.is("(") && !p.atQuery() {
		s.Columns = p.inParentheses(nil)
	}
	p.insertedRows()
	if p.accept("as") { // a row alias, with optional names of columns
		p.skipTo("on")
	}
	if p.acceptAll("on", "duplicate", "key", "update") {
		s.OnDuplicate = p.assignments(atComma)
		for _, a := range s.OnDuplicate {
			s.Tables[0].update(a)
		}
	}
}

// insertedRows reads the VALUES list, the SET clause or the query of an INSERT.
func (p *parser) insertedRows() {
	s := p.current
	switch {
	case p.accept("set"):
		s.Assignments = p.assignments(atComma | atClause | atAlias)
	case p.is("values") && p.tokens.Is(p.at+1, "row") && p.continuesAsQuery():
		s.Source = p.source()
	case p.accept("values", "value"):
		for more := true; more; more = p.accept(",") {
			p.accept("row")
			s.Rows = append(s.Rows, p.inParentheses(func() { p.expression(0) }))
		}
	default:
		s.Source = p.source()
	}
}

// continuesAsQuery reports whether a set operation or a clause follows the list of VALUES ROW(...)
// that begins at the current token.
func (p *parser) continuesAsQuery() bool {
	t, i := p.tokens, p.at
	for t.Is(i, "values", ",") && t.Is(i+1, "row") && t.Is(i+2, "(") && p.groups[i+2].end > 0 {
		i = int(p.groups[i+2].end) + 1
	}
	return t.Is(i, "union", "except", "intersect", "order", "limit")
}

func (t *Table) update(a Assignment) {
	t.Role = t.Role&^Reads | Updates
	t.Updated = append(t.Updated, a.Column())
}

// isCalled reports whether a qualifier or a target of a DELETE can mean the table. It ignores case,
// as the server does with lower_case_table_names, unless exact is set.
func (t *Table) isCalled(n Name, exact bool) bool {
	equal := strings.EqualFold
	if exact {
		equal = func(a, b string) bool { return a == b }
	}
	return equal(cmp.Or(t.Alias, t.Name.Name), n.Name) && (n.Schema == "" || t.Schema == "" || equal(t.Schema, n.Schema))
}

// joinedIn returns the indexes of the tables that a block joins.
func (s *Statement) joinedIn(b *QueryBlock) (indexes []int) {
	for i, t := range s.Tables {
		if t.Block == b {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// called returns those of the given tables that a name can mean.
func (s *Statement) called(indexes []int, n Name) (found []int) {
	for _, exact := range []bool{true, false} {
		found = slices.DeleteFunc(slices.Clone(indexes), func(i int) bool { return !s.Tables[i].isCalled(n, exact) })
		if len(found) > 0 {
			break
		}
	}
	return found
}

// beginChange begins the block of an UPDATE or a DELETE.
func (p *parser) beginChange(kind Kind) *QueryBlock {
	b := p.beginBlock(Outermost, "low_priority", "quick", "ignore")
	p.current.Kind, p.current.Ignore = kind, b.Verb.Find(1, "ignore") > 0
	return b
}

// endChange reads the last clauses of an UPDATE or a DELETE. It returns the indexes of the joined
// tables, or nothing if there are too many.
func (p *parser) endChange(b *QueryBlock) []int {
	p.clauses()
	p.block, p.position = nil, Outermost
	if b.Joined > maxJoined {
		return nil
	}
	return p.current.joinedIn(b)
}

func (p *parser) update() {
	s, b := p.current, p.beginChange(Update)
	p.from()
	if p.expect("set") {
		s.Assignments = p.assignments(atComma | atClause)
	}
	joined := p.endChange(b)
	for _, a := range s.Assignments {
		targets := joined
		if qualifier := a.Qualifier(); qualifier != "" {
			targets = s.called(joined, Name{Schema: a.Target.At(len(a.Target) - 5).Value(), Name: qualifier})
		}
		if len(targets) == 0 || len(a.Value) == 0 {
			p.fail()
		}
		for _, i := range targets {
			s.Tables[i].update(a)
		}
	}
}

func (p *parser) delete() {
	s, b := p.current, p.beginChange(Delete)
	var targets []Name
	if !p.accept("from") {
		targets = p.deleteTargets()
		p.expect("from")
	} else if p.listsTargets() {
		targets = p.deleteTargets()
		p.expect("using")
	}
	p.from()
	joined := p.endChange(b)
	if targets == nil && len(joined) == 1 {
		s.Tables[joined[0]].Role = Deletes
		return
	}
	found := len(targets) > 0
	for _, target := range targets {
		called := s.called(joined, target)
		found = found && len(called) > 0
		for _, i := range called {
			s.Tables[i].Role = Deletes
		}
	}
	if !found {
		p.fail()
	}
}

// listsTargets reports whether the tokens after DELETE FROM are the list before USING.
func (p *parser) listsTargets() bool {
	_, _, next := p.tokens.QualifiedName(p.at)
	return p.tokens.Is(next, ".", ",", "using")
}

// deleteTargets reads the list of the tables from which a multiple-table DELETE deletes.
func (p *parser) deleteTargets() (targets []Name) {
	for more := true; more; more = p.accept(",") {
		n, ok := p.name()
		if !ok {
			break
		}
		p.acceptAll(".", "*")
		targets = append(targets, n)
	}
	return targets
}

// SoleTarget returns the table of the most common writes, "UPDATE t [alias] SET" and "DELETE FROM t
// [alias] WHERE", without allocating an outline. The name lacks its schema. For any other
// statement, ok is false.
func SoleTarget(s *sqltext.Statement) (table string, ok bool) {
	rest := s.Rest
	if !s.Verb.Is("update") && (!s.Verb.Is("delete") || !rest.Next().Is("from")) {
		return "", false
	}
	name, next := rest.Next(), rest.Next()
	if next.Is(".") {
		name, next = rest.Next(), rest.Next()
	}
	if next.IsName() && !next.Is("set", "where") {
		next = rest.Next()
	}
	return name.Value(), name.IsName() && !name.Is("low_priority", "ignore") && next.Is("set", "where")
}

// load reads LOAD DATA or LOAD XML after these words.
func (p *parser) load() {
	s, role := p.current, Inserts
	s.Kind = Load
	p.skipTo("into")
	if p.tokens.Is(p.at-1, "replace") {
		role |= Deletes
	}
	s.Ignore = p.tokens.Is(p.at-1, "ignore")
	if !p.expect("into") || !p.expect("table") || !p.table(role) {
		return
	}
	for p.skipTo("set") {
		p.at++
		if !p.tokens.Is(p.at-2, "character", "char") {
			s.Assignments = p.assignments(atComma)
		}
	}
}
