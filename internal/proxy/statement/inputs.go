package statement

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Inputs lists the session values that a text or a stored program may read before it has set them. It does not
// cover dynamic SQL, or the programs that the text uses. Names are in lowercase.
type Inputs struct {
	// Values can hold ReadsInsertID, ReadsRowCount and ReadsFoundRows. LAST_INSERT_ID() is also an input unless
	// each of Inserts generates an ID.
	Values  Effects
	Inserts []*PlainInsert
	// Variables lists user variables. Arguments are inputs too, except for an OUT parameter.
	Variables   []string
	Arguments   []Argument
	AnyVariable bool

	// Schema is the default schema, or "" if it is not known. This package does not set it.
	Schema string
	// Procedure is a procedure's own name. In and Out say which of its parameters have the modes IN and OUT.
	Procedure   string
	In, Out     []bool
	FinalCommit FinalCommit
	// NewColumns are the columns of the new row that a BEFORE INSERT trigger mentions.
	NewColumns []string
	// Stored and Access are set for a stored program, and Routine for a procedure or a function.
	Stored, Routine bool
	Access          Access
}

// Argument is a user variable that is passed to a procedure.
type Argument struct {
	Procedure, Variable string
	Position            int
}

// InputsOf analyzes a client's text. It also returns the user variables that are certainly assigned or among the
// inputs if the text succeeds. It costs much more than Analyze.
func InputsOf(script *sqltext.Script) (in *Inputs, assigned []string) {
	f := newFlow()
	if script.Truncated {
		f.giveUp()
	}
	for _, s := range script.Parts() {
		f.statement(syntax.Parse(s))
	}
	return &f.Inputs, slices.Collect(maps.Keys(f.known.variables))
}

// condition records what an expression reads.
func (f *flow) condition(s sqltext.Tokens) {
	f.values(s)
	f.variables(s)
}

// values records the reads of values such as LAST_INSERT_ID(), and of all user variables at once.
func (f *flow) values(s sqltext.Tokens) {
	for i, t := range s {
		switch {
		case !t.IsName():
		case s.Is(i-1, "@@") || (s.Is(i-3, "@@") && s.Is(i-1, ".")):
			f.read(variableReads(t.Lower()) & ReadsInsertID)
		case s.Match(i+1, "(", ")"):
			f.read(valueFunctions[t.Lower()])
		case NameOf(t.Value()) == UserVariablesTable:
			f.AnyVariable = true
		}
	}
}

// expressions records what a statement reads, and returns the user variables that it certainly
// assigns.
func (f *flow) expressions(outline *syntax.Statement) (assigned []string) {
	s := outline.Tokens
	f.values(s)
	if s.Is(0, "show") && s.Find(1, "variables") > 0 {
		f.read(ReadsInsertID)
	}
	switch {
	case outline.Unknown:
		f.variables(s)
		return nil
	case outline.Kind == syntax.Call:
		return f.call(outline.Calls[0])
	case s.Is(0, "set", "get"):
		return f.assignments(s)
	}
	into := f.variables(s)
	if returnsOneRow(s) {
		return into
	}
	return nil
}

// UserVariablesTable is the table of the Performance Schema that shows user variables.
var UserVariablesTable = NameOf("user_variables_by_thread")

// ListsUserVariables reports whether a statement is a query for only the names in UserVariablesTable, without
// functions or variables.
func ListsUserVariables(s *syntax.Statement) bool {
	if s.Unknown || len(s.Tables) != 1 || !s.Tokens.Match(0, "select", "variable_name", "from") ||
		!strings.EqualFold(s.Tables[0].Schema+"."+s.Tables[0].Name.Name, "performance_schema.user_variables_by_thread") {
		return false
	}
	return len(s.Blocks) == 1 && s.Main.Into == nil && s.Main.Locks == nil && findKeyword(s.Tokens, "(", "@", "@@") < 0
}

var valueFunctions = map[string]Effects{"last_insert_id": ReadsInsertID, "row_count": ReadsRowCount, "found_rows": ReadsFoundRows}

func (f *flow) read(value Effects) {
	switch {
	case value&^f.known.values == 0:
	case value == ReadsInsertID && len(f.known.inserts) > 0:
		f.Inserts = append(f.Inserts, f.known.inserts...)
		f.known.values |= value
	default:
		f.Values |= value
	}
}

