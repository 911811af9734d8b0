package ddl

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Verb is the first keyword of a statement, in lowercase.
type Verb string

// The verbs.
const (
	NotDDL   Verb = ""
	Create   Verb = "create"
	Alter    Verb = "alter"
	Drop     Verb = "drop"
	Rename   Verb = "rename"
	Truncate Verb = "truncate"
	Analyze  Verb = "analyze"
	Optimize Verb = "optimize"
	Repair   Verb = "repair"
)

var verbs = []Verb{Create, Alter, Drop, Rename, Truncate, Analyze, Optimize, Repair}

// Kind is the type of object to which a statement applies. It is empty if the statement is not DDL,
// or if the type is not recognized.
type Kind string

// The types of objects. RENAME TABLE has the kind Table, although it can also rename views.
const (
	Database  Kind = "database"
	Table     Kind = "table"
	Index     Kind = "index"
	View      Kind = "view"
	Trigger   Kind = "trigger"
	Procedure Kind = "procedure"
	Function  Kind = "function"
	Library   Kind = "library"
	Event     Kind = "event"
	// Account is a user or a role. Global is any other object that belongs to no database, such as
	// a tablespace. The parser does not read object names for these two kinds.
	Account Kind = "account"
	Global  Kind = "global"
)

var kinds = map[string]Kind{
	"database": Database, "schema": Database, "table": Table, "tables": Table, "index": Index, "view": View,
	"trigger": Trigger, "procedure": Procedure, "function": Function, "library": Library, "event": Event,
	"user": Account, "role": Account,
	"instance": Global, "logfile": Global, "masking": Global, "reference": Global, "resource": Global,
	"server": Global, "tablespace": Global,
}

// Statement describes a DDL statement. The zero value stands for a statement that is not DDL.
type Statement struct {
	Verb Verb
	Kind Kind
	// Unknown reports that the statement begins like DDL, but that the parser could not read its
	// object type or one of its names. The other fields hold what the parser could read. The caller
	// must assume that the statement can affect any object.
	Unknown     bool
	Temporary   bool
	Conditional bool // the statement has IF EXISTS or IF NOT EXISTS

	// Objects are the objects that the statement lists. For RENAME TABLE, they are the old names.
	Objects []Name
	// On is the table of CREATE INDEX, DROP INDEX and CREATE TRIGGER.
	On Name
	// Renames lists the old and new names in RENAME TABLE, ALTER TABLE and ALTER EVENT, in the
	// order of the text.
	Renames []Renaming
	// Exchanged is the second table of ALTER TABLE ... EXCHANGE PARTITION.
	Exchanged Name
	// Clauses lists the clauses of an ALTER TABLE. CREATE TABLE, CREATE INDEX and DROP INDEX are
	// represented by the equivalent ALTER TABLE clauses.
	Clauses []Clause

	// Keyword and Next are token indexes. Keyword is the index of the token that gives the kind of
	// object, or 0 if there is no such token. Next is the index of the token after the object
	// names. In DROP TABLE IF EXISTS a, b CASCADE, they refer to TABLE and CASCADE. If no name was
	// read, Next is the index after the keyword and any IF [NOT] EXISTS.
	Keyword, Next int
}

// Renaming is one pair of names in a statement that renames objects.
type Renaming struct{ Old, New Name }

// Is reports whether the statement has the given verb and one of the given kinds.
func (d Statement) Is(verb Verb, kinds ...Kind) bool {
	return d.Verb == verb && slices.Contains(kinds, d.Kind)
}

// Has reports whether the statement has a clause with one of the given operations.
func (d Statement) Has(ops ...Op) bool {
	return slices.ContainsFunc(d.Clauses, func(c Clause) bool { return slices.Contains(ops, c.Op) })
}

// Object returns the first object that the statement names, or the zero value if there is none.
func (d Statement) Object() Name {
	if len(d.Objects) == 0 {
		return Name{}
	}
	return d.Objects[0]
}

