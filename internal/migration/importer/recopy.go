package importer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// ComputedColumnHint is the remedy for a stored generated column whose values the cluster cannot
// reproduce. The remedy is to convert the column to an ordinary column, which preserves its values.
const ComputedColumnHint = "on the source server, make the stored generated columns ordinary columns with ALTER TABLE ... MODIFY, which keeps their values"

// changeBytes is the approximate size of the rows in one Change.
const changeBytes = 512 << 10

// Change is one transaction for the replica: either a DDL statement or row events.
type Change struct {
	Statement string
	Rows      []byte
	TimeZone  string // the time zone in which the replica must compute generated columns
}

// Recopier makes tables of a replica equal to a snapshot of the source server. The replica must
// have applied exactly the transactions in that snapshot, and its replication must stay stopped
// during the copy.
type Recopier struct {
	From *Reader
	// Replica is a session with table.Settings, outside a transaction. It is used for reading and
	// for temporary tables.
	Replica *sql.Conn
	// ServerID is the server ID in the row events.
	ServerID uint32
	// Apply makes the replica apply a Change, and waits until the replica has done so.
	Apply func(context.Context, Change) error
}

// Recopied is the result of Recopier.Copy.
type Recopied struct {
	// Equal is true if the table matches the source after the copy. It is false if the replica
	// computes stored generated columns differently.
	Equal bool
	// Keyed is true if the table has a primary key. Replication of such a table can continue even
	// if some values still differ, because row events find their rows by the key.
	Keyed bool
}

// weekMode matches the mode argument of WEEK(), such as ",3)" in "week(`d`,3)". If a column's
// definition omits the mode, the server inserts the session's default_week_format there.
var weekMode = regexp.MustCompile(`,(\d+)\)`)

func callsWeek(c table.Column) bool { return strings.Contains(c.Expression, "week(") }

// ComputesValues reports whether a replica computes some of a table's values itself, using session
// variables that the binary log does not record.
func ComputesValues(d table.Definition) bool {
	return d.HasStoredGenerated() || slices.ContainsFunc(d.Columns, callsWeek)
}

// otherWeekModes returns the source's columns whose expressions call WEEK() with a different mode
// than the same columns on the replica.
func otherWeekModes(source, replica table.Definition) []table.Column {
	return slices.DeleteFunc(slices.Clone(source.Columns), func(c table.Column) bool {
		return !callsWeek(c) || !slices.ContainsFunc(replica.Columns, func(r table.Column) bool {
			return r.Name == c.Name && callsWeek(r) && !slices.Equal(weekMode.FindAllString(r.Expression, -1), weekMode.FindAllString(c.Expression, -1))
		})
	})
}

// Copy makes a table on the replica equal to the source's, by replacing the rows that differ. If a
// table without a primary key differs, it is truncated and filled again. After an error, the table
// can lack rows.
func (r Recopier) Copy(ctx context.Context, name table.Name) (res Recopied, err error) {
	copied, err := table.Describe(ctx, r.Replica, name)
	if errors.Is(err, schema.ErrNotFound) {
		return Recopied{Equal: true}, nil // the table was dropped or renamed
	} else if err != nil {
		return res, err
	}
	c := &tableRecopy{Recopier: r, copied: copied}
	res.Keyed = len(copied.PrimaryKey()) > 0
	if err := r.From.use(ctx, name, c.prepare); err != nil {
		return res, err
	}
	var differing []differingChunk
	err = c.source.split(ctx, r.From, func(t task) error {
		return r.From.use(ctx, name, func(ctx context.Context) error {
			same, _, err := t.chunkMatches(ctx, r.From.Conn, r.Replica)
			if err == nil && !same {
				differing = append(differing, differingChunk{task: t})
			}
			return err
		})
	})
	if err != nil {
		return res, err
	}
	res.Equal, err = c.replace(ctx, differing)
	return res, err
}

// differingChunk is a chunk whose rows are replaced.
type differingChunk struct {
	task
	kept map[table.Digest]bool // the rows that the replica already has
}

