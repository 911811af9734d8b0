package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Access describes how a statement or a stored program uses tables. A replay needs it, because the response to a
// write does not show what was stored. It does not cover the programs that the text uses. See docs/internals/replay.md.
type Access struct {
	Writes bool
	Locks  bool // it writes, or has a locking read
	Calls  bool // it calls a procedure
	// Uncertain is set if it may commit or hide an error, or depends on more than the session and replicated tables.
	Uncertain bool
	// Ignores is set if it can skip a row whose parent is missing. Only a gap lock keeps that parent missing. For a
	// client's INSERT, the response must decide.
	Ignores bool
	// Sequence is set for a procedure with several statements, each of which has its own time.
	Sequence bool
	// SetsInsertID is set for a procedure or a view that calls LAST_INSERT_ID(expr). Unlike a function or a trigger,
	// it leaves that value in the session.
	SetsInsertID bool
	// Clock is set if it may call a function that reads the clock.
	Clock bool

	// Named has all tables, without conditions. Unlocked has the rows that it may read without
	// locks, and NeedGaps those that are fully locked only from REPEATABLE READ upward.
	Named, Unlocked, NeedGaps []Rows
	// Limited has the rows of a client's UPDATE or DELETE that it would lock if it had no LIMIT.
	// They count as Unlocked, unless the statement can match only one row; see SelectsOneRow.
	Limited []Rows
	// Targets are the tables whose column defaults it may store, and those that a program updates.
	Targets []Table
	// Snapshot is not set for SHOW; see SnapshotReadsOf.
	Snapshot SnapshotReads
}

// Add includes the access of a text, except for its targets and its snapshot. The default schema
// of that text is empty if it is not known.
func (a *Access) Add(b *Access, defaultSchema string) {
	a.Writes = a.Writes || b.Writes
	a.Locks = a.Locks || b.Locks
	a.Calls = a.Calls || b.Calls
	a.Uncertain = a.Uncertain || b.Uncertain
	a.Ignores = a.Ignores || b.Ignores
	a.Sequence = a.Sequence || b.Sequence
	a.SetsInsertID = a.SetsInsertID || b.SetsInsertID
	a.Clock = a.Clock || b.Clock
	a.Named = appendInSchema(a.Named, b.Named, defaultSchema)
	a.Unlocked = appendInSchema(a.Unlocked, b.Unlocked, defaultSchema)
	a.NeedGaps = appendInSchema(a.NeedGaps, b.NeedGaps, defaultSchema)
	a.Limited = appendInSchema(a.Limited, b.Limited, defaultSchema)
}

// AccessOf analyzes a client's statement, whose response reports the rows that it has matched.
func AccessOf(s *syntax.Statement, b Bindings) Access {
	var a Access
	a.text(s, newConditionReader(s.Tokens, b))
	a.Uncertain = a.Uncertain || (s.Kind != syntax.Show && IsUncertain(s.Tokens)) // in SHOW, keywords have other meanings
	return a
}

// accessOfProgram analyzes the definition of a routine, a trigger or a view. The tokens are those
// after its head.
func accessOfProgram(definition *syntax.Statement, body sqltext.Tokens, kind ddl.Kind) Access {
	procedure := kind == ddl.Procedure
	a := Access{Uncertain: IsUncertain(body) || (procedure && findKeyword(body, committingWords...) >= 0)}
	a.text(definition, nil)
	statements := 0
	for s := range definition.All() {
		if s != definition && s.Kind != syntax.Block {
			statements++
		}
		a.Uncertain = a.Uncertain || (s.Kind == syntax.Set && s.Tokens.Is(1, "password", "default"))
	}
	a.Sequence = procedure && statements > 1
	a.SetsInsertID = (procedure || kind == ddl.View) && setsInsertID(body)
	return a
}

// setsInsertID reports whether a text calls LAST_INSERT_ID with an argument.
func setsInsertID(s sqltext.Tokens) bool {
	for i, t := range s {
		if t.IsName() && s.Is(i+1, "(") && !s.Is(i+2, ")") && t.Lower() == "last_insert_id" {
			return true
		}
	}
	return false
}

