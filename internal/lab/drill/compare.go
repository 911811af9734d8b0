package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// convergeTimeout is how long a comparison waits for the members' GTID sets to become equal. Even
// if no client writes, the sets can differ briefly, because the master writes some transactions of
// its own. For example, it writes one when a new schema matches a grant with a wildcard.
const convergeTimeout = 10 * time.Second

// Compare checks that all nodes have the same rows, table definitions, accounts, routines, views,
// triggers and GTID sets. The cluster must be healthy and idle.
func (c *Cluster) Compare(ctx context.Context) error {
	for began := time.Now(); ; {
		moving, err := compareOnce(ctx, c)
		if err == nil || !moving || time.Since(began) > convergeTimeout {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		}
	}
}

// compareOnce compares the data of all nodes once. The result named moving is true if gtid_executed
// differed between nodes, or changed during the comparison. In that case, a reported difference may
// be due to replication lag.
func compareOnce(ctx context.Context, c *Cluster) (moving bool, err error) {
	first, executed := "", ""
	for _, n := range c.Nodes.withData() {
		before, err := executedBy(ctx, c, n)
		if err != nil {
			return false, err
		}
		text, err := c.DumpState(ctx, n)
		if err != nil {
			return false, fmt.Errorf("read node %d: %w", n.ID, err)
		}
		after, err := executedBy(ctx, c, n)
		if err != nil {
			return false, err
		}
		if first == "" {
			first, executed = text, before
		}
		moving = moving || before != executed || after != executed
		if text != first || before != executed {
			return moving, fmt.Errorf("nodes %d and %d differ:\n%s", c.Nodes[0].ID, n.ID, Difference(executed+"\n"+first, before+"\n"+text))
		}
	}
	return moving, nil
}

// executedBy returns gtid_executed of a node's server.
func executedBy(ctx context.Context, c *Cluster, n *Node) (string, error) {
	db, err := c.Open(n.RO, "")
	if err != nil {
		return "", err
	}
	defer db.Close()
	lines, err := query(ctx, db, "SELECT @@GLOBAL.gtid_executed")
	if err != nil {
		return "", fmt.Errorf("read gtid_executed of node %d: %w", n.ID, err)
	}
	return strings.Join(lines, "\n"), nil
}

// Difference lists the lines that occur in one of two texts but not in the other.
func Difference(a, b string) string {
	in := func(lines []string) map[string]bool {
		m := map[string]bool{}
		for _, l := range lines {
			m[l] = true
		}
		return m
	}
	as, bs := strings.Split(a, "\n"), strings.Split(b, "\n")
	ina, inb := in(as), in(bs)
	var out []string
	for _, l := range as {
		if !inb[l] {
			out = append(out, "- "+l)
		}
	}
	for _, l := range bs {
		if !ina[l] {
			out = append(out, "+ "+l)
		}
	}
	return strings.Join(out[:min(20, len(out))], "\n")
}

// checksums returns the row count and a checksum of each table that matches a condition on
// information_schema.tables. It does not use CHECKSUM TABLE, which can give a different result at
// each call for a table with a multi-valued index.
func checksums(ctx context.Context, db *sql.DB, which string) (string, error) {
	var tables []string
	hashes := map[string][]string{} // for each table, expressions that hash its columns
	err := eachRow(ctx, db, "SELECT table_schema, table_name, column_name, data_type FROM information_schema.tables "+
		"JOIN information_schema.columns USING (table_schema, table_name) WHERE table_type = 'BASE TABLE' AND "+which+
		" ORDER BY table_schema, table_name, ordinal_position", func(_ []string, v []sql.NullString) {
		t := sqltext.Name(v[0].String) + "." + sqltext.Name(v[1].String)
		if hashes[t] == nil {
			tables = append(tables, t)
		}
		hashes[t] = append(hashes[t], columnHash(sqltext.Name(v[2].String), v[3].String))
	})
	if err != nil {
		return "", err
	}
	var out strings.Builder
	for _, t := range tables {
		row := "SHA2(CONCAT_WS(',', " + strings.Join(hashes[t], ", ") + "), 256)"
		sum, err := query(ctx, db, "SELECT COUNT(*), SUM(CAST(CONV(LEFT("+row+", 16), 16, 10) AS UNSIGNED)) FROM "+t+" USE INDEX ()")
		if err != nil {
			return "", fmt.Errorf("read %s: %w", t, err)
		}
		out.WriteString(t + " | " + sum[0] + "\n")
	}
	return out.String(), nil
}

// columnHash returns an SQL expression that hashes the value of a column. It first converts types
// in which different values can print as the same text, such as FLOAT.
func columnHash(column, dataType string) string {
	switch dataType {
	case "float", "double":
		column = "CAST(" + column + " AS DOUBLE)"
	case "enum", "set":
		column = "CAST(" + column + " AS UNSIGNED)"
	case "timestamp":
		column = "UNIX_TIMESTAMP(" + column + ")"
	}
	return "IFNULL(SHA2(" + column + ", 256), 'NULL')"
}

// query returns the rows of a query, one line per row.
func query(ctx context.Context, db *sql.DB, q string) (lines []string, err error) {
	err = eachRow(ctx, db, q, func(_ []string, values []sql.NullString) {
		var line []string
		for _, v := range values {
			line = append(line, v.String)
		}
		lines = append(lines, strings.Join(line, " | "))
	})
	return lines, err
}

// eachRow calls f for each row of a query. The values are valid only during the call.
func eachRow(ctx context.Context, db *sql.DB, q string, f func(columns []string, values []sql.NullString)) error {
	rows, err := db.QueryContext(ctx, q)
	if err != nil {
		return err
	}
	defer rows.Close()
	columns, err := rows.Columns()
	if err != nil {
		return err
	}
	values := make([]sql.NullString, len(columns))
	pointers := make([]any, len(columns))
	for i := range values {
		pointers[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(pointers...); err != nil {
			return err
		}
		f(columns, values)
	}
	return rows.Err()
}
