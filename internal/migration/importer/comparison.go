package importer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// View is a pair of consistent snapshots that contain the same transactions; it is not an SQL view.
// View.There is the snapshot on the source server, and View.Here is the snapshot on its replica.
type View struct {
	There *Reader
	Here  *sql.Conn
	// Source supplies the filter that selects the tables to compare.
	Source *Source
	// Stopped means that writes have stopped on both servers. Non-InnoDB tables, which a snapshot
	// does not cover, can then be compared too.
	Stopped bool
}

// Comparison compares all selected rows of the source server with a replica, chunk by chunk. Each
// chunk may be read from a different pair of snapshots (View). A difference counts as confirmed
// once two pairs have shown it. The zero value starts with the first table.
type Comparison struct {
	// Only, if set, limits the comparison to some of the tables.
	Only func(table.Name) bool
	// Rows and Tables count the rows and tables compared so far. The field About is the estimated
	// total number of rows.
	Rows, About, Tables int64
	// Differ holds the chunks of rows that differ, at most maxDiffer. Once the limit is reached, a
	// table with another differing chunk is listed in Skipped instead.
	Differ []Difference
	// Skipped are the tables that were not compared in full.
	Skipped []Skip

	remaining []catalog.TableStatus
	listed    bool
	cursor    table.Range // the key range that remains to be compared in the current table, which is remaining[0]
	failures  int         // consecutive failures at this cursor
}

// Skip describes a table that was not compared in full.
type Skip struct {
	Table table.Name
	Why   string
	Rows  int64 // the estimated size of the table
	// Permanent means that another attempt cannot succeed, even after writes have stopped.
	Permanent bool
}

// String returns the table's name and the reason.
func (s Skip) String() string { return s.Table.String() + ": " + s.Why }

// Difference describes a chunk that differs.
type Difference struct {
	Table table.Name
	// Rows counts the rows that differ, and Keys holds the primary keys of some of those rows. If
	// the replica lacks the table or a column, Difference.What says what is missing.
	Rows int
	Keys []string
	What string

	confirmed bool // the difference was seen in two pairs of snapshots
	task      task
}

const (
	// maxDiffer limits the differing chunks that a comparison keeps.
	maxDiffer = 20
	// maxKeys limits how many differing rows are listed for a chunk. maxKeyText limits the length
	// of each listed key value.
	maxKeys, maxKeyText = 5, 40
	// maxCompared is the maximum number of rows in a compared chunk.
	maxCompared = 10_000
	// maxCompareFailures is the maximum number of attempts to compare one chunk.
	maxCompareFailures = 3
)

// Confirmed returns the differences that were seen twice, in two different pairs of snapshots.
func (c *Comparison) Confirmed() []Difference {
	return slices.DeleteFunc(slices.Clone(c.Differ), func(d Difference) bool { return !d.confirmed })
}

// HasUnconfirmed reports whether some chunk has differed in only one pair of snapshots so far. A
// difference is confirmed when a second pair shows it too.
func (c *Comparison) HasUnconfirmed() bool {
	return slices.ContainsFunc(c.Differ, func(d Difference) bool { return !d.confirmed })
}

// sameChunk reports whether d and o refer to the same chunk.
func (d Difference) sameChunk(o Difference) bool {
	return d.Table == o.Table && d.task.chunk.String() == o.task.chunk.String()
}

// Report returns the difference as the admin API shows it.
func (d Difference) Report() api.RowDifference {
	prefix := d.Table.String() + afterTable
	if d.What != "" {
		return api.RowDifference{Summary: prefix + d.What}
	}
	r := api.RowDifference{Summary: fmt.Sprintf("%s%d rows", prefix, d.Rows), Keys: rowdata.Value(strings.Join(d.Keys, "; "))}
	if d.Rows == 1 {
		r.Summary = prefix + "1 row"
	}
	if len(d.Keys) > 0 && d.Rows > len(d.Keys) {
		r.Keys += "; ..."
	}
	return r
}

// afterTable ends the table's name in the summary of a difference. It is part of the stored format.
const afterTable = ": "

// TableOf returns the name of the table in a result of Difference.Report.
func TableOf(d api.RowDifference) string {
	name, _, _ := strings.Cut(d.Summary, afterTable)
	return name
}

// String formats the difference as Report does.
func (d Difference) String() string { return d.Report().String() }

