package main

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// foundTransaction is the summary of a transaction: its row counts and statements.
type foundTransaction []api.LogChange

// reaches reports whether the transaction has changed at least the given number of rows. The number
// is unknown for a statement, such as TRUNCATE TABLE, so a statement always counts.
func (t foundTransaction) reaches(rows int) bool {
	for _, c := range t {
		rows -= c.Rows
		if c.Table == "" {
			return true
		}
	}
	return rows <= 0
}

// transactionFilter passes on the summaries of those transactions that --min-rows and --limit select.
type transactionFilter struct {
	minRows, limit int // a limit of 0 selects all
	emit           func(api.LogChange) error

	current foundTransaction
	latest  []foundTransaction // with a limit, the latest transactions, which close emits
	omitted int                // transactions that the limit has displaced
}

func (f *transactionFilter) add(c api.LogChange) error {
	if len(f.current) > 0 && f.current[0].GTID != c.GTID {
		if err := f.endTransaction(); err != nil {
			return err
		}
	}
	f.current = append(f.current, c)
	return nil
}

func (f *transactionFilter) endTransaction() error {
	t := f.current
	f.current = nil
	if len(t) == 0 || !t.reaches(f.minRows) {
		return nil
	}
	if f.limit == 0 {
		return f.emitAll(t)
	}
	f.latest = append(f.latest, t)
	if len(f.latest) > f.limit {
		f.latest = f.latest[1:]
		f.omitted++
	}
	return nil
}

// close emits the remaining transactions.
func (f *transactionFilter) close() error {
	if err := f.endTransaction(); err != nil {
		return err
	}
	return f.emitAll(slices.Concat(f.latest...))
}

func (f *transactionFilter) emitAll(changes []api.LogChange) error {
	for _, c := range changes {
		if err := f.emit(c); err != nil {
			return err
		}
	}
	return nil
}

// countLine formats the row count of a summary.
func countLine(c api.LogChange) string {
	line := fmt.Sprintf("%s  %s  %d rows", c.Kind, singleLine(c.Table), c.Rows)
	if c.Rows == 1 {
		line = strings.TrimSuffix(line, "s")
	}
	if len(c.Columns) > 0 {
		line += "  (" + singleLine(strings.Join(c.Columns, ", ")) + ")"
	}
	if c.Text != "" {
		line += "  " + singleLine(c.Text)
	}
	return line
}

// renderOmitted says how many transactions the limit has hidden.
func renderOmitted(w io.Writer, omitted int) {
	if omitted > 0 {
		fmt.Fprintf(w, "earlier transactions not shown: %d; narrow the search with --table, --until or --min-rows, or raise --limit\n", omitted)
	}
}