// Table returns the table or view that the statement changes, or the zero value if there is none.
// If there are several, it returns the first.
func (d Statement) Table() Name {
	if d.Kind == Table || d.Kind == View {
		return d.Object()
	}
	return d.On
}

// Tables returns the tables and views that the statement changes, under both their old and their
// new names. It omits tables that a definition only refers to, and the tables of a dropped
// database.
func (d Statement) Tables() []Name {
	if d.On != (Name{}) {
		return []Name{d.On}
	}
	if d.Kind != Table && d.Kind != View {
		return nil
	}
	tables := slices.Clone(d.Objects)
	for _, r := range d.Renames {
		tables = append(tables, r.New)
	}
	if d.Exchanged != (Name{}) {
		tables = append(tables, d.Exchanged)
	}
	return tables
}

// headTokens is how many tokens of a CREATE statement are read. It is enough to reach the last
// object name in any CREATE statement.
const headTokens = 64

// ParseText is like Parse, but tokenizes no more than it needs to find all objects. The Clauses of
// CREATE TABLE and CREATE INDEX can therefore be incomplete.
func ParseText(text string, mode sqltext.Mode) Statement {
	switch verbOf(sqltext.Head(text, mode, 2)) {
	case NotDDL:
		return Statement{}
	case Create:
		return Parse(sqltext.Head(text, mode, headTokens))
	default:
		return Parse(sqltext.Tokenize(text, mode))
	}
}

// Parse describes the statement that begins with the first token.
func Parse(s sqltext.Tokens) Statement {
	d := Statement{Verb: verbOf(s)}
	if d.Verb == NotDDL {
		return d
	}
	d.readKind(s)
	switch {
	case d.Kind == "":
		d.Unknown = true
	case d.Kind == Account, d.Kind == Global:
	case d.Kind == Database:
		d.readDatabase(s)
	default:
		if d.Unknown = !d.readObjects(s); !d.Unknown {
			d.Unknown = !d.readDetails(s)
		}
	}
	return d
}

func verbOf(s sqltext.Tokens) Verb {
	i := slices.IndexFunc(verbs, func(v Verb) bool { return s.Is(0, string(v)) })
	if i < 0 || s.Match(0, "drop", "prepare") {
		return NotDDL
	}
	return verbs[i]
}

// readKind reads the part of the statement before the first object name, which gives the type of
// object.
func (d *Statement) readKind(s sqltext.Tokens) {
	switch d.Verb {
	case Create, Alter, Drop:
		d.Keyword = max(s.Object(), 0)
	case Truncate:
		if !s.Is(1, "table") { // the keyword is optional
			d.Kind, d.Next = Table, 1
			return
		}
		d.Keyword = 1
	default:
		d.Keyword = s.Skip(s.Skip(1, "local"), "no_write_to_binlog")
	}
	if keyword := s.At(d.Keyword); keyword.Kind == sqltext.Word {
		d.Kind = kinds[keyword.Lower()]
	}
	d.Next = s.SkipIfExists(d.Keyword + 1)
	d.Temporary, d.Conditional = s.Is(1, "temporary"), d.Next > d.Keyword+1
}

// readDatabase reads the database name, which is optional in ALTER DATABASE.
func (d *Statement) readDatabase(s sqltext.Tokens) {
	reserved := []string{"default", "character", "char", "collate", "read"}
	// CHARSET and ENCRYPTION are not reserved words, so either can be a database name. Such a word
	// is the database name if an option follows it, as in "ALTER DATABASE encryption CHARSET gbk".
	// Otherwise the word begins an option, as in "ALTER DATABASE CHARSET gbk".
	unreserved := s.Is(d.Next, "charset", "encryption") && !s.Is(d.Next+1, reserved...) && !s.Is(d.Next+1, "charset", "encryption")
	if d.Verb == Alter && (s.Is(d.Next, reserved...) || unreserved) {
		d.Objects = []Name{{From: d.Next, To: d.Next}}
		return
	}
	n, ok := readName(s, d.Next)
	if d.Unknown = !ok || n.Schema != ""; !d.Unknown {
		d.Objects, d.Next = []Name{{Schema: n.Name, From: n.From, To: n.To}}, n.To
	}
}