// Recheck uses a new pair of snapshots to repeat the comparison of the chunks that differed.
func (c *Comparison) Recheck(ctx context.Context, v View) error {
	var still []Difference
	for _, d := range c.Differ {
		source, err := describe(ctx, v.There, d.Table)
		if err != nil {
			return err
		}
		if !hasAll(source.definition.Columns, d.task.chunk.Key) {
			continue // the table was dropped or replaced; the next comparison covers it
		}
		var now Difference
		err = v.use(ctx, d.Table, func(ctx context.Context) (err error) {
			now, err = task{source, d.task.chunk}.diffRows(ctx, v)
			return err
		})
		if wire.IsServerError(err) {
			still = append(still, d) // the table was altered after the snapshot, so keep the earlier result
			continue
		}
		if err != nil {
			return err
		}
		if now.Rows > 0 || now.What != "" {
			now.confirmed = true
			still = append(still, now)
		}
	}
	c.Differ = still
	return nil
}

// hasAll reports whether a table's columns include all columns of a key. It reports false if the
// table does not exist.
func hasAll(columns []table.Column, key []string) bool {
	for _, k := range key {
		if !slices.ContainsFunc(columns, func(c table.Column) bool { return c.Name == k }) {
			return false
		}
	}
	return len(columns) > 0
}

// Next compares the next chunk. It returns the chunk's row count, and whether more chunks follow.
// After an error, the next call must pass a new View.
func (c *Comparison) Next(ctx context.Context, v View) (rows int64, more bool, err error) {
	if !c.listed {
		if err := c.List(ctx, v); err != nil {
			return 0, true, err
		}
	}
	if len(c.remaining) == 0 {
		return 0, false, nil
	}
	current := c.remaining[0]
	err = v.use(ctx, current.Table, func(ctx context.Context) (err error) {
		rows, err = c.compareNextChunk(ctx, v, current)
		return err
	})
	if err == nil || len(c.remaining) == 0 || c.remaining[0] != current {
		c.failures = 0
	} else if c.failures++; c.failures >= maxCompareFailures && ctx.Err() == nil {
		c.skip(Skip{Why: err.Error()})
	}
	c.Rows += rows
	return rows, len(c.remaining) > 0, err
}

// List finds the tables to compare, and stores their estimated row count in c.About. Next calls it
// if necessary.
func (c *Comparison) List(ctx context.Context, v View) (err error) {
	if c.remaining, err = v.Source.sizes(ctx, v.There); err != nil {
		return err
	}
	c.remaining = slices.DeleteFunc(c.remaining, func(t catalog.TableStatus) bool { return c.Only != nil && !c.Only(t.Table) })
	c.About = 0
	for _, t := range c.remaining {
		c.About += t.Rows
	}
	slices.SortFunc(c.remaining, func(a, b catalog.TableStatus) int {
		return cmp.Or(cmp.Compare(a.Table.Schema, b.Table.Schema), cmp.Compare(a.Table.Name, b.Table.Name))
	})
	c.listed = true
	return nil
}

// skip records that the current table is not compared in full, and advances to the next table.
func (c *Comparison) skip(s Skip) {
	s.Table, s.Rows = c.remaining[0].Table, c.remaining[0].Rows
	c.Skipped = append(c.Skipped, s)
	c.nextTable()
}

// nextTable advances to the next table.
func (c *Comparison) nextTable() {
	c.remaining = c.remaining[1:]
	c.cursor = table.Range{}
	c.failures = 0
}

// compareNextChunk compares the next chunk of a table.
func (c *Comparison) compareNextChunk(ctx context.Context, v View, current catalog.TableStatus) (int64, error) {
	definition, chunk, err := table.NextChunk(ctx, v.There, current.Table, c.cursor, chunkRows(current.RowLength, maxCompared))
	switch {
	case errors.Is(err, table.ErrNoChunkKey):
		c.skip(Skip{Why: err.Error(), Permanent: true})
		return 0, nil
	case errors.Is(err, schema.ErrNotFound):
		c.nextTable()
		return 0, nil
	case err != nil:
		return 0, err
	}
	t := task{&sourceTable{Table: current.Table, definition: definition}, chunk}
	rows, d, err := t.compare(ctx, v)
	if err != nil {
		return 0, err
	}
	switch {
	case d.Rows == 0 && d.What == "":
	case !current.IsInnoDB() && !v.Stopped:
		c.skip(Skip{Why: "it differs, but a " + current.Engine + " table has no snapshot, so concurrent writes can be the cause"})
		return rows, nil
	case slices.ContainsFunc(c.Differ, d.sameChunk):
	case len(c.Differ) >= maxDiffer:
		c.skip(Skip{Why: "it has more differences than are listed"})
		return rows, nil
	default:
		c.Differ = append(c.Differ, d)
	}
	c.cursor = chunk.Rest()
	if chunk.Through == nil || d.What != "" {
		c.Tables++
		c.nextTable()
	}
	return rows, nil
}

