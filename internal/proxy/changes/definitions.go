package changes

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxDefinitions is the number of statements that an Index remembers. Anything may have changed before them.
const maxDefinitions = 256

// definition describes a transaction that is logged as a statement, such as DDL.
type definition struct {
	position uint64
	names    []statement.Name   // the tables, views and schemas that it changes
	objects  []statement.Object // the same with their schemas; a schema itself has no name
	renames  bool               // it gives the rows of one table to another name
	unknown  bool               // it may change any object
	// logins is set if it may change what a session gets at its login, such as privileges.
	logins bool
}

func definitionOf(position uint64, events []byte) definition {
	q, _ := queryevent.Parse(binlog.AfterGTID(events)) // without a statement, the kind is empty
	d, parsed := definition{position: position}, q.DDL()
	switch {
	case parsed.Kind == ddl.Account, sqltext.Head(q.Text, q.Mode, 1).Is(0, "grant", "revoke", "set"):
		d.logins = true
	case parsed.Unknown, parsed.Kind == "", parsed.Kind == ddl.Global:
		d.unknown, d.logins = true, true
	case parsed.Kind == ddl.Database:
		d.names, d.logins = []statement.Name{statement.NameOf(parsed.Object().Schema)}, true
		d.objects = []statement.Object{{Schema: d.names[0]}}
	default:
		objects := append(slices.Clone(parsed.Objects), parsed.On, parsed.Exchanged)
		for _, r := range parsed.Renames {
			objects = append(objects, r.Old, r.New)
		}
		d.renames = len(parsed.Renames) > 0 || parsed.Exchanged.Name != ""
		if parsed.Is(ddl.Drop, ddl.Trigger) {
			d.names = append(d.names, statement.AnyTrigger)
		}
		for _, o := range objects {
			if o.Name != "" {
				d.names = append(d.names, statement.NameOf(o.Name))
				d.objects = append(d.objects, statement.ObjectOf(o.Schema, o.Name))
			}
		}
	}
	return d
}

// anySince reports whether a statement after the given generation may satisfy a condition. The caller holds mu.
func (x *Index) anySince(generation uint64, condition func(*definition) bool) bool {
	current := x.Generation()
	if current-generation > maxDefinitions {
		return true
	}
	for g := generation; g < current; g++ {
		if condition(&x.definitions[g%maxDefinitions]) {
			return true
		}
	}
	return false
}

// Redefined reports whether a statement after the given generation may have changed the definition of a table,
// view or schema with one of the names.
func (x *Index) Redefined(names []statement.Name, generation uint64) bool {
	if generation == x.Generation() {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.anySince(generation, func(d *definition) bool { return d.affects(names) })
}

// RedefinedAfter is like Redefined, for the statements after a log position.
func (x *Index) RedefinedAfter(names []statement.Name, position uint64) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.redefinedAfter(names, position)
}

func (x *Index) redefinedAfter(names []statement.Name, position uint64) bool {
	oldest := x.Generation() - min(x.Generation(), maxDefinitions)
	return x.definitions[oldest%maxDefinitions].position > position ||
		x.anySince(oldest, func(d *definition) bool { return d.position > position && d.affects(names) })
}

func (d *definition) affects(names []statement.Name) bool {
	return d.unknown || slices.ContainsFunc(d.names, func(n statement.Name) bool { return slices.Contains(names, n) })
}

// LoginsChanged reports whether a statement after the given generation, and at or before a log position, may have
// changed what a session gets at its login, such as its privileges.
func (x *Index) LoginsChanged(generation, through uint64) bool {
	if generation == x.Generation() {
		return false
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.anySince(generation, func(d *definition) bool { return d.logins && d.position <= through })
}
