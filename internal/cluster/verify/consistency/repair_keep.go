package consistency

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Safeguards make a repair recoverable.
type Safeguards struct {
	// Begin is called before a table is changed in any way.
	Begin func(Table) error
	// Keep durably stores SQL text that describes what is about to be overwritten.
	Keep func(statements []byte) error
	// StoreRecovery stores the statements that must be executed if the repair is interrupted, such
	// as those that recreate dropped triggers; see Server.Repair.
	StoreRecovery func(statements []string) error
}

const (
	// keepBytes is how much SQL text is buffered before it is stored.
	keepBytes = 8 << 20
	// conflictStep is the number of key values in one query for conflicting rows.
	conflictStep = 2000
)

// keepRows saves the local rows that the repair will remove. These are the chunk's rows that have
// the given checksums, and any rows outside the chunk whose unique key conflicts with a row from
// the master.
//
// keepRows returns the kind of statement with which the master's rows must be written: REPLACE if
// all conflicting rows could be identified and saved, and otherwise INSERT. The repair therefore
// never removes an unsaved row.
func (r *repair) keepRows(ctx context.Context, sums []uint64, rows []table.Row) (table.Verb, error) {
	var filters []table.Filter
	for part := range slices.Chunk(sums, removeStep) {
		filters = append(filters, r.local.having(part))
	}
	conflicts, verb, err := r.conflicts(ctx, rows)
	if err != nil {
		return "", err
	}
	text, pending := r.comment(r.chunk.String()), false
	for _, f := range append(filters, conflicts...) {
		err := r.local.Read(ctx, r.s, f, func(row table.Row) error {
			if text, pending = r.local.AppendInsert(text, row), true; len(text) < keepBytes {
				return nil
			}
			full := text
			text, pending = text[:0], false
			return r.guards.Keep(full)
		})
		if err != nil {
			return "", fmt.Errorf("read the rows of %v that differ: %w", r.chunk.Table, err)
		}
	}
	if !pending {
		return verb, nil
	}
	return verb, r.guards.Keep(text)
}

// comment formats text as a SQL comment line for the file of overwritten rows.
func (r *repair) comment(text string) []byte {
	line := fmt.Sprintf("%s %v: %s", time.Now().UTC().Format(time.RFC3339), r.chunk.Table, text)
	return []byte("\n-- " + strings.NewReplacer("\n", " ", "\r", " ").Replace(line) + "\n")
}

// conflicts returns filters that select the local rows outside the chunk that share a unique key
// value with one of the given rows. REPLACE would remove those local rows. These rows cannot be
// identified if a unique index covers a prefix, an expression or a virtual column. In that case,
// the returned verb is INSERT instead of REPLACE, so that a conflict makes the repair fail.
func (r *repair) conflicts(ctx context.Context, rows []table.Row) (filters []table.Filter, verb table.Verb, err error) {
	verb = table.Replace
	if r.chunk.After == nil && r.chunk.Through == nil {
		return nil, verb, nil
	}
	indexes, err := r.uniqueIndexes(ctx)
	if err != nil {
		return nil, "", err
	}
	stored, outside := r.local.Stored(), "("+r.local.filter.Where+") IS NOT TRUE"
	args := r.local.filter.Args
	for _, index := range indexes {
		if slices.Contains(index, -1) {
			verb = table.Insert
			continue
		}
		var names []string
		for _, c := range index {
			names = append(names, stored[c].Name)
		}
		if slices.Equal(names, r.chunk.Key) {
			continue
		}
		for part := range slices.Chunk(rows, conflictStep) {
			if match := matching(stored, index, part); match != "" {
				filters = append(filters, table.Filter{Where: match + " AND " + outside, Args: args})
			}
		}
	}
	return filters, verb, nil
}

// matching returns a SQL condition that selects the rows that equal one of the given rows in the
// given columns, for example (a,b) IN ((1,2),(3,4)). It omits a row that has a NULL in one of these
// columns, and returns "" if no row remains.
func matching(stored []table.Column, columns []int, rows []table.Row) string {
	var names, tuples []string
	for _, c := range columns {
		names = append(names, sqltext.Name(stored[c].Name))
	}
	for _, row := range rows {
		if slices.ContainsFunc(columns, func(c int) bool { return row[c] == nil }) {
			continue
		}
		var values []string
		for _, c := range columns {
			values = append(values, stored[c].Literal(row[c]))
		}
		tuples = append(tuples, "("+strings.Join(values, ",")+")")
	}
	if len(tuples) == 0 {
		return ""
	}
	return "(" + strings.Join(names, ",") + ") IN (" + strings.Join(tuples, ",") + ")"
}

// uniqueIndexes returns the key parts of each unique index, as positions in the list of stored
// columns. The position is -1 for a key part that is not a whole stored column.
func (r *repair) uniqueIndexes(ctx context.Context) (indexes [][]int, err error) {
	keys, err := table.Loader(ctx, r.s).UniqueKeys(r.local.Name)
	stored := r.local.Stored()
	for _, key := range keys {
		var positions []int
		for _, part := range key.Parts {
			positions = append(positions, slices.IndexFunc(stored, func(c table.Column) bool { return part.Prefix == 0 && c.Name == part.Column }))
		}
		indexes = append(indexes, positions)
	}
	return indexes, err
}