// compare finds the differences in a chunk. It reads rows only if the checksums differ.
func (t task) compare(ctx context.Context, v View) (rows int64, d Difference, err error) {
	d.Table, d.task = t.Table, t
	if d.What, err = t.missingOnReplica(ctx, v.Here); err != nil || d.What != "" {
		return 0, d, err
	}
	same, rows, err := t.chunkMatches(ctx, v.There.Conn, v.Here)
	if err != nil || same {
		return rows, d, err
	}
	d, err = t.diffRows(ctx, v)
	return rows, d, err
}

// missingOnReplica describes a table, column or expression that the replica does not have, or returns "".
func (t task) missingOnReplica(ctx context.Context, replica *sql.Conn) (string, error) {
	copied, err := describe(ctx, replica, t.Table)
	if err != nil {
		return "", err
	}
	columns := copied.definition.Columns
	if len(columns) == 0 {
		return "the cluster has no such table", nil
	}
	for _, c := range t.definition.Stored() {
		if !slices.ContainsFunc(columns, func(h table.Column) bool { return strings.EqualFold(h.Name, c.Name) }) {
			return "the cluster's table has no column " + c.Name, nil
		}
	}
	if other := otherWeekModes(t.definition, copied.definition); len(other) > 0 {
		return "column " + other[0].Name + " uses a different WEEK() mode in the cluster", nil
	}
	return "", nil
}

// use calls f, which may read the table on both servers. It then releases the table's metadata lock
// on both, so that the open snapshots do not block DDL.
func (v View) use(ctx context.Context, t table.Name, f func(context.Context) error) error {
	err := v.There.use(ctx, t, f)
	return cmp.Or(err, releaseTables(ctx, v.Here))
}

// diffRows compares the rows of a chunk one by one.
func (t task) diffRows(ctx context.Context, v View) (Difference, error) {
	d := Difference{Table: t.Table, task: t}
	var err error
	if d.What, err = t.missingOnReplica(ctx, v.Here); err != nil || d.What != "" {
		return d, err
	}
	left := map[table.Digest]int{} // for each row digest, its count on the source server minus its count on the replica
	keys := map[table.Digest]string{}
	for side, conn := range []*sql.Conn{v.There.Conn, v.Here} {
		err := t.definition.Digests(ctx, conn, t.chunk.Filter(), func(row table.Row, sum table.Digest) {
			if left[sum] += 1 - 2*side; left[sum] == 0 {
				delete(left, sum)
				delete(keys, sum)
			} else if len(t.chunk.Key) > 0 {
				keys[sum] = t.key(row)
			}
		})
		if err != nil {
			return d, err
		}
	}
	d.count(left, keys)
	return d, nil
}

// count sets d.Rows and d.Keys from the rows that exist on only one of the two servers. Both maps
// are keyed by row digest. The map left holds how many rows with that digest the source has, minus
// how many the replica has. The map keys holds the primary keys. A row whose values differ between
// the servers appears under two digests, but is counted once.
func (d *Difference) count(left map[table.Digest]int, keys map[table.Digest]string) {
	there, here := 0, 0
	for _, n := range left {
		there, here = there+max(n, 0), here-min(n, 0)
	}
	d.Rows = max(there, here)
	if len(keys) == 0 {
		return
	}
	for _, k := range keys {
		d.Keys = append(d.Keys, k)
	}
	slices.Sort(d.Keys)
	d.Keys = slices.Compact(d.Keys)
	d.Rows = len(d.Keys)
	d.Keys = d.Keys[:min(len(d.Keys), maxKeys)]
}

// key formats the primary key of a row.
func (t task) key(row table.Row) string {
	var parts []string
	for _, name := range t.chunk.Key {
		i := slices.IndexFunc(t.definition.Stored(), func(c table.Column) bool { return c.Name == name })
		if i < 0 {
			continue // the column has been dropped
		}
		value := string(row[i])
		if strings.Trim(value, "0123456789-.: ") != "" || value == "" {
			value = strconv.QuoteToGraphic(value)
		}
		parts = append(parts, name+" = "+display.ClipRunes(value, maxKeyText))
	}
	return strings.Join(parts, ", ")
}