// committingWords has a keyword of each statement with which a procedure can end its caller's transaction, apart
// from SET PASSWORD and SET DEFAULT ROLE.
var committingWords = []string{
	"commit", "rollback", "start", "stop", "xa", "create", "alter", "drop", "rename", "truncate", "grant", "revoke",
	"analyze", "optimize", "repair", "check", "cache", "load", "flush", "reset", "purge", "change", "install", "uninstall", "import", "clone",
	"binlog", "unlock", "global", "persist", "persist_only", "resource",
}

// text adds a statement and those that are nested in it. The reader is nil for a stored program.
func (a *Access) text(outermost *syntax.Statement, conditions *conditionReader) {
	a.Clock = ReadsClock(identifiers(outermost.Tokens))
	if findKeyword(outermost.Tokens, "match") >= 0 { // the relevance of a row depends on all others
		conditions = nil
	}
	for s := range outermost.All() {
		a.statement(s, outermost.Kind != syntax.Definition || !isProgram(outermost.DDL), conditions)
	}
	if outermost.Unknown {
		all := Rows{Object: AnyTable}
		a.Writes, a.Locks = true, true
		a.Calls, a.Uncertain = true, true
		a.Named, a.Unlocked = append(a.Named, all), append(a.Unlocked, all)
		a.Snapshot.Add(&SnapshotReads{Tables: []Rows{all}, Dictionary: true, AnySchema: true}, "")
	}
	for _, rows := range []*[]Rows{&a.Named, &a.Unlocked, &a.NeedGaps, &a.Snapshot.Tables} {
		*rows = compactRows(*rows)
	}
	a.Snapshot.Schemas = sortedNames(a.Snapshot.Schemas)
}

func isProgram(d *ddl.Statement) bool {
	return d.Is(d.Verb, ddl.Procedure, ddl.Function, ddl.Trigger, ddl.View)
}

// statement adds one statement, without the nested ones. It is reported if a client has sent it.
func (a *Access) statement(s *syntax.Statement, reported bool, conditions *conditionReader) {
	lockingRead := slices.ContainsFunc(s.Blocks, func(b *syntax.QueryBlock) bool { return len(b.Locks) > 0 })
	// The server does not store the locking clause of a view.
	locksQuery := lockingRead && locksAllTables(s) && (s.DDL == nil || s.DDL.Kind != ddl.View)
	a.Calls = a.Calls || s.Kind == syntax.Call
	a.Writes = a.Writes || s.IsWrite()
	a.Locks = a.Locks || s.IsWrite() || lockingRead
	a.Ignores = a.Ignores || (s.Ignore && (!reported || s.Kind != syntax.Insert))
	a.Snapshot.dictionary(s)
	limit := slices.ContainsFunc(s.Blocks, func(b *syntax.QueryBlock) bool { return b.Limit != nil })
	fullText := searchesText(s)
	assignsDefault := s.Kind == syntax.Update && findKeyword(s.Tokens, "default") >= 0
	for i := range s.Tables {
		t := &s.Tables[i]
		if t.Role&(syntax.Reads|syntax.Changes) == 0 {
			continue
		}
		rows := conditions.rowsOf(t)
		a.Named = append(a.Named, Rows{Object: rows.Object})
		if t.Role&syntax.Inserts != 0 || (t.Role&syntax.Updates != 0 && (!reported || assignsDefault)) {
			a.Targets = append(a.Targets, Table{t.Schema, t.Name.Name})
		}
		// Another server's plan can reach a LIMIT with other rows, and a full-text search locks no
		// gaps.
		escapesLocks := limit || fullText
		switch changed := isChangeBlock(s, t.Block); {
		case t.Role&syntax.Inserts != 0:
			if !reported && t.Role != syntax.Inserts { // an upsert or REPLACE
				a.NeedGaps = append(a.NeedGaps, rows)
			}
		case changed && t.Block.Joined == 1 && reported && !escapesLocks:
			// The matched rows stay locked, and a further one would change the response.
		case changed && t.Block.Joined == 1 && reported && !fullText:
			a.Limited = append(a.Limited, rows)
		case changed:
			a.read(rows, reported || t.Block.Joined == 1, escapesLocks)
		default: // a client's write locks the rows of its subqueries
			a.read(rows, locksQuery || (reported && s.IsWrite()), escapesLocks)
		}
	}
}

