package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/consistency"
)

// convergeTimeout is how long members may have different GTID sets while no client writes. The
// master sometimes writes transactions itself, for example when a grant with a wildcard matches a
// new schema.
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

// compareOnce compares the nodes once. It sets moving if their GTID sets differed or changed during
// the comparison, in which case a difference is inconclusive.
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

// Difference lists the lines that only one of two texts has.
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

// stateQueries must return the same results on every node. Accounts, grants, routines and triggers
// are compared in the same way as by a consistency check.
var stateQueries = []string{
	"SELECT table_schema, table_name, table_type, engine FROM information_schema.tables WHERE table_schema NOT IN ('mysql','sys','information_schema','performance_schema') ORDER BY 1, 2",
	"SELECT table_schema, table_name, column_name, ordinal_position, column_type, is_nullable, column_default FROM information_schema.columns WHERE table_schema NOT IN ('mysql','sys','information_schema','performance_schema') ORDER BY 1, 2, 4",
	"SELECT table_schema, table_name, view_definition FROM information_schema.views WHERE table_schema NOT IN ('mysql','sys') ORDER BY 1, 2",
	"SELECT event_schema, event_name, event_definition FROM information_schema.events ORDER BY 1, 2",
	"SELECT table_schema, table_name, index_name, seq_in_index, column_name, non_unique FROM information_schema.statistics WHERE table_schema NOT IN ('mysql','sys','information_schema','performance_schema') ORDER BY 1, 2, 3, 4",
	// This includes grants on routines that do not exist, which consistency checks ignore.
	"SELECT db, user, host, routine_name, routine_type, proc_priv FROM mysql.procs_priv ORDER BY 1, 2, 3, 4",
}

// DumpState returns a text description of all data on a node. It omits the GTID set, because
// masters write transactions of their own, for example after a promotion.
func (c *Cluster) DumpState(ctx context.Context, n *Node) (string, error) {
	db, err := c.Open(n.RO, "")
	if err != nil {
		return "", err
	}
	defer db.Close()
	var out strings.Builder
	for _, q := range stateQueries {
		lines, err := query(ctx, db, q)
		if err != nil {
			return "", fmt.Errorf("%s: %w", q, err)
		}
		out.WriteString(strings.Join(lines, "\n") + "\n")
	}
	ruled, err := consistency.RuleLines(ctx, db)
	if err != nil {
		return "", err
	}
	lines := make([]string, len(ruled))
	for i, l := range ruled {
		lines[i] = l.Table.String() + " | " + l.Name + " | " + l.Text
	}
	slices.Sort(lines)
	out.WriteString(strings.Join(lines, "\n") + "\n")
	sums, err := checksums(ctx, db, "table_schema NOT IN ('mysql','sys','information_schema','performance_schema')")
	if err != nil {
		return "", err
	}
	return out.String() + sums, nil
}

// checksums returns the checksums of the tables that match a condition on
// information_schema.tables.
func checksums(ctx context.Context, db *sql.DB, which string) (string, error) {
	tables, err := query(ctx, db, "SELECT CONCAT('`', REPLACE(table_schema, '`', '``'), '`.`', REPLACE(table_name, '`', '``'), '`') FROM information_schema.tables WHERE table_type = 'BASE TABLE' AND "+
		which+" ORDER BY 1")
	if err != nil {
		return "", err
	}
	var out strings.Builder
	for _, t := range tables {
		sum, err := query(ctx, db, "CHECKSUM TABLE "+t+" EXTENDED")
		if err != nil {
			return "", err
		}
		out.WriteString(strings.Join(sum, "\n") + "\n")
	}
	return out.String(), nil
}

// query returns the rows of a query, one line per row.
func query(ctx context.Context, db *sql.DB, q string) ([]string, error) {
	rows, err := db.QueryContext(ctx, q)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	cols, err := rows.Columns()
	if err != nil {
		return nil, err
	}
	var out []string
	vals := make([]sql.NullString, len(cols))
	ptrs := make([]any, len(cols))
	for i := range vals {
		ptrs[i] = &vals[i]
	}
	for rows.Next() {
		if err := rows.Scan(ptrs...); err != nil {
			return nil, err
		}
		var line []string
		for _, v := range vals {
			line = append(line, v.String)
		}
		out = append(out, strings.Join(line, " | "))
	}
	return out, rows.Err()
}
