package undo

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// touched is a table that rows were written to, or taken from.
type touched struct{ schema, table string }

// foreignKeys remembers what was written, to be checked at the end.
type foreignKeys struct {
	put, taken map[touched][]*rowevent.Image
}

func (f *foreignKeys) note(c *rowevent.Change, taken, put *rowevent.Image) {
	if f.put == nil {
		f.put, f.taken = map[touched][]*rowevent.Image{}, map[touched][]*rowevent.Image{}
	}
	t := touched{c.Schema, c.Table}
	if put != nil {
		f.put[t] = append(f.put[t], put)
	}
	if taken != nil {
		f.taken[t] = append(f.taken[t], taken)
	}
}

// foreignKey says that columns of a child refer to those of a parent.
type foreignKey struct {
	child, parent               touched
	childColumns, parentColumns []string
	onDelete, onUpdate          string
}

// checkCascades refuses a change that may have changed rows of other tables without a word in the
// log.
func (s *schema) checkCascades(ctx context.Context, c *rowevent.Change) error {
	if !c.Alone || c.Before == nil {
		return nil
	}
	keys, err := s.foreignKeys(ctx)
	if err != nil {
		return err
	}
	for _, k := range keys {
		if k.parent != (touched{c.Schema, c.Table}) {
			continue
		}
		rule, gone := k.onDelete, true
		if c.After != nil {
			rule, gone = k.onUpdate, describe(c.Before, k.parentColumns) != describe(c.After, k.parentColumns)
		}
		if gone && rule != "NO ACTION" && rule != "RESTRICT" {
			return refuse(restoreHint, "rows of %s.%s may have changed with those of %s.%s by a foreign key, and this server's log does not say so",
				k.child.schema, k.child.table, c.Schema, c.Table)
		}
	}
	return nil
}

// check refuses what would leave a row without the one that it refers to.
func (f *foreignKeys) check(ctx context.Context, s *schema) error {
	keys, err := s.foreignKeys(ctx)
	if err != nil {
		return err
	}
	for _, k := range keys {
		seen := map[string]bool{}
		for _, m := range f.put[k.child] {
			if err := k.check(ctx, s, m, k.childColumns, seen); err != nil {
				return err
			}
		}
		for _, m := range f.taken[k.parent] {
			if err := k.check(ctx, s, m, k.parentColumns, seen); err != nil {
				return err
			}
		}
	}
	return nil
}

// check looks whether a child with the image's values has its parent. It locks what it finds, so
// that this stays so until the end of the transaction.
func (k *foreignKey) check(ctx context.Context, s *schema, m *rowevent.Image, columns []string, seen map[string]bool) error {
	var values []string
	for _, name := range columns {
		i := slices.IndexFunc(m.Row, func(v rowevent.Value) bool { return strings.EqualFold(v.Column, name) })
		if i < 0 {
			return fmt.Errorf("check foreign keys: %s.%s has no column %s", k.child.schema, k.child.table, name)
		}
		text, ok := m.Literal(i, s.charset)
		if !ok {
			return nil // NULL refers to nothing
		}
		values = append(values, text)
	}
	id := strings.Join(values, ",")
	if seen[id] {
		return nil
	}
	seen[id] = true
	parent, err := s.exists(ctx, k.parent, k.parentColumns, values)
	if parent || err != nil {
		return err
	}
	child, err := s.exists(ctx, k.child, k.childColumns, values)
	if child && err == nil {
		err = refuse("undo the transactions that belong together in one command, or change those rows first",
			"rows of %s.%s would refer to a row of %s.%s that is not there: %s", k.child.schema, k.child.table, k.parent.schema, k.parent.table, describe(m.Row, columns))
	}
	return err
}

func describe(row rowevent.Row, columns []string) string {
	var list []string
	for _, v := range row {
		if slices.ContainsFunc(columns, func(name string) bool { return strings.EqualFold(name, v.Column) }) {
			list = append(list, v.Column+"="+v.Text)
		}
	}
	return strings.Join(list, " ")
}

func (s *schema) exists(ctx context.Context, t touched, columns, values []string) (bool, error) {
	var where []string
	for i, name := range columns {
		where = append(where, sqltext.Name(name)+" = "+values[i])
	}
	rows, err := s.conn.QueryContext(ctx, "SELECT 1 FROM "+sqltext.Name(t.schema)+"."+sqltext.Name(t.table)+" WHERE "+strings.Join(where, " AND ")+" LIMIT 1 FOR SHARE")
	if err != nil {
		return false, fmt.Errorf("check foreign keys of %s.%s: %w", t.schema, t.table, err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	return rows.Next(), rows.Err()
}

// foreignKeys returns all that there are.
func (s *schema) foreignKeys(ctx context.Context) ([]*foreignKey, error) {
	if s.read {
		return s.references, nil
	}
	rows, err := s.conn.QueryContext(ctx, `SELECT constraint_schema, constraint_name, c.table_schema, c.table_name, c.column_name,
		c.referenced_table_schema, c.referenced_table_name, c.referenced_column_name, r.delete_rule, r.update_rule
		FROM information_schema.key_column_usage c JOIN information_schema.referential_constraints r USING (constraint_schema, constraint_name)
		WHERE c.referenced_table_name IS NOT NULL AND c.table_name = r.table_name
		ORDER BY constraint_schema, constraint_name, c.table_name, c.ordinal_position`)
	if err != nil {
		return nil, fmt.Errorf("read foreign keys: %w", err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	var list []*foreignKey
	last := ""
	for rows.Next() {
		var in, name, column, referenced string
		var k foreignKey
		if err := rows.Scan(&in, &name, &k.child.schema, &k.child.table, &column, &k.parent.schema, &k.parent.table, &referenced,
			&k.onDelete, &k.onUpdate); err != nil {
			return nil, fmt.Errorf("read foreign keys: %w", err)
		}
		if id := in + "\x00" + name + "\x00" + k.child.table; id != last {
			last = id
			list = append(list, &k)
		}
		newest := list[len(list)-1]
		newest.childColumns, newest.parentColumns = append(newest.childColumns, column), append(newest.parentColumns, referenced)
	}
	s.references, s.read = list, rows.Err() == nil
	return list, rows.Err()
}
