package undo

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

const relatedHint = "undo related transactions in one command, or change those rows first"

// foreignKey is a constraint whose parent or child table has changes to revert. It is checked after
// all rows have been written, so that the order of the writes does not matter.
type foreignKey struct {
	child, parent reference
}

// reference is one side of a foreign key.
type reference struct {
	constraint *foreignKey
	table      table.Name
	names      []string
	columns    []int // positions of the key's columns; set only if the table has changes to revert

	// tuples holds the key values to check: values that the undo has written to the child table, or
	// has removed from the parent table.
	tuples stack
	// displaced is true if a conflict has kept the undo from restoring a parent row's former key.
	// An unrelated row may now have that key, so restored child rows could refer to the wrong
	// parent.
	displaced bool
}

// linkForeignKeys returns the foreign keys that involve the target tables, and links each key to
// those tables.
func linkForeignKeys(all []catalog.ForeignKey, targets map[table.Name]*target) (keys []*foreignKey, err error) {
	for _, c := range all {
		if targets[c.Child] == nil && targets[c.Parent] == nil {
			continue
		}
		k := &foreignKey{}
		k.child = reference{constraint: k, table: c.Child, names: c.ChildColumns}
		k.parent = reference{constraint: k, table: c.Parent, names: c.ParentColumns}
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
	t.references = append(t.references, r)
	return nil
}

func (k *foreignKey) reset(s *spool) {
	k.child.tuples = stack{spool: s}
	k.parent.tuples = stack{spool: s}
	k.parent.displaced = false
}

func (r *reference) isParent() bool { return r == &r.constraint.parent }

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

// record saves a foreign key value that must be checked after all rows have been written. In a
// child table, this is the value that the action writes. In a parent table, it is the value that
// the action removes.
func (r *reference) record(a *action) error {
	if a.skipped {
		r.displaced = r.displaced || (a.restored != nil && r.tuple(a.restored) != r.tuple(a.expected))
		return nil
	}
	tuple, other := r.tuple(a.after), r.tuple(a.before)
	if r.isParent() {
		tuple, other = other, tuple
	}
	if tuple == "" || tuple == other {
		return nil
	}
	return r.tuples.push([]byte(tuple))
}

// checkForeignKeys refuses an undo that leaves a child row without its parent. It locks the parent
// rows that it finds.
func checkForeignKeys(ctx context.Context, s table.Session, keys []*foreignKey) error {
	for _, k := range keys {
		if k.parent.displaced && !k.child.tuples.empty() {
			return refuse(relatedHint, "a row of %v cannot be restored, so restored rows of %v could refer to the wrong parent", k.parent.table, k.child.table)
		}
		for _, r := range []*reference{&k.child, &k.parent} {
			if err := k.checkAll(ctx, s, &r.tuples); err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *foreignKey) checkAll(ctx context.Context, s table.Session, tuples *stack) error {
	batch := map[string]bool{}
	err := tuples.each(func(tuple []byte) error {
		batch[string(tuple)] = true
		if len(batch) < keyedRows {
			return nil
		}
		defer clear(batch)
		return k.check(ctx, s, slices.Sorted(maps.Keys(batch)))
	})
	if err != nil || len(batch) == 0 {
		return err
	}
	return k.check(ctx, s, slices.Sorted(maps.Keys(batch)))
}

// check returns an error if one of the given foreign key values occurs in the child table, but not
// in the parent table. It first queries all values together. There is no violation if the parent
// table has all of the values, or if the child table has none of them. Otherwise check calls itself
// for each half of the values.
func (k *foreignKey) check(ctx context.Context, s table.Session, tuples []string) error {
	if parents, err := k.parent.count(ctx, s, tuples, len(tuples)); err != nil || parents == len(tuples) {
		return err
	}
	if children, err := k.child.count(ctx, s, tuples, 1); err != nil || children == 0 {
		return err
	}
	if len(tuples) == 1 {
		return refuse(relatedHint, "rows of %v would refer to a row of %v that does not exist: %s",
			k.child.table, k.parent.table, matching(k.parent.names, tuples))
	}
	if err := k.check(ctx, s, tuples[:len(tuples)/2]); err != nil {
		return err
	}
	return k.check(ctx, s, tuples[len(tuples)/2:])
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