// tableRecopy is the state of one call of Recopier.Copy.
type tableRecopy struct {
	Recopier
	source        *sourceTable
	copied        table.Definition // on the replica
	autoIncrement uint64           // the source's counter
	defaultZone   string
	encoding      *rowevent.Table
	planner       *table.Planner

	// The following fields describe the change that is being assembled.
	events *rowevent.Encoder
	size   int
	zone   string
}

// prepare reads the table's definition on the source server, and checks that the replica has the
// same columns. If a generated column uses a different WEEK() mode on the replica, prepare
// redefines that column.
func (c *tableRecopy) prepare(ctx context.Context) (err error) {
	name := c.copied.Name
	if c.source, err = describe(ctx, c.From, name); err != nil {
		return err
	}
	if !slices.EqualFunc(c.source.definition.Columns, c.copied.Columns, func(a, b table.Column) bool {
		return strings.EqualFold(a.Name, b.Name) && a.Generated == b.Generated && a.Virtual == b.Virtual && a.Key == b.Key
	}) {
		return fmt.Errorf("%v has different columns on the source server", name)
	}
	status, err := catalog.StatusOf(ctx, c.From, name)
	if err != nil {
		return err
	}
	c.source.size = chunkRows(status.RowLength, maxCompared)
	c.autoIncrement = status.AutoIncrement
	c.planner = table.NewPlanner(c.copied)
	if err := c.redefine(ctx); err != nil {
		return err
	}
	if err := c.Replica.QueryRowContext(ctx, "SELECT @@GLOBAL.time_zone").Scan(&c.defaultZone); err != nil {
		return err
	}
	c.encoding, err = encodingOf(ctx, c.Replica, c.copied)
	return err
}

func (c *tableRecopy) redefine(ctx context.Context) error {
	columns := otherWeekModes(c.source.definition, c.copied)
	if len(columns) == 0 {
		return nil
	}
	shown, err := table.ShowCreate(ctx, c.From, "TABLE "+c.source.quoted())
	if err != nil {
		return err
	}
	var clauses []string
	for _, column := range columns {
		clauses = append(clauses, "MODIFY COLUMN "+column.Clause(shown["Create Table"]))
	}
	return c.Apply(ctx, Change{Statement: "ALTER TABLE " + c.source.quoted() + " " + strings.Join(clauses, ", ")})
}

// encodingOf returns the description of a table that is needed to encode its row events.
func encodingOf(ctx context.Context, s table.Session, d table.Definition) (*rowevent.Table, error) {
	columns, err := d.Storage(ctx, s)
	t := &rowevent.Table{Schema: d.Name.Schema, Name: d.Name.Name, Columns: make([]rowevent.Column, len(columns))}
	for i, column := range columns {
		var members []string
		if err == nil && (column.DataType == "enum" || column.DataType == "set") {
			members, err = d.Members(ctx, s, column.Column)
		}
		if err == nil {
			t.Columns[i], err = rowevent.NewColumn(column, members)
		}
	}
	return t, err
}

// replace rewrites the differing chunks of rows on the replica, and reports whether they match the
// source afterward. It deletes the obsolete rows of all chunks before it inserts any row.
// Otherwise, an insert could fail with a duplicate key, because an obsolete row in a later chunk
// still has the same value in a unique index.
func (c *tableRecopy) replace(ctx context.Context, chunks []differingChunk) (equal bool, err error) {
	each := func(f func(context.Context, *differingChunk) error) {
		for i := 0; i < len(chunks) && err == nil; i++ {
			err = c.From.use(ctx, c.source.Table, func(ctx context.Context) error { return f(ctx, &chunks[i]) })
		}
	}
	if len(c.copied.PrimaryKey()) > 0 {
		each(c.deleteExtra)
	} else if len(chunks) > 0 {
		if err = c.Apply(ctx, Change{Statement: "TRUNCATE TABLE " + c.source.quoted()}); err == nil {
			chunks = []differingChunk{{task: task{sourceTable: c.source}}}
		}
	}
	each(c.insertMissing)
	if err == nil {
		err = c.flush(ctx)
	}
	if err == nil && c.autoIncrement > 1 {
		err = c.Apply(ctx, Change{Statement: fmt.Sprintf("ALTER TABLE %s AUTO_INCREMENT = %d", c.source.quoted(), c.autoIncrement)})
	}
	equal = true
	each(func(ctx context.Context, chunk *differingChunk) error {
		same, _, err := chunk.chunkMatches(ctx, c.From.Conn, c.Replica)
		equal = equal && same
		return err
	})
	return equal && err == nil, err
}

