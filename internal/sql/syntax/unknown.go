package syntax

import (
	"iter"
	"slices"
)

// A guard must also judge a statement that is Unknown: a fragment of dynamic SQL, the beginning of
// a long text, or a body whose quotes information_schema has lost. The methods in this file are
// exact for a known statement, and report too much for an Unknown one.

// MayChange returns the tables whose rows the statement or a nested one may change. If a table has
// the role Updates and no Updated columns, any of its columns may be assigned.
func (s *Statement) MayChange() []Table {
	changed := slices.Collect(s.AllTables(Changes))
	switch {
	case !s.Unknown:
		return changed
	case s.Kind == Update && len(s.Assignments) > 0:
		if s.Main.Where != nil && len(changed) > 0 {
			return changed
		}
		var joined []Table
		for _, i := range s.joinedIn(s.Main) {
			joined = append(joined, Table{Name: s.Tables[i].Name, Role: Updates})
		}
		return joined
	case s.Kind == Delete && s.Main.Where == nil:
	case s.IsWrite() && len(changed) > 0:
		if s.Kind == Insert && s.Tokens.Find(0, "update") > 0 {
			changed[0].Role, changed[0].Updated = Inserts|Updates, nil
		}
		return changed
	}
	return s.namesInWrites()
}

// namesInWrites takes each name between the verb of a write and the next semicolon for its target.
func (s *Statement) namesInWrites() (tables []Table) {
	var role Role
	for i, t := 0, s.Tokens; i < len(t); i++ {
		switch {
		case t.Is(i, ";"):
			role = 0
		case t.Match(i, "update") && !t.Is(i-1, "for"):
			role |= Updates
		case t.Match(i, "delete"):
			role |= Deletes
		case t.Match(i, "insert") && !t.Is(i+1, "("), t.Match(i, "load") && t.Is(i+1, "data", "xml"):
			role |= Inserts
		case t.Match(i, "replace") && !t.Is(i+1, "("):
			role |= Inserts | Deletes
		case role != 0 && t[i].IsName() && !t.Is(i, "from", "into", "set", "using"):
			n := s.nameAt(i)
			tables = append(tables, Table{Name: n, Role: role})
			i += len(n.Tokens) - 1
		}
	}
	return tables
}

// MayCall returns the routines that the statement or a nested one may call.
func (s *Statement) MayCall() iter.Seq[Routine] {
	if !s.Unknown {
		return s.AllCalls()
	}
	return func(yield func(Routine) bool) {
		for i, n := range s.names() {
			procedure := s.Tokens.Match(i-1, "call")
			if (procedure || s.Tokens.Is(i+len(n.Tokens), "(")) && !yield(Routine{Name: n, Procedure: procedure}) {
				return
			}
		}
	}
}

// MayName returns the tables and routines that the statement or a nested one may name.
func (s *Statement) MayName() (names []Name) {
	if s.Unknown {
		for _, n := range s.names() {
			names = append(names, n)
		}
		return names
	}
	for t := range s.AllTables(AnyRole) {
		names = append(names, t.Name)
	}
	for c := range s.AllCalls() {
		names = append(names, c.Name)
	}
	return names
}

// names returns all identifiers and keywords, each with the index of its first token.
func (s *Statement) names() iter.Seq2[int, Name] {
	return func(yield func(int, Name) bool) {
		for i := 0; i < len(s.Tokens); i++ {
			if !s.Tokens[i].IsName() || s.Tokens.Is(i-1, "@", "@@") {
				continue
			}
			n := s.nameAt(i)
			if !yield(i, n) {
				return
			}
			i += len(n.Tokens) - 1
		}
	}
}

func (s *Statement) nameAt(i int) Name {
	schema, name, next := s.Tokens.QualifiedName(i)
	return Name{schema, name, s.Tokens[i:next]}
}
