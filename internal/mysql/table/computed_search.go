package table

import (
	"cmp"
	"context"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A search gives up once it has read the table minScans times, and has read maxScannedRows rows.
const (
	minScans       = 8
	maxScannedRows = 2_000_000
)

// CopySettings are the session variables of a table copy that can affect computed values. The zero value stands for the
// server's time zone and week format. The other PinnedVariables keep their global values.
type CopySettings struct {
	zone, weekFormat string // as SQL
	mode             string // an addition to sql_mode, with its comma
}

// Statement returns the SET statement for the session that copies the table. Its strict mode makes the copy fail rather
// than adjust a value.
func (c CopySettings) Statement() string { return c.statement("STRICT_ALL_TABLES," + SQLMode) }

func (c CopySettings) statement(mode string) string {
	return "SET SESSION time_zone = " + cmp.Or(c.zone, "DEFAULT") + ", default_week_format = " + cmp.Or(c.weekFormat, "DEFAULT") +
		", sql_mode = '" + mode + c.mode + "'"
}

// Search returns the settings that are most likely to pass Verify, or ErrInexact if none reproduces the stored columns. Clients
// may write meanwhile. That can make an index appear to differ, so Search leaves the refusal of an index to Verify.
func (c *Computed) Search(ctx context.Context) (CopySettings, error) {
	candidates, err := c.candidates(ctx)
	if err != nil {
		return CopySettings{}, err
	}
	rows, err := c.countRows(ctx)
	if err != nil {
		return CopySettings{}, err
	}
	var fallback *CopySettings
	for i, scans := 0, max(minScans, maxScannedRows/max(rows, 1)); i < len(candidates) && scans > 0; i++ {
		result, err := c.try(ctx, candidates[i])
		switch {
		case err != nil && !isExpressionError(err):
			return CopySettings{}, err
		case result == allSame:
			return candidates[i], nil
		case result == indexDiffers:
			fallback = cmp.Or(fallback, &candidates[i])
		}
		if result != refuted {
			scans--
		}
	}
	if fallback == nil {
		return CopySettings{}, c.errRows()
	}
	return *fallback, nil
}

// isExpressionError reports whether an expression has failed, which it may not do with other settings.
func isExpressionError(err error) bool { return wire.HasCode(err, wire.CodeDataOutOfRange) }

// candidates returns the default settings, and those that differ from them in one variable.
func (c *Computed) candidates(ctx context.Context) ([]CopySettings, error) {
	list := []CopySettings{{}}
	for _, mode := range []string{",TIME_TRUNCATE_FRACTIONAL", ",PAD_CHAR_TO_FULL_LENGTH", ",NO_UNSIGNED_SUBTRACTION"} {
		list = append(list, CopySettings{mode: mode})
	}
	var named []string
	if c.zoned {
		var err error
		named, err = Values[string](ctx, c.s, "SELECT name FROM mysql.time_zone_name WHERE name NOT REGEXP '^(posix|right)/' ORDER BY name")
		if err != nil {
			return nil, err
		}
		for _, offset := range timeZones() {
			list = append(list, CopySettings{zone: offset})
		}
	}
	for _, format := range numbers(0, 7) {
		list = append(list, CopySettings{weekFormat: format})
	}
	for _, name := range named { // the rows of a zone with daylight saving time have no common offset
		list = append(list, CopySettings{zone: sqltext.Text(name)})
	}
	return list, nil
}

// trial is the result of a comparison with one candidate.
type trial int

const (
	refuted trial = iota // by an earlier counterexample, without reading the table
	rowsDiffer
	indexDiffers
	allSame
)

func (c *Computed) try(ctx context.Context, settings CopySettings) (trial, error) {
	if err := Exec(ctx, c.s, settings.statement(SQLMode)); err != nil {
		return refuted, err
	}
	if same, err := c.reproduces(ctx, c.counterexamples(), "phxsql_stored"); !same || err != nil {
		return refuted, err
	}
	if same, err := c.reproducesRows(ctx); err != nil {
		return rowsDiffer, err
	} else if !same {
		columns := c.inputs("phxsql_stored")
		return rowsDiffer, Exec(ctx, c.s, "INSERT INTO "+c.counterexamples()+" ("+columns+") SELECT "+columns+" FROM "+c.table.scratch().Quoted())
	}
	if index, err := c.changingIndex(ctx); index != "" || err != nil {
		return indexDiffers, err
	}
	return allSame, nil
}
