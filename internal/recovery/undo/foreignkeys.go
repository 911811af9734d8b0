package undo

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const relatedHint = "undo related transactions in one command, or change those rows first; --partial skips them"

// foreignKey is a constraint whose parent or child table has changes to revert. It is checked after
// all rows have been written, so that the order of the writes does not matter.
type foreignKey struct {
	child, parent reference
	cascades      bool // the key has an action that changes child rows
}

// reference is one side of a foreign key.
type reference struct {
	constraint *foreignKey
	table      table.Name
	names      []string
	target     *target // nil if the table has no changes to revert
	columns    []int   // positions of the key's columns in the target

	// tuples holds the key values to check: values that the undo has written to the child table, or
	// has removed from the parent table.
	tuples stack
	// skipped holds the results of unmoved for the skipped actions.
	skipped stack
	// blocked maps the values that must not be written to the child table, or removed from the parent
	// table, to the reason. It outlasts a pass.
	blocked map[string]string
	// cascaded holds the blocked values of child rows that an unlogged cascade may have changed.
	cascaded map[string]bool
	// parentsDeleted is set if unknown parent rows may have been deleted later.
	parentsDeleted bool
	// doubt is set if unknown parent rows may have got other keys later. It is the reason to skip the
	// rows that would return to a parent, and with doubtsAll also those that have one.
	doubt     string
	doubtsAll bool
}

// linkForeignKeys returns the foreign keys that involve the target tables, and links each key to
// those tables.
func linkForeignKeys(all []schema.ForeignKey, targets map[table.Name]*target) (keys []*foreignKey, err error) {
	for _, c := range all {
		if targets[c.Child] == nil && targets[c.Parent] == nil {
			continue
		}
		k := &foreignKey{cascades: c.Acts()}
		k.child = reference{constraint: k, table: c.Child, names: c.ChildColumns, blocked: map[string]string{}, cascaded: map[string]bool{}}
		k.parent = reference{constraint: k, table: c.Parent, names: c.ParentColumns, blocked: map[string]string{}}
		if err := errors.Join(k.child.attach(targets[c.Child]), k.parent.attach(targets[c.Parent])); err != nil {
			return nil, fmt.Errorf("read foreign keys: %w", err)
		}
		keys = append(keys, k)
	}
	return keys, nil
}

func (r *reference) attach(t *target) error {
	if t == nil {
		return nil
	}
	for _, name := range r.names {
		i := t.index(name)
		if i < 0 {
			return fmt.Errorf("%v has no column %s", t.name, sqltext.Name(name))
		}
		r.columns, t.searched[i] = append(r.columns, i), true
	}
	r.target = t
	t.references = append(t.references, r)
	return nil
}

func (k *foreignKey) reset(s *spool) {
	k.child.tuples = stack{spool: s}
	k.parent.tuples = stack{spool: s}
	k.child.skipped = stack{spool: s}
	k.parent.skipped = stack{spool: s}
}

func (r *reference) isParent() bool { return r == &r.constraint.parent }

func (r *reference) other() *reference {
	if r.isParent() {
		return &r.constraint.child
	}
	return &r.constraint.parent
}

// tuple returns the row's values for the foreign key columns, as a comma-separated list of SQL
// literals. It returns "" if any value is NULL or unknown.
func (r *reference) tuple(of row) string {
	if of == nil {
		return ""
	}
	values := of.pick(r.columns)
	if slices.Contains(values, "NULL") || slices.Contains(values, "") {
		return ""
	}
	return strings.Join(values, ",")
}

// moved returns the value that an action writes to a child table, or removes from a parent table.
// It returns "" if there is none.
func (r *reference) moved(a *action) string {
	tuple, other := r.tuple(a.after), r.tuple(a.before)
	switch {
	case tuple == other:
		return ""
	case r.isParent():
		return other
	}
	return tuple
}

// unmoved returns the value that a skipped action fails to restore in a parent table, or to remove
// from a child table. It returns "" if there is none.
func (r *reference) unmoved(a *action) string {
	restored, expected := r.tuple(a.restored), r.tuple(a.expected)
	switch {
	case restored == expected:
		return ""
	case r.isParent():
		return restored
	case expected == r.tuple(a.before):
		return expected
	}
	return ""
}

// record saves the action's value, which is checked after all rows have been written.
func (r *reference) record(a *action) error {
	tuple, list := r.moved(a), &r.tuples
	if a.skipped {
		tuple, list = r.unmoved(a), &r.skipped
	}
	if tuple == "" {
		return nil
	}
	return list.push([]byte(tuple))
}

// checkForeignKeys refuses an undo that leaves a child row without its parent.
func checkForeignKeys(ctx context.Context, s table.Session, keys []*foreignKey) error {
	for _, k := range keys {
		for _, r := range []*reference{&k.child, &k.parent} {
			err := r.eachViolation(ctx, s, func(tuple string) error {
				return refuse(relatedHint, "rows of %v would refer to a row of %v that does not exist: %s",
					k.child.table, k.parent.table, matching(k.parent.names, []string{tuple}))
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// eachViolation calls f for each recorded value that violates the foreign key. It locks the parent
// rows that it finds.
func (r *reference) eachViolation(ctx context.Context, s table.Session, f func(tuple string) error) error {
	return eachBatch(&r.tuples, func(tuples []string) error { return r.constraint.check(ctx, s, tuples, f) })
}

// eachBatch passes the tuples to f, in batches without duplicates.
func eachBatch(tuples *stack, f func([]string) error) error {
	batch := map[string]bool{}
	err := tuples.each(func(tuple []byte) error {
		batch[string(tuple)] = true
		if len(batch) < keyedRows {
			return nil
		}
		defer clear(batch)
		return f(slices.Sorted(maps.Keys(batch)))
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return f(slices.Sorted(maps.Keys(batch)))
}

// check calls f for each of the given foreign key values that occurs in the child table, but not
// in the parent table. It first queries all values together. There is no violation if the parent
// table has all of the values, or if the child table has none of them. Otherwise check calls itself
// for each half of the values.
func (k *foreignKey) check(ctx context.Context, s table.Session, tuples []string, f func(string) error) error {
	if parents, err := k.parent.count(ctx, s, tuples, len(tuples)); err != nil || parents == len(tuples) {
		return err
	}
	if children, err := k.child.count(ctx, s, tuples, 1); err != nil || children == 0 {
		return err
	}
	if len(tuples) == 1 {
		return f(tuples[0])
	}
	if err := k.check(ctx, s, tuples[:len(tuples)/2], f); err != nil {
		return err
	}
	return k.check(ctx, s, tuples[len(tuples)/2:], f)
}

// count returns how many of the tuples the table contains, up to a limit.
func (r *reference) count(ctx context.Context, s table.Session, tuples []string, limit int) (n int, err error) {
	var quoted []string
	for _, name := range r.names {
		quoted = append(quoted, sqltext.Name(name))
	}
	query := fmt.Sprintf("SELECT DISTINCT %s FROM %s WHERE %s LIMIT %d FOR SHARE",
		strings.Join(quoted, ", "), r.table.Quoted(), matching(r.names, tuples), limit)
	if err := table.Each(ctx, s, query, nil, func(*sql.Rows) error { n++; return nil }); err != nil {
		return 0, fmt.Errorf("check a foreign key of %v: %w", r.table, err)
	}
	return n, nil
}
