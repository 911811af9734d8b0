package statement

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// describe sets the kind and the effects of a statement as far as they follow from its keywords and
// structure, rather than from its expressions.
func (s *Statement) describe(t sqltext.Tokens) {
	switch t[0].Lower() {
	case "select":
		if t.Is(1, "@", "@@") && (len(t) == 3 || (len(t) == 5 && t.Is(3, "."))) && !readsData(t) {
			s.Effects &^= ReadsData
		}
	case "set":
		s.describeSet(t)
	case "begin", "start":
		s.Begins = t.Is(0, "begin") || t.Is(1, "transaction")
	case "commit":
		s.Kind, s.Effects = Commit, 0
	case "rollback":
		s.Kind, s.Effects = Rollback, 0
		if t.Find(1, "to") > 0 {
			s.describeSavepoint(t)
		}
	case "savepoint":
		s.Effects = SetsSavepoint
		s.describeSavepoint(t)
	case "release":
		s.Releases = true
		s.describeSavepoint(t)
	case "use":
		s.Kind, s.Schema = Show, strings.Clone(t.At(1).Value())
	case "explain", "describe", "desc", "help", "signal":
		s.Kind = Show
	case "show", "get":
		s.describeShow(t)
	case "xa":
		s.Kind = XA
	case "kill":
		s.Kind = Kill
	case "prepare":
		s.named(Prepare, t.At(1))
		s.Source = literal(t.From(3))
	case "execute":
		s.named(Execute, t.At(1))
	case "deallocate":
		s.named(Deallocate, t.At(2))
	case "create", "drop", "alter", "rename":
		s.describeDDL(t)
	case "handler", "flush", "lock", "unlock":
		s.describeTableLock(t)
	}
	if s.onlyReleases(t) {
		s.Effects &^= ReadsData
	}
}

// onlyReleases reports whether a statement only gives up something that a session holds. It must not wait for fresh
// data, because what it releases can be the reason why a follower lags.
func (s *Statement) onlyReleases(t sqltext.Tokens) bool {
	switch s.Kind {
	case UnlockTables, CloseHandler, Deallocate:
		return true
	case XA:
		return t.Is(1, "end", "prepare", "commit", "rollback")
	case Kill:
		return !readsData(t)
	}
	return t.Is(0, "release")
}

// DescribesTable reports whether a DESCRIBE or EXPLAIN statement lists the columns of a table, like SHOW COLUMNS.
func DescribesTable(t sqltext.Tokens) bool {
	_, name, end := t.QualifiedName(1)
	return name != "" && len(t) <= end+1 && !t.Is(1, "select", "table", "analyze")
}

// describeSavepoint handles the statements that end with the name of a savepoint.
func (s *Statement) describeSavepoint(t sqltext.Tokens) {
	s.Kind = Show
	if name := t[len(t)-1]; len(t) > 1 && charset.IsASCII(name.Text) {
		s.Name = strings.Clone(name.Lower())
	}
}

// describeCall recognizes the procedures that replace LOCK INSTANCE and UNLOCK INSTANCE.
func (s *Statement) describeCall(procedure sqltext.Tokens) {
	if s.Kind == Call && procedure.Is(0, "mysql") {
		s.LocksInstance = procedure.Is(2, rewrite.InstanceLocks["lock"])
		s.UnlocksInstance = procedure.Is(2, rewrite.InstanceLocks["unlock"])
	}
}

// readsData reports whether expressions can depend on replicated data.
func readsData(t sqltext.Tokens) bool {
	return slices.ContainsFunc(t, func(one sqltext.Token) bool {
		return one.Is("(") || (one.IsName() && strings.EqualFold(one.Value(), "gtid_executed"))
	})
}

func (s *Statement) named(kind Kind, name sqltext.Token) {
	if s.Kind, s.Name = kind, name.Lower(); !charset.IsASCII(s.Name) {
		s.Kind, s.Effects = Compound, All
	}
}

func (s *Statement) describeShow(t sqltext.Tokens) {
	switch {
	case t.Is(0, "get"):
		s.Kind, s.Effects = GetDiagnostics, s.Effects|ReadsDiagnostics
		if t.Find(1, "row_count") > 0 {
			s.Effects |= ReadsRowCount
		}
	case t.Is(1, "warnings") && len(t) == 2:
		s.Kind, s.Effects = ShowWarnings, ReadsDiagnostics
	case t.Is(1, "warnings", "errors", "count"):
		s.Kind, s.Effects = Diagnostics, ReadsDiagnostics
	default:
		s.Kind = Show
		if like := t.Find(1, "like"); like > 0 && t.Is(like-1, "variables") {
			s.Effects |= variableReads(t.At(like + 1).Lower())
		}
		if at := t.Find(1, "variables"); at > 0 && mayListGTIDs(t.From(at+1)) {
			s.Effects |= ReadsGTIDs
		}
	}
}

// mayListGTIDs reports whether the filter of SHOW VARIABLES may match a variable that holds a GTID set.
func mayListGTIDs(filter sqltext.Tokens) bool {
	return sqltext.MayShowVariable(filter, "gtid_executed") || sqltext.MayShowVariable(filter, "gtid_purged")
}

func (s *Statement) describeDDL(t sqltext.Tokens) {
	switch d := ddl.Parse(t); {
	case t.Match(0, "drop", "prepare"):
		s.named(Deallocate, t.At(2))
	case len(d.Renames) > 0, d.Unknown && (d.Verb == ddl.Rename || d.Verb == ddl.Alter):
		s.Kind = RenameTable
	case d.Verb == ddl.Create && d.Temporary:
		s.Kind, s.Tables = CreateTemporary, []Table{tableOf(d.Object())}
	case d.Is(ddl.Drop, ddl.Table):
		s.Kind = DropTable
		for _, n := range d.Objects {
			s.Tables = append(s.Tables, tableOf(n))
		}
	}
}

func tableOf(n ddl.Name) Table { return Table{strings.Clone(n.Schema), strings.Clone(n.Name)} }

// describeTableLock handles the statements that acquire and release metadata locks.
func (s *Statement) describeTableLock(t sqltext.Tokens) {
	_, _, action := t.QualifiedName(1)
	switch {
	case t.Is(0, "handler") && t.Is(action, "open"):
		s.Kind = OpenHandler
	case t.Is(0, "handler") && t.Is(action, "close"):
		s.Kind = CloseHandler
	case t.Is(0, "flush") && t.Find(1, "lock", "export") > 0:
		s.Kind = FlushWithLock
		s.LocksGlobally = t.Is(t.Find(1, "table", "tables")+1, "with")
	case t.Is(0, "lock") && t.Is(1, "instance"):
		s.Effects |= TakesLocks
		s.LocksInstance = true
	case t.Is(0, "unlock") && t.Is(1, "instance"):
		s.UnlocksInstance = true
	case t.Is(0, "lock"):
		s.Kind = LockTables
	case t.Is(0, "unlock"):
		s.Kind = UnlockTables
	}
}
