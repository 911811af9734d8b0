package undo

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// schema knows the tables as they are now.
type schema struct {
	conn       *sql.Conn
	charsets   map[uint16]string // of collations
	collations map[string]uint16 // their ids
	checked    map[string]error  // by table and what the log says of its columns
	references []*foreignKey     // see foreignKeys
	read       bool              // references are
}

const restoreHint = "'phxsql restore' brings back the moment before, beside the cluster"

// check refuses changes that the log does not have whole, and those of a table that is another one
// by now: row events go by the order of columns.
func (s *schema) check(ctx context.Context, c *rowevent.Change) error {
	name := c.Schema + "." + c.Table
	if !c.Whole || !c.Named {
		return refuse(restoreHint, "the log does not have all columns of the rows of %s: they were written by an older release, or with another binlog_row_image", name)
	}
	for _, row := range []rowevent.Row{c.Before, c.After} {
		if slices.ContainsFunc(row, func(v rowevent.Value) bool { return v.Partial }) {
			return refuse(restoreHint, "the log has only parts of JSON values in %s", name)
		}
	}
	image, after := c.Images()
	if image == nil {
		image = after
	}
	columns := image.Columns()
	id := fmt.Sprintf("%s %v", name, columns)
	err, known := s.checked[id]
	if !known {
		if s.checked == nil {
			s.checked = map[string]error{}
		}
		err = s.compare(ctx, c, columns)
		s.checked[id] = err
	}
	return err
}

// compare looks whether a table has the columns that it had.
func (s *schema) compare(ctx context.Context, c *rowevent.Change, columns []rowevent.Column) error {
	if err := s.load(ctx); err != nil {
		return err
	}
	rows, err := s.conn.QueryContext(ctx, `SELECT column_name, column_type, IFNULL(collation_name, '') FROM information_schema.columns
		WHERE table_schema = ? AND table_name = ? ORDER BY ordinal_position`, c.Schema, c.Table)
	if err != nil {
		return fmt.Errorf("read columns of %s.%s: %w", c.Schema, c.Table, err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	n, same := 0, true
	for ; rows.Next(); n++ {
		var name, kind, collation string
		if err := rows.Scan(&name, &kind, &collation); err != nil {
			return fmt.Errorf("read columns of %s.%s: %w", c.Schema, c.Table, err)
		}
		same = same && n < len(columns) && s.sameColumn(columns[n], name, kind, collation)
	}
	if err := rows.Err(); err != nil {
		return fmt.Errorf("read columns of %s.%s: %w", c.Schema, c.Table, err)
	}
	if !same || n != len(columns) {
		return refuse(restoreHint, "the columns of %s.%s are not what they were in the transaction", c.Schema, c.Table)
	}
	return nil
}

func (s *schema) sameColumn(was rowevent.Column, name, kind, collation string) bool {
	if was.Name != name || was.Collation != s.collations[collation] {
		return false
	}
	if was.Members == nil {
		return was.Unsigned == strings.Contains(kind, " unsigned")
	}
	var list []string
	for _, m := range was.Members {
		list = append(list, "'"+strings.ReplaceAll(m, "'", "''")+"'")
	}
	_, members, _ := strings.Cut(kind, "(")
	return members == strings.Join(list, ",")+")"
}

// load reads the collations.
func (s *schema) load(ctx context.Context) error {
	if s.charsets != nil {
		return nil
	}
	rows, err := s.conn.QueryContext(ctx, "SELECT id, collation_name, character_set_name FROM information_schema.collations")
	if err != nil {
		return fmt.Errorf("read collations: %w", err)
	}
	defer rows.Close() //nolint:errcheck // rows.Err says it
	charsets, collations := map[uint16]string{}, map[string]uint16{}
	for rows.Next() {
		var id uint16
		var name, set string
		if err := rows.Scan(&id, &name, &set); err != nil {
			return fmt.Errorf("read collations: %w", err)
		}
		charsets[id], collations[name] = set, id
	}
	s.charsets, s.collations = charsets, collations
	return rows.Err()
}

func (s *schema) charset(collation uint16) string { return s.charsets[collation] }

// find locks the row that the image names: by its primary key, or by all columns that can be
// compared. It reports whether there is one, and whether one is what the image says.
func (s *schema) find(ctx context.Context, c *rowevent.Change, m *rowevent.Image) (there, same bool, err error) {
	var selected, where []string
	for i, col := range m.Columns() {
		selected = append(selected, col.Select)
		if len(c.Key) > 0 && !slices.Contains(c.Key, col.Name) {
			continue
		}
		if text, ok := m.Literal(i, s.charset); ok {
			where = append(where, sqltext.Name(col.Name)+" = "+text)
		} else if m.Row[i].Null {
			where = append(where, sqltext.Name(col.Name)+" IS NULL")
		}
	}
	if len(where) == 0 {
		where = []string{"TRUE"}
	}
	query := "SELECT " + strings.Join(selected, ", ") + " FROM " + sqltext.Name(c.Schema) + "." + sqltext.Name(c.Table) +
		" WHERE " + strings.Join(where, " AND ") + " FOR UPDATE"
	rows, err := s.conn.QueryContext(ctx, query)
	if err != nil {
		return false, false, fmt.Errorf("look for a row of %s.%s: %w", c.Schema, c.Table, err)
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	answer := make([][]byte, len(selected))
	into := make([]any, len(selected))
	for i := range answer {
		into[i] = (*sql.RawBytes)(&answer[i])
	}
	for !same && rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return false, false, fmt.Errorf("read a row of %s.%s: %w", c.Schema, c.Table, err)
		}
		there, same = true, m.Same(answer)
	}
	if len(c.Key) == 0 {
		there = same // without a key, another row is just another row
	}
	return there, same, rows.Err()
}
