package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Writes describes the parts of a text that a server with super_read_only could refuse. Such a
// server accepts changes to temporary tables and to the Performance Schema.
type Writes struct {
	// Certain is set if the text has a statement that a server with super_read_only always refuses.
	Certain bool
	// Logged is set if the text has a statement that even a server with super_read_only can write to
	// its binary log, such as FLUSH STATUS.
	Logged bool
	// Effects can hold MayWrite and EnablesWrites.
	Effects Effects
	// Tables lists the tables that the text changes, except the temporary tables that it creates
	// itself. A read-only server accepts the text only if all listed tables are existing temporary
	// tables.
	Tables []Table
	// Names are the identifiers and routine calls in the text, any of which may refer to a stored
	// program. Calls is set if the text has a CALL statement.
	Names []Name
	Calls bool
}

// WritesOf analyzes the statements of a command.
func WritesOf(text string, mode sqltext.Mode) Writes {
	w := writeScanner{blocks: [][]Table{nil}}
	lexer := sqltext.NewLexer(text, mode)
	var s sqltext.Tokens
	for {
		switch t := lexer.Next(); {
		case t.Kind == sqltext.End:
			w.clientStatement(s)
			return w.Writes
		case t.Text == ";":
			w.clientStatement(s)
			s = s[:0]
		case len(s) < maxTokens, t.IsName(), t.Is("(", ".") && s[len(s)-1].IsName(): // beyond the limit, keep only what a call needs
			s = append(s, t)
		}
	}
}

// ProgramEffects reports the effects of the stored programs with the given names. The result is incomplete while
// definitions are being read.
type ProgramEffects interface {
	Effects(names []Name) (effects Effects, complete bool)
}

// MayChangeData reports whether a text, or a stored program that it uses, may change data or lock rows for a
// change. If programs is nil, only the text itself counts.
func MayChangeData(text string, mode sqltext.Mode, programs ProgramEffects) bool {
	w := WritesOf(text, mode)
	indirect, complete := Effects(0), true
	if programs != nil {
		indirect, complete = programs.Effects(w.Names)
	}
	return w.Certain || w.Logged || len(w.Tables) > 0 || (w.Calls && !complete) || (w.Effects|indirect)&MayWrite != 0
}

// CallName returns the Name that represents a call of the given routine. The routine's writes are
// recorded under the same Name. It differs from NameOf(routine), so that a table or a column with
// the same name is not mistaken for a call.
func CallName(procedure bool, routine string) Name {
	if procedure {
		return NameOf(routine) ^ 0x5a5a5a00
	}
	return NameOf(routine) ^ 0x3c3c3c00
}

// appendCallNames appends the name hashes under which a routine is recorded, for a call or for a
// definition. If the routine's name is not ASCII, it also appends the hash of the name without
// accents, because the server ignores accents in routine names.
func appendCallNames(names []Name, procedure bool, routine string) []Name {
	if !charset.IsASCII(routine) {
		names = appendName(names, CallName(procedure, sqltext.FoldRoutineName(routine)))
	}
	return appendName(names, CallName(procedure, routine))
}

// writesOfProgram returns the effects and the sorted names of a routine or view, given its
// definition.
func writesOfProgram(definition *syntax.Statement, afterName sqltext.Tokens) (Effects, []Name) {
	w := writeScanner{program: true, blocks: [][]Table{nil}}
	for _, s := range afterName.Parts() {
		w.expressions(s)
	}
	w.branches(definition)
	if definition.Unknown {
		w.Effects |= MayWrite
	}
	if w.Certain || len(w.Tables) > 0 {
		w.Effects |= MayWrite
	}
	slices.Sort(w.Names)
	return w.Effects, slices.Clip(slices.Compact(w.Names))
}

// writeScanner collects the Writes of a sequence of statements.
type writeScanner struct {
	Writes
	program bool // the statements are the body of a stored program
	// blocks holds the temporary tables that have certainly been created, for each enclosing block
	// or branch of a compound statement.
	blocks [][]Table
	// rebound is set after a statement that can change which table a name refers to.
	rebound bool
}

func (w *writeScanner) clientStatement(s sqltext.Tokens) {
	w.expressions(s)
	if s.Is(0, "select") { // only its expressions can write
		return
	}
	if len(s) >= maxTokens && s.Is(0, "insert", "replace") {
		if head := InsertHead(s); head != nil {
			s = head
		}
	}
	w.statement(syntax.Parse(s))
}

// branches adds the nested statements. A temporary table that was created in a block or branch is
// forgotten when that ends.
func (w *writeScanner) branches(s *syntax.Statement) {
	for _, branch := range s.Branches {
		w.blocks = append(w.blocks, nil)
		for _, nested := range branch.Body {
			w.statement(nested)
		}
		w.blocks = w.blocks[:len(w.blocks)-1]
	}
}