// deleteExtra deletes the rows of a chunk that the source server does not have.
func (c *tableRecopy) deleteExtra(ctx context.Context, chunk *differingChunk) error {
	wanted := map[table.Digest]bool{}
	if err := chunk.definition.Digests(ctx, c.From, chunk.chunk.Filter(), func(_ table.Row, sum table.Digest) { wanted[sum] = true }); err != nil {
		return err
	}
	chunk.kept = map[table.Digest]bool{}
	return c.eachRow(ctx, c.Replica, chunk, func(row table.Row, sum table.Digest) error {
		if wanted[sum] {
			chunk.kept[sum] = true
			return nil
		}
		key, err := c.image(row.Clone(), func(column table.Column) bool { return column.Key > 0 })
		if err != nil {
			return err
		}
		return c.add(ctx, key, nil, c.zone)
	})
}

// insertMissing inserts the rows of a chunk that the replica does not have.
func (c *tableRecopy) insertMissing(ctx context.Context, chunk *differingChunk) error {
	var rows []table.Row
	size := 0
	err := c.eachRow(ctx, c.From, chunk, func(row table.Row, sum table.Digest) error {
		if chunk.kept[sum] {
			return nil
		}
		if rows, size = append(rows, row.Clone()), size+row.Size(); size < changeBytes {
			return nil
		}
		full := rows
		rows, size = nil, 0
		return c.insert(ctx, full)
	})
	if err != nil || len(rows) == 0 {
		return err
	}
	return c.insert(ctx, rows)
}

// eachRow is like table.Definition.Digests, but stops calling f after an error.
func (c *tableRecopy) eachRow(ctx context.Context, s table.Session, chunk *differingChunk, f func(table.Row, table.Digest) error) (failed error) {
	err := chunk.definition.Digests(ctx, s, chunk.chunk.Filter(), func(row table.Row, sum table.Digest) {
		if failed == nil {
			failed = f(row, sum)
		}
	})
	return cmp.Or(failed, err)
}

func (c *tableRecopy) insert(ctx context.Context, rows []table.Row) error {
	zones, err := c.planner.PlanZones(ctx, c.Replica, rows)
	if err != nil {
		return err
	}
	for _, zone := range slices.Compact(slices.Sorted(slices.Values(zones))) {
		for i, row := range rows {
			if zones[i] != zone {
				continue
			}
			image, err := c.image(row, func(table.Column) bool { return true })
			if err == nil {
				err = c.add(ctx, nil, image, zone)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// image encodes the selected stored columns of a row.
func (c *tableRecopy) image(row table.Row, selected func(table.Column) bool) (image rowevent.Image, err error) {
	image = make(rowevent.Image, len(c.copied.Columns))
	for i, column := range c.copied.Columns {
		if column.Virtual {
			continue
		}
		if selected(column) {
			if image[i], err = c.encoding.Columns[i].Cell(row[0]); err != nil {
				return nil, err
			}
		}
		row = row[1:]
	}
	return image, nil
}

// add appends a row's before and after images to the Change (a group of row events) that is being
// built. It first starts a new Change if the current one is full or uses another time zone.
func (c *tableRecopy) add(ctx context.Context, before, after rowevent.Image, zone string) error {
	if c.size >= changeBytes || zone != c.zone {
		if err := c.flush(ctx); err != nil {
			return err
		}
	}
	if c.events == nil {
		c.events, c.zone = rowevent.NewEncoder(c.encoding, "", c.ServerID, time.Now()), zone
	}
	c.events.Add(before, after)
	for _, cell := range slices.Concat(before, after) {
		c.size += 1 + len(cell.Bytes)
	}
	return nil
}

func (c *tableRecopy) flush(ctx context.Context) error {
	if c.events == nil {
		return nil
	}
	change := Change{Rows: c.events.Finish(), TimeZone: cmp.Or(c.zone, c.defaultZone)}
	c.events, c.size = nil, 0
	return c.Apply(ctx, change)
}
