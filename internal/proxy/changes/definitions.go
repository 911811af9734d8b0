package changes

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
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
	q, _ := queryevent.Parse(binlog.AfterGTID(events))
	d, change := definition{position: position}, q.Change()
	d.unknown = len(change.Objects) == 0 && !change.Accounts // FLUSH and changes of tablespaces count too
	add := func(p schema.Pattern) {
		d.unknown = d.unknown || p.Name == ""
		d.names = append(d.names, statement.NameOf(p.Name))
		d.objects = append(d.objects, statement.ObjectOf(p.Schema, p.Name))
	}
	for _, o := range change.Objects {
		switch {
		case o.Kind == ddl.Database:
			d.names, d.logins = []statement.Name{statement.NameOf(o.Name.Schema)}, true
			d.objects, d.unknown = []statement.Object{{Schema: d.names[0]}}, o.Name.Schema == ""
			continue
		case o.Kind == ddl.Trigger && o.Action == schema.Created:
			add(o.Table)
		case o.Kind == ddl.Trigger:
			d.names = append(d.names, statement.AnyTrigger)
		}
		add(o.Name)
	}
	d.renames = !change.Unknown && change.Affects(schema.Renamed|schema.Exchanged)
	d.logins = d.logins || d.unknown || change.Accounts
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