// readObjects reads the statement's object names, or the pairs of names in a RENAME. It reports
// whether it could read all of them.
func (d *Statement) readObjects(s sqltext.Tokens) bool {
	for at := d.Next; ; at = d.Next + 1 {
		n, ok := readName(s, at)
		if !ok {
			return false
		}
		d.Objects, d.Next = append(d.Objects, n), n.To
		if d.Verb == Rename {
			if !s.Is(n.To, "to") || !d.readNewName(s, n, n.To+1) {
				return false
			}
			d.Next = d.Renames[len(d.Renames)-1].New.To
		}
		if !s.Is(d.Next, ",") {
			return true
		}
	}
}

// readNewName records that an object is renamed to the name at token i. An unqualified new name
// belongs to the default schema, not to the object's schema.
func (d *Statement) readNewName(s sqltext.Tokens, old Name, i int) bool {
	n, ok := readName(s, i)
	if ok {
		d.Renames = append(d.Renames, Renaming{old, n})
	}
	return ok
}

// readDetails reads the part of the statement after the object names. That part can contain further
// names, such as the table of an index. readDetails reports whether it could read all of these
// names.
func (d *Statement) readDetails(s sqltext.Tokens) bool {
	switch {
	case d.Is(Create, Table):
		if s.Is(d.Next, "(") && !s.Is(d.Next+1, "like", "select", "table", "values", "with", "(") {
			d.Clauses = definitions(s.From(d.Next))
		}
	case d.Is(Alter, Table):
		return d.readClauses(s)
	case d.Is(Alter, Event):
		if at := s.Find(d.Next, "rename", "do"); s.Is(at, "rename") {
			return d.readNewName(s, d.Object(), s.Skip(at+1, "to"))
		}
	case d.Kind == Index, d.Is(Create, Trigger):
		return d.readOn(s)
	}
	return true
}

// readOn reads the table of an index or a trigger.
func (d *Statement) readOn(s sqltext.Tokens) bool {
	on := s.Find(d.Next, "on")
	table, ok := readName(s, on+1)
	if on < 0 || !ok {
		return false
	}
	d.On = table
	switch {
	case d.Kind == Trigger && table.Schema == "": // an unqualified table is in the trigger's schema
		d.On.Schema = d.Object().Schema
	case d.Is(Create, Index):
		d.Clauses = []Clause{{Op: keyOp(s.From(1)), Tokens: s, Definition: s.From(table.To)}}
	case d.Is(Drop, Index):
		d.Clauses = []Clause{dropIndex(s, d.Object().Name)}
	}
	return true
}

// readClauses reads the clauses of ALTER TABLE, including the second table name in RENAME and
// EXCHANGE PARTITION.
func (d *Statement) readClauses(s sqltext.Tokens) bool {
	d.Clauses = Clauses(s.From(d.Next))
	complete := true
	for _, c := range d.Clauses {
		// Find the index of the clause's first token within the statement.
		start, _ := slices.BinarySearchFunc(s, c.Tokens[0].From, func(t sqltext.Token, from int) int { return t.From - from })
		switch c.Op {
		case RenameTable:
			at := start + 1
			if s.Is(at, "to", "as", "=") {
				at++
			}
			complete = d.readNewName(s, d.Object(), at) && complete
		case ExchangePartition:
			keyword := c.Tokens.Find(0, "table")
			if other, ok := readName(s, start+keyword+1); ok && keyword >= 0 {
				d.Exchanged = other
			} else {
				complete = false
			}
		default:
		}
	}
	return complete
}

// MayRebuild reports whether the statement may read or rewrite all rows of a table.
func (d Statement) MayRebuild() bool {
	return d.Is(Alter, Table) || d.Is(Create, Index) || d.Is(Drop, Index) || d.Is(Optimize, Table)
}