func (f *flow) call(c syntax.Routine) (assigned []string) {
	for position, a := range elements(c.Arguments) {
		name := a.At(1).Lower()
		if len(a) != 2 || !a.Is(0, "@") || !IsComparable(name) || f.known.variables[name] {
			f.variables(a)
			continue
		}
		f.Arguments = append(f.Arguments, Argument{c.Tokens[len(c.Tokens)-1].Lower(), name, position})
		assigned = append(assigned, name)
	}
	return assigned
}

// assignments follows SET or GET DIAGNOSTICS. The latter assigns nothing for a condition that does not exist.
func (f *flow) assignments(s sqltext.Tokens) (assigned []string) {
	for _, a := range s[1:].Split(",") {
		at := a.Find(0, "=", ":=")
		if !a.Is(at-2, "@") {
			f.variables(a)
			continue
		}
		f.variables(a[:at-2])
		f.variables(a[at:])
		if s.Is(0, "set") || f.inHandler() || s.Find(1, "condition") < 0 {
			assigned = append(assigned, a[at-1].Lower())
		}
	}
	return assigned
}

func (f *flow) inHandler() bool {
	return slices.ContainsFunc(f.blocks, func(b block) bool { return b.handler })
}

// variables records the user variables that the tokens read, and returns those of an INTO list.
func (f *flow) variables(s sqltext.Tokens) (into []string) {
	initialized, inList := initializedIn(s), false
	for i := range s {
		if before := s.At(i - 1).Kind; !s.Is(i, "@") || before == sqltext.String || before == sqltext.Quoted { // as in an account's name
			continue
		}
		name := s.At(i + 1).Lower()
		inList = s.Is(i-1, "into") || (inList && s.Is(i-1, ",") && s.Is(i-3, "@"))
		switch {
		case inList:
			into = append(into, name)
		case s.Is(i+2, ":="):
		case !IsComparable(name):
			f.AnyVariable = true
		case !f.known.variables[name] && !initialized[name]:
			f.Variables = append(f.Variables, name)
		}
	}
	return into
}

// initializedIn returns the user variables that a statement sets before it evaluates its rows: the fields of LOAD
// DATA, and the constants of a derived table such as (SELECT @rank := 0).
func initializedIn(s sqltext.Tokens) map[string]bool {
	names := map[string]bool{}
	inTables := []bool{false} // for each level of parentheses
	fields := s.Is(0, "load")
	for i, t := range s {
		level := len(inTables) - 1
		switch {
		case t.Is("@") && fields:
			names[s.At(i+1).Lower()] = true
		case t.Is("("):
			if inTables[level] && s.Is(i-1, "from", "join", ",") && s.Match(i+1, "select", "@") {
				addConstants(names, s[i+2:s.SkipParentheses(i)-1])
			}
			inTables = append(inTables, false)
		case t.Is(")") && level > 0:
			inTables = inTables[:level]
		case t.Is("from", "update", "select", "where", "by", "set"):
			inTables[level] = t.Is("from") || (t.Is("update") && i == 0)
			fields = fields && !s.Is(i-1, ")") && !s.Is(i+2, "=")
		}
	}
	return names
}

func addConstants(names map[string]bool, list sqltext.Tokens) {
	if list.Find(0, "from", "where", "having", "limit") >= 0 {
		return
	}
	for _, a := range list.Split(",") {
		if a.Is(0, "@") && a.Is(2, ":=") && literal(a[3:]).Kind != sqltext.End {
			names[a[1].Lower()] = true
		}
	}
}

// returnsOneRow reports whether a query certainly has a row.
func returnsOneRow(s sqltext.Tokens) bool {
	aggregates := s.Is(1, "count", "sum", "min", "max", "avg") && s.Is(2, "(")
	return s.Is(0, "select") && s.Find(1, "group", "having", "limit", "over", "except", "intersect") < 0 &&
		(aggregates || s.Find(1, "from", "where") < 0)
}

// VariableUse says what stored programs may do with a user variable that they assign.
type VariableUse struct {
	Overwritten bool // see Program.Overwritten
	Read        bool // it is among the inputs of a program
}
