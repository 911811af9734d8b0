package rowsafety

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// CheckDefinitions returns the reason to reject a sequence of statements, or "" if they are safe.
// It rejects DDL that would let a BEFORE trigger change the row that fired it, through a foreign
// key cascade. For example, a BEFORE UPDATE trigger on a child table changes the parent's key, and
// that change cascades back to the child row. The server would then log the outer UPDATE with a
// stale before image: the row as it was before the cascade.
func (s Session) CheckDefinitions(statements ...*syntax.Statement) (reason string, err error) {
	if !slices.ContainsFunc(statements, mayCloseCycle) {
		return "", nil
	}
	c := &catalog{session: s}
	c.loadTriggers()
	createsTrigger := func(s *syntax.Statement) bool { return s.DDL != nil && s.DDL.Kind == ddl.Trigger }
	if !slices.ContainsFunc(c.triggers, trigger.runsEarly) && !slices.ContainsFunc(statements, createsTrigger) {
		return "", c.err
	}
	c.load()
	known := c.cycles() // existing cycles must not block unrelated definitions
	for _, statement := range statements {
		c.apply(statement)
		if !mayCloseCycle(statement) {
			continue
		}
		for _, found := range c.cycles() {
			switch {
			case c.err != nil, slices.ContainsFunc(known, found.within):
			case found.corrected:
				s.warnOfReaders(fmt.Sprint("the trigger ", found.trigger.name), found)
			default:
				return found.String(), nil
			}
		}
	}
	return "", c.err
}

// runsEarly reports whether the trigger runs after a row is read but before it is changed, as
// BEFORE UPDATE and BEFORE DELETE triggers do.
func (t trigger) runsEarly() bool { return t.before && t.event != inserts }

// cycle describes a trigger whose changes cascade, through a foreign key, back to the row that
// fired the trigger.
type cycle struct {
	trigger trigger
	parent  schema.Name
	// corrected is set if followers can apply the changes, because package rowevent corrects the
	// events for them.
	corrected bool
}

// within reports whether c is no worse than a known cycle, which existed before the checked
// statement. If so, c is no reason to reject the statement. Both cycles must belong to the same
// trigger. c is worse if followers can apply the changes of the known cycle, but not those of c.
func (c cycle) within(known cycle) bool {
	return known.trigger.name == c.trigger.name && (c.corrected || !known.corrected)
}

// warnOfReaders warns the client that external readers of the binary log can fail if an UPDATE
// trigger changes its own row through a foreign key. Followers are not affected, because they get
// corrected row events. External readers get the correction only if it does not make the row
// longer, because their events must keep the original size. The parameter subject names the trigger
// or statement in the warning.
func (s Session) warnOfReaders(subject string, c cycle) {
	if s.Warn != nil && c.trigger.event == updates {
		s.Warn(fmt.Sprintf("phxsql: if %s updates a row of %s also through the foreign key to %s, and the new key is a longer string, "+
			"external replicas stop, and other readers of the binary log receive the old key", subject, c.trigger.table, c.parent))
	}
}

func (c cycle) String() string {
	event := strings.ToUpper(c.trigger.event)
	return fmt.Sprintf("the BEFORE %s trigger %s would change its own row through the foreign key from %s to %s, "+
		"which followers cannot replicate; make it an AFTER %[1]s trigger", event, c.trigger.name, c.trigger.table, c.parent)
}

func (c *catalog) cycles() (found []cycle) {
	for _, t := range c.triggers {
		if !t.runsEarly() {
			continue
		}
		if one := c.follow(t); one != nil {
			found = append(found, *one)
		}
	}
	return found
}

// follow traces the row changes that a trigger causes, directly and through foreign key cascades.
// It returns a cycle if the changes lead back to the trigger's own table in a way that followers
// could not apply as logged. Otherwise it returns nil. The field cycle.corrected tells whether
// package rowevent can correct the events.
func (c *catalog) follow(t trigger) *cycle {
	w := walk{catalog: c, start: t, run: map[*body]bool{}, cascaded: map[change]bool{}}
	w.execute(t.body)
	return w.found
}

// walk follows the changes that a trigger causes.
type walk struct {
	catalog  *catalog
	start    trigger
	run      map[*body]bool
	cascaded map[change]bool
	found    *cycle
}

func (w *walk) execute(b *body) {
	if b == nil || w.run[b] {
		return
	}
	w.run[b] = true
	for _, n := range b.calls {
		w.execute(w.catalog.routines[routine{n, "procedure"}])
		w.execute(w.catalog.routines[routine{n, "function"}])
	}
	for _, ch := range w.catalog.throughViews(b.changes) {
		w.cascade(ch)
		for _, t := range w.catalog.triggers {
			if t.table != ch.table || t.event != ch.event {
				continue
			}
			w.execute(t.body)
			for _, column := range t.body.assigned {
				w.cascade(change{ch.table, ch.event, column})
			}
		}
	}
}

// cascade follows a change through foreign keys to the child tables. It ignores the triggers of the
// child tables, because cascades do not fire triggers.
func (w *walk) cascade(ch change) {
	if w.cascaded[ch] {
		return
	}
	w.cascaded[ch] = true
	for _, k := range w.catalog.foreignKeys {
		if k.Parent != ch.table {
			continue
		}
		for _, effect := range effectsOf(k, ch) {
			if effect.table == w.start.table && (w.found == nil || w.found.corrected) {
				if replicates := w.replicates(effect); !replicates || effect.event == w.start.event {
					w.found = &cycle{w.start, k.Parent, replicates}
				}
			}
			w.cascade(effect)
		}
	}
}

// effectsOf returns the changes that a foreign key makes in the child table when the parent table
// is changed.
func effectsOf(k schema.ForeignKey, ch change) (effects []change) {
	if ch.event == updates && ch.column == anyColumn {
		for _, column := range k.ParentColumns {
			if column != anyColumn {
				effects = append(effects, effectsOf(k, change{ch.table, updates, strings.ToLower(column)})...)
			}
		}
		return effects
	}
	child := k.Child
	at := slices.IndexFunc(k.ParentColumns, func(column string) bool { return strings.ToLower(column) == ch.column })
	rekeyed := ch.event == updates && at >= 0 && at < len(k.ChildColumns)
	switch {
	case ch.event == deletes && k.OnDelete == schema.Cascade:
		return []change{{child, deletes, ""}}
	case rekeyed && k.OnUpdate == schema.Cascade:
		return []change{{child, updates, strings.ToLower(k.ChildColumns[at])}}
	case ch.event == deletes && k.OnDelete == schema.SetNull, rekeyed && k.OnUpdate == schema.SetNull:
		for _, column := range k.ChildColumns {
			effects = append(effects, change{child, updates, strings.ToLower(column)})
		}
	}
	return effects
}

// replicates reports whether followers can correctly apply a change that a trigger makes, through a
// cascade, to the row that fired the trigger. Followers must still be able to find the row by its
// primary key. For some changes, package rowevent must also omit a repeated deletion, or correct
// the columns of an update. That package can do so only if the server logs the rows that cascades
// change, as MySQL 9.6 and later do.
func (w *walk) replicates(effect change) bool {
	key := w.catalog.primaryKey(effect.table)
	switch {
	case len(key) == 0 || slices.Contains(key, effect.column):
		return false
	case effect.event == deletes:
		return w.start.event == deletes && w.catalog.logsCascades
	}
	return w.start.event == deletes || w.catalog.logsCascades
}
