package statement

import (
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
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

	// These lists can have any identifier of the text. Named includes all tables. Unlocked includes those that may
	// be read without locks, and NeedGaps those that are fully locked only from REPEATABLE READ upward.
	Named, Unlocked, NeedGaps []Object
	// Tables has few names other than tables, but can be incomplete.
	Tables []Name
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
	a.Tables = append(a.Tables, b.Tables...)
}

// AccessOf analyzes a client's statement, whose response reports the rows that it has matched.
func AccessOf(s sqltext.Tokens) Access {
	var a Access
	if s.Is(0, "show") { // its keywords do not have their usual meaning
		a.Unlocked = objects(s)
		return a
	}
	a.statement(s, true)
	a.compact()
	return a
}

// accessOfProgram analyzes the body of a routine or a trigger, or the query of a view.
func accessOfProgram(body sqltext.Tokens, kind ddl.Kind) Access {
	procedure := kind == ddl.Procedure
	a := Access{Uncertain: procedure && findKeyword(body, committingWords...) >= 0}
	for i, s := range body.Parts() {
		a.Sequence = a.Sequence || (procedure && i > 0 && len(s) > 1) // END alone is no statement
		a.statement(s, false)
		set := findKeyword(s, "set")
		a.Uncertain = a.Uncertain || (set >= 0 && s.Is(set+1, "password", "default") && findKeyword(s[:set], "update", "insert") < 0)
	}
	if kind == ddl.View { // the server does not store a view's locking clause
		a.read(body, false)
		a.Snapshot.plainRead(body)
	}
	a.SetsInsertID = (procedure || kind == ddl.View) && setsInsertID(body)
	a.compact()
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

func (a *Access) compact() {
	a.Named, a.Unlocked, a.NeedGaps = sortedObjects(a.Named), sortedObjects(a.Unlocked), sortedObjects(a.NeedGaps)
	for _, names := range []*[]Name{&a.Tables, &a.Snapshot.Tables, &a.Snapshot.Schemas} {
		*names = sortedNames(*names)
	}
}

// statement adds a simple statement, with any conditions that precede it in a program.
func (a *Access) statement(s sqltext.Tokens, reported bool) {
	a.Named = append(a.Named, objects(s)...)
	a.Clock = a.Clock || ReadsClock(identifiers(s))
	a.Calls = a.Calls || findKeyword(s, "call") >= 0
	a.Uncertain = a.Uncertain || IsUncertain(s)
	a.Snapshot.qualifiers(s)
	verb := -1
	lockingRead := false
	for i := range s {
		switch {
		case s.Match(i, "for", "update"), s.Match(i, "for", "share"), s.Match(i, "lock", "in"):
			lockingRead = true
		case verb < 0 && beginsWrite(s, i):
			verb = i
		case s.Is(i, "from", "join"):
			a.Tables = append(a.Tables, nameAt(s, s.SkipAny(i+1, "(")))
		}
	}
	a.Locks = a.Locks || lockingRead || verb >= 0
	if verb >= 0 {
		a.write(s[verb:], reported)
	}
	query := findKeyword(s, "select", "table")
	if query < 0 {
		return
	}
	// A client's write locks the rows of its subqueries.
	locked := (reported && verb >= 0) || (lockingRead && locksAllTables(s))
	a.read(s[query:], locked && !escapesLocks(s))
	if !locked && namesTable(s[query:]) {
		a.Snapshot.plainRead(s[query:])
	}
}

// locksAllTables reports whether the locking clause of a statement covers every table that the statement reads. A
// clause covers only its own query block, and with OF only the tables that it lists. That list is not examined,
// because an alias can be the name of another table.
func locksAllTables(s sqltext.Tokens) bool {
	blocks := 0
	for i := range s {
		switch {
		case s.Is(i-1, ".", "@"):
		case s.Is(i, "select", "table"), s.Match(i, "values", "row"):
			blocks++
		case s.Match(i, "for", "update", "of"), s.Match(i, "for", "share", "of"):
			return false
		}
	}
	return blocks == 1
}

func beginsWrite(s sqltext.Tokens, i int) bool {
	if s.Is(i-1, ".", "@", "for") {
		return false
	}
	return s.Is(i, "update", "delete") || (s.Is(i, "insert", "replace") && !s.Is(i+1, "("))
}

// write adds the tables that a DML statement changes or joins.
func (a *Access) write(s sqltext.Tokens, reported bool) {
	a.Writes = true
	a.Ignores = a.Ignores || (IgnoresErrors(s) && (!reported || !s.Is(0, "insert")))
	schema, name, _ := s.QualifiedName(s.SkipAny(1, WriteModifiers...))
	a.Tables = append(a.Tables, NameOf(name))
	if s.Is(0, "insert", "replace") || (s.Is(0, "update") && (!reported || findKeyword(s, "default") >= 0)) {
		a.Targets = append(a.Targets, Table{schema, name})
	}
	if !reported && s.Is(0, "update", "delete") && joinsTables(s) {
		a.Snapshot.plainRead(s)
	}
	switch {
	case s.Is(0, "insert", "replace"):
		if !reported && (s.Is(0, "replace") || IsUpsert(s)) {
			a.NeedGaps = append(a.NeedGaps, ObjectOf(schema, name))
		}
	case escapesLocks(s):
		a.read(s, false)
	case joinsTables(s):
		a.read(s, reported)
	case !reported: // otherwise the matched rows stay locked, and a further one would change the response
		a.read(s, true)
	}
}

// IgnoresErrors reports whether a DML statement has the modifier IGNORE.
func IgnoresErrors(s sqltext.Tokens) bool {
	return s.Is(s.SkipAny(1, "low_priority", "high_priority", "delayed", "quick"), "ignore")
}

func (a *Access) read(s sqltext.Tokens, locked bool) {
	if locked {
		a.NeedGaps = append(a.NeedGaps, objects(s)...)
	} else {
		a.Unlocked = append(a.Unlocked, objects(s)...)
	}
}

// escapesLocks reports whether a statement can find rows that its earlier execution has not locked. Another
// server's plan can reach a LIMIT with other rows, and a full-text search locks no gaps.
func escapesLocks(s sqltext.Tokens) bool { return findKeyword(s, "limit", "match") >= 0 }

// joinsTables reports whether an UPDATE or a DELETE may name several tables.
func joinsTables(s sqltext.Tokens) bool {
	if end := s.Find(1, "set", "where"); end >= 0 {
		s = s[:end]
	}
	return findKeyword(s, ",", "join", "straight_join") >= 0
}

// IsUncertain reports whether a text can have another effect although the session and all replicated tables are
// the same. Random values do not count.
func IsUncertain(s sqltext.Tokens) bool {
	for i, t := range s {
		switch {
		case s.Is(i+1, "(") && t.IsName() && builtin.Lookup(t.Value(), builtin.Newest).Has(builtin.Local),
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

// identifiers returns the names that can be tables.
func identifiers(s sqltext.Tokens) (names []Name) {
	for i, t := range s {
		if t.IsName() && !s.Is(i+1, ".") {
			names = appendName(names, NameOf(t.Value()))
		}
	}
	return names
}

// objects is like identifiers, but keeps the qualifier of each name.
func objects(s sqltext.Tokens) (list []Object) {
	for i, t := range s {
		switch {
		case !t.IsName() || s.Is(i+1, "."):
		case s.Is(i-1, "."):
			list = append(list, ObjectOf(s.At(i-2).Value(), t.Value()))
		default:
			list = append(list, ObjectOf("", t.Value()))
		}
	}
	return list
}
