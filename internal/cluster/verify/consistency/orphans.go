package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// An orphan is a row whose foreign key has no parent row. All members have the same orphans, so
// comparing them finds none. The search reads each child table in chunks. Each chunk is one
// nonlocking query, which sees both tables in the same snapshot.

const (
	// maxMissing limits the sample of missing parent keys for each foreign key.
	maxMissing = 5
	// orphanLockWait is how long a search waits for DDL before it gives up on a foreign key.
	orphanLockWait = time.Minute
)

// FindOrphans checks the foreign keys on this member's server, at the rate of a consistency check.
func (a *Checker) FindOrphans(ctx context.Context, q api.OrphanQuery, send func(api.ForeignKeyCheck) error) error {
	const hint = "ask another member with --addr"
	switch state := a.o.State(); {
	case state.Unable != "":
		return api.Unavailable("cannot_search", "this member cannot search for orphans: "+state.Unable, hint)
	case state.Unverified, len(a.Eligibility.findings.where(differs)) > 0:
		return api.Unavailable("cannot_search", "this member's rows may differ from the master's", hint)
	}
	session, end, err := openReader(ctx, a.o.Server)
	if err != nil {
		return err
	}
	defer end()
	search := orphanSearch{session: session, lockWait: orphanLockWait, pace: a.paceChunk}
	return search.run(ctx, q.Schema, send)
}

// paceChunk waits for as long as reading a chunk should take at the current rate of checks.
func (a *Checker) paceChunk(ctx context.Context, began time.Time, rows uint64) error {
	a.pacer.beginStep()
	defer func() { a.pacer.endStep(began, time.Now(), 0) }()
	rate, _ := a.pacer.rates(a.o.Settings())
	return retry.Sleep(ctx, time.Duration(rows)*time.Second/time.Duration(max(rate, 1))-time.Since(began))
}

// orphanSearch searches one server for orphans.
type orphanSearch struct {
	session  *reader
	lockWait time.Duration
	pace     func(ctx context.Context, began time.Time, rows uint64) error
}

// foreignKeys returns the foreign keys of the tables in a schema, or in all schemas if the name is
// empty.
func (s orphanSearch) foreignKeys(ctx context.Context, database string) ([]schema.ForeignKey, error) {
	if database == "" {
		return table.Loader(ctx, s.session).ForeignKeys()
	}
	// With lower_case_table_names, the stored name can differ from the given one.
	stored, err := table.Strings(ctx, s.session, "SELECT schema_name FROM information_schema.schemata WHERE schema_name = ?", database)
	if err != nil {
		return nil, err
	}
	if len(stored) == 0 {
		return nil, api.NotFound("unknown_schema", fmt.Sprintf("there is no database %q", database), "check the name; it can be case-sensitive")
	}
	keys, err := table.Loader(ctx, s.session).ForeignKeys()
	return slices.DeleteFunc(keys, func(k schema.ForeignKey) bool {
		return !slices.ContainsFunc(stored, func(row []string) bool { return row[0] == k.Child.Schema })
	}), err
}

func (s orphanSearch) run(ctx context.Context, database string, send func(api.ForeignKeyCheck) error) error {
	keys, err := s.foreignKeys(ctx, database)
	if err != nil {
		return err
	}
	for _, k := range keys {
		result := api.ForeignKeyCheck{
			Constraint: k.Name, Columns: k.ChildColumns, OnDelete: string(k.OnDelete),
			Child:  api.TableName{Schema: k.Child.Schema, Table: k.Child.Name},
			Parent: api.TableName{Schema: k.Parent.Schema, Table: k.Parent.Name},
		}
		switch err := s.check(ctx, k, &result); {
		case errors.Is(err, errLocked), errors.Is(err, errChanged), errors.Is(err, schema.ErrNotFound), wire.IsServerError(err):
			result.Incomplete = rowdata.Message(err.Error())
		case err != nil:
			return fmt.Errorf("search %v for orphans: %w", k.Child, err)
		}
		if err := send(result); err != nil {
			return err
		}
	}
	return nil
}

// check adds the findings in all chunks of a foreign key's child table to the result.
func (s orphanSearch) check(ctx context.Context, k schema.ForeignKey, result *api.ForeignKeyCheck) error {
	var chunker *table.Chunker
	var test orphanTest
	err := s.read(ctx, k, func() (err error) {
		if chunker, err = table.NewChunker(ctx, s.session, k.Child, table.AnyKey); err != nil {
			return err
		}
		test, err = newOrphanTest(ctx, s.session, k, chunker.Definition)
		return err
	})
	if err != nil {
		return err
	}
	for rest := (table.Range{}); ; {
		began := time.Now()
		var chunk orphanChunk
		err := s.read(ctx, k, func() (err error) {
			chunk, err = s.readChunk(ctx, chunker, test, rest, len(result.Missing) < maxMissing)
			return err
		})
		if err != nil {
			return err
		}
		chunk.addTo(result)
		if chunk.orphans > 0 {
			result.Query = "SELECT * FROM " + k.Child.Quoted() + " WHERE " + test.condition
		}
		if err := s.pace(ctx, began, chunk.rows); err != nil || chunk.Through == nil {
			return err
		}
		rest = chunk.Rest()
	}
}

// read calls f, which queries a foreign key's tables. It yields to DDL on either table, and then
// calls f again.
func (s orphanSearch) read(ctx context.Context, k schema.ForeignKey, f func() error) error {
	done, err := retry.Within(ctx, s.lockWait, 10*lockPoll, func() (bool, error) {
		err := s.session.read(ctx, Table(k.Child), func() error { return s.session.read(ctx, Table(k.Parent), f) })
		if errors.Is(err, errLocked) || wire.HasCode(err, wire.CodeLockWaitTimeout) {
			return false, nil
		}
		return true, err
	})
	if err == nil && !done {
		return errLocked
	}
	return err
}

// orphanChunk holds the findings in one range of a child table.
type orphanChunk struct {
	table.Range
	rows, orphans uint64
	missing       []rowdata.Value
}

func (s orphanSearch) readChunk(ctx context.Context, c *table.Chunker, test orphanTest, rest table.Range, sample bool) (chunk orphanChunk, err error) {
	if chunk.Range, _, err = c.Next(ctx, s.session, rest, ChunkRows); err != nil {
		return chunk, err
	}
	f := chunk.Filter()
	counts, err := table.Collect(ctx, s.session, c.Select("COUNT(*), IFNULL(SUM("+test.condition+"), 0)", f), f.Args,
		func(n *[2]uint64) []any { return []any{&n[0], &n[1]} })
	if err != nil {
		return chunk, err
	}
	chunk.rows, chunk.orphans = counts[0][0], counts[0][1]
	if chunk.orphans > 0 && sample {
		f.Where += " AND " + test.condition
		query := fmt.Sprintf("%s LIMIT %d", c.Select("DISTINCT "+test.values, f), maxMissing)
		chunk.missing, err = table.Values[rowdata.Value](ctx, s.session, query, f.Args...)
	}
	return chunk, err
}

func (c orphanChunk) addTo(result *api.ForeignKeyCheck) {
	result.Rows += c.rows
	result.Orphans += c.orphans
	for _, value := range c.missing {
		if len(result.Missing) < maxMissing && !slices.Contains(result.Missing, value) {
			result.Missing = append(result.Missing, value)
		}
	}
}