func (w *writeScanner) statement(outline *syntax.Statement) {
	s := outline.Tokens
	w.Logged = w.Logged || (s.Is(0, "flush", "analyze", "optimize", "repair") && !s.Is(1, "local", "no_write_to_binlog"))
	switch {
	case outline.IsWrite():
		w.write(outline)
	case s.Match(0, "drop", "prepare"), s.Match(0, "alter", "instance", "reload"), outline.Kind == syntax.Explain:
	case s.Is(0, "create", "alter", "drop", "rename", "truncate", "analyze", "optimize", "repair"):
		w.definition(ddl.Parse(s))
	case outline.Branches != nil:
		w.branches(outline)
	case s.Is(0, "grant", "revoke", "install", "uninstall", "import", "binlog"),
		s.Match(0, "xa", "prepare"), s.Match(0, "xa", "commit") && s.Find(2, "phase") < 0,
		s.Match(0, "start", "transaction") && s.Find(2, "write") > 0:
		w.Certain = true
	case s.Is(0, "execute"), s.Is(0, "lock") && s.Find(1, "write") > 0, s.Is(0, "with") && outline.Unknown:
		w.Effects |= MayWrite
	case s.Is(0, "use"):
		w.rebound, w.blocks[0] = true, nil
	}
}

// expressions scans a statement for the constructs that can appear at any position, and records
// them: identifiers, routine calls, and clauses that write or that make transactions writable.
func (w *writeScanner) expressions(s sqltext.Tokens) {
	for i, t := range s {
		if t.IsName() {
			w.Names = appendName(w.Names, NameOf(t.Value()))
		}
		switch {
		case t.Is("call"):
			_, name, _ := s.QualifiedName(i + 1)
			w.Names, w.Calls = appendCallNames(w.Names, true, name), true
		case t.IsName() && s.Is(i+1, "("):
			w.Names = appendCallNames(w.Names, false, t.Value())
		case t.Is("for") && s.Is(i+1, "update"):
			w.Effects |= MayWrite
		case t.Is("set") && (s.Match(i+1, "default", "role") || (s.Is(i+1, "password") && (i == 0 || s.Is(i+2, "for")))):
			w.Certain = true
		case t.Is("read") && s.Is(i+1, "write"), t.Is("transaction_read_only") && s.Is(i+1, "=", ":="),
			t.Kind == sqltext.String && (w.program || s.Is(0, "set", "prepare")) && enablesWrites(t.Lower()):
			w.Effects |= EnablesWrites
		}
	}
}

// enablesWrites reports whether a string could turn off read-only mode for transactions, if it were
// executed as dynamic SQL. The string must be in lowercase.
func enablesWrites(text string) bool {
	return strings.Contains(text, "transaction_read_only") || strings.Contains(text, "transaction read write")
}

// write records the tables that a DML statement changes. If a multiple-table UPDATE assigns a
// column without a qualifier, only the server knows its table.
func (w *writeScanner) write(s *syntax.Statement) {
	isUnqualified := func(a syntax.Assignment) bool { return a.Qualifier() == "" }
	if s.Unknown || (s.Kind == syntax.Update && s.Main.Joined > 1 && slices.ContainsFunc(s.Assignments, isUnqualified)) {
		w.Effects |= MayWrite
		return
	}
	for t := range s.AllTables(syntax.Changes) {
		w.change(Table{t.Schema, t.Name.Name})
	}
}

func (w *writeScanner) change(t Table) {
	switch {
	case strings.EqualFold(t.Schema, "performance_schema"):
	case slices.ContainsFunc(w.blocks, func(created []Table) bool { return slices.Contains(created, t) }):
	case w.rebound:
		w.Effects |= MayWrite
	case !slices.Contains(w.Tables, t):
		w.Tables = append(w.Tables, t)
	}
}

func (w *writeScanner) definition(d ddl.Statement) {
	switch {
	case d.Verb == ddl.Create && d.Temporary:
		last := &w.blocks[len(w.blocks)-1]
		*last = append(*last, tableOf(d.Object()))
	case d.Verb == ddl.Rename, d.Verb == ddl.Create && d.Kind != ddl.Index, d.Kind != ddl.Table && d.Kind != ddl.Index:
		w.Certain = true
	case d.Temporary:
	case d.Unknown:
		w.Effects |= MayWrite
	case d.Verb == ddl.Alter:
		w.change(tableOf(d.Object()))
	default:
		for _, n := range d.Tables() {
			w.change(tableOf(n))
		}
	}
	if d.Is(ddl.Drop, ddl.Table) || len(d.Renames) > 0 {
		w.rebound = true
		for i, created := range w.blocks {
			w.blocks[i] = slices.DeleteFunc(created, func(t Table) bool {
				return slices.ContainsFunc(d.Objects, func(n ddl.Name) bool { return strings.EqualFold(n.Name, t.Name) })
			})
		}
	}
}