// read adds rows that the statement reads with locks, or else from the snapshot.
func (a *Access) read(rows Rows, locked, escapesLocks bool) {
	if locked && !escapesLocks {
		a.NeedGaps = append(a.NeedGaps, rows)
	} else {
		a.Unlocked = append(a.Unlocked, rows)
	}
	if !locked {
		a.Snapshot.Tables = append(a.Snapshot.Tables, rows)
	}
}

// isChangeBlock reports whether a block is that of an UPDATE or a DELETE.
func isChangeBlock(s *syntax.Statement, b *syntax.QueryBlock) bool {
	return b != nil && b == s.Main && (s.Kind == syntax.Update || s.Kind == syntax.Delete)
}

// locksAllTables reports whether a statement with a locking clause has no other query, and locks
// all tables of that query. With OF, a clause covers only the tables that it lists. That list is
// not examined, because an alias can be the name of another table.
func locksAllTables(s *syntax.Statement) bool {
	queries := 0
	for _, b := range s.Blocks {
		if slices.ContainsFunc(b.Locks, func(clause sqltext.Tokens) bool { return clause.Is(2, "of") }) {
			return false
		}
		if !isChangeBlock(s, b) {
			queries++
		}
	}
	return queries == 1
}

// searchesText reports whether a statement may have a full-text search, apart from its nested
// statements.
func searchesText(s *syntax.Statement) bool {
	if len(s.Branches) == 0 {
		return findKeyword(s.Tokens, "match") >= 0
	}
	return slices.ContainsFunc(s.Branches, func(b syntax.Branch) bool { return findKeyword(b.Condition, "match") >= 0 })
}

// IsUncertain reports whether a text can have another effect although the session and all replicated tables are
// the same. Random values do not count.
func IsUncertain(s sqltext.Tokens) bool {
	var called builtin.Traits
	for i, t := range s {
		if s.Is(i+1, "(") && t.IsName() {
			called |= builtin.Lookup(t.Value(), builtin.Newest)
		}
		switch {
		case called.Has(builtin.Local),
			called.Has(builtin.ReadsVariables) && t.Kind == sqltext.String && strings.Contains(t.Text, "$@"), // a user variable in XPath
			s.Is(i+1, ".") && t.IsName() && IsSystemSchema(t.Value()),
			t.Is("@@") && !s.Is(i+1, "identity", "last_insert_id"),
			t.Is("into") && s.Is(i+1, "outfile", "dumpfile"),
			s.Match(i, "skip", "locked"),
			s.Match(i, "handler", "for") && (!s.Match(i+2, "not", "found") || s.Is(i+4, ",")): // it can hide a lock wait timeout
			return true
		}
	}
	return false
}

// ReadsPreciseClock reports whether a text has a time function with a precision, such as NOW(6).
func ReadsPreciseClock(s sqltext.Tokens) bool {
	for i, t := range s {
		if s.Is(i+1, "(") && !s.Is(i+2, ")") && builtin.Lookup(t.Value(), builtin.Newest).Has(builtin.ReadsClock) {
			return true
		}
	}
	return false
}

// findKeyword is like Tokens.Find, but also searches within parentheses.
func findKeyword(s sqltext.Tokens, words ...string) int {
	for i := range s {
		if s.Is(i, words...) && !s.Is(i-1, ".", "@") {
			return i
		}
	}
	return -1
}

// identifiers returns the words and names of a text, except for qualifiers.
func identifiers(s sqltext.Tokens) (names []Name) {
	for i, t := range s {
		if t.IsName() && !s.Is(i+1, ".") {
			names = appendName(names, NameOf(t.Value()))
		}
	}
	return names
}
