package consistency

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// A stored generated column cannot be written, only computed anew, and what a server
// computes may depend on settings of the session: SET div_precision_increment = 12 before
// ALTER TABLE t ADD d DOUBLE AS (a / 3) STORED. No log tells all of these settings. A
// repair finds them by trying, with one row in a temporary table, which setting makes more
// of its columns the master's.

// setting is a variable that expressions depend on, with the values to try.
type setting struct {
	name string
	// read says that a server reads it when it opens the table, and not for each row.
	read   bool
	values []string
}

var settings = []setting{
	{"div_precision_increment", true, numbers(0, 30)},
	{"default_week_format", true, numbers(0, 7)},
	{"time_zone", false, timeZones()},
	{"lc_time_names", false, numbers(0, 111)}, // by the server's own numbers
	{"block_encryption_mode", false, []string{
		"'aes-128-ecb'", "'aes-192-ecb'", "'aes-256-ecb'", "'aes-128-cbc'", "'aes-192-cbc'", "'aes-256-cbc'", "'aes-128-cfb128'", "'aes-192-cfb128'", "'aes-256-cfb128'",
		"'aes-128-cfb1'", "'aes-192-cfb1'", "'aes-256-cfb1'", "'aes-128-cfb8'", "'aes-192-cfb8'", "'aes-256-cfb8'", "'aes-128-ofb'", "'aes-192-ofb'", "'aes-256-ofb'",
	}},
}

// maxSettings is how many different settings the rows of one piece may need.
const maxSettings = 8

func numbers(from, to int) []string {
	var list []string
	for n := from; n <= to; n++ {
		list = append(list, strconv.Itoa(n))
	}
	return list
}

// timeZones are the server's own and all that are in use, in steps of a quarter of an hour.
func timeZones() []string {
	list := []string{"'SYSTEM'"}
	for m := -12 * 60; m <= 14*60; m += 15 {
		sign, abs := '+', m
		if m < 0 {
			sign, abs = '-', -m
		}
		list = append(list, fmt.Sprintf("'%c%02d:%02d'", sign, abs/60, abs%60))
	}
	return list
}

// compute sets the session's variables: those of a repair, and what was found.
func (r *repair) compute(ctx context.Context, found []string) error {
	for _, q := range []string{Settings, RepairSettings,
		"SET SESSION div_precision_increment = DEFAULT, default_week_format = DEFAULT, lc_time_names = DEFAULT, block_encryption_mode = DEFAULT"} {
		if err := r.exec(ctx, q); err != nil {
			return err
		}
	}
	if len(found) == 0 {
		return nil
	}
	return r.exec(ctx, "SET SESSION "+strings.Join(found, ", "))
}

// reopen has the server read the table's expressions anew, with the variables that were
// found.
func (r *repair) reopen(ctx context.Context, found []string) error {
	table := name(r.here.Table)
	if err := r.compute(ctx, found); err != nil {
		return err
	}
	for _, q := range []string{"FLUSH LOCAL TABLES " + table, "DO EXISTS (SELECT 1 FROM " + table + ")"} {
		if err := r.exec(ctx, q); err != nil {
			return err
		}
	}
	return r.compute(ctx, nil)
}

// tryTable is the name of the temporary table; no other session sees it.
const tryTable = "phxsql_repair"

// findSettings finds variables with which the server makes the master's row of what it is
// given: one after the other, as far as each brings it nearer.
func (r *repair) findSettings(ctx context.Context, row given) (err error) {
	defer func() { err = errors.Join(err, r.exec(ctx, dropTry(r)), r.compute(ctx, nil)) }()
	r.found = nil
	best, err := r.try(ctx, row, true)
	for _, s := range settings {
		chosen := ""
		for _, v := range s.values {
			if err != nil || best == 0 {
				break
			}
			if err = r.exec(ctx, "SET SESSION "+s.name+" = "+v); refuses(err) {
				err = nil
				continue // a number that no locale has
			}
			wrong := 0
			if err == nil {
				wrong, err = r.try(ctx, row, s.read)
			}
			if err == nil && wrong < best {
				best, chosen = wrong, v
			}
		}
		switch {
		case err != nil:
			return err
		case chosen != "":
			r.found = append(r.found, s.name+" = "+chosen)
		}
		if err = r.compute(ctx, r.found); err == nil && best > 0 && s.read {
			_, err = r.try(ctx, row, true)
		}
	}
	if best > 0 || r.found == nil {
		return errNotTaken
	}
	return err
}

func refuses(err error) bool {
	var refused *mysql.MySQLError
	return errors.As(err, &refused)
}

func dropTry(r *repair) string {
	return "DROP TEMPORARY TABLE IF EXISTS " + name(Table{r.here.Schema, tryTable})
}

// try writes the row into the temporary table, a new one if the server is to read its
// expressions anew, and returns how many of its computed columns are not the master's.
func (r *repair) try(ctx context.Context, row given, anew bool) (wrong int, err error) {
	table := name(Table{r.here.Schema, tryTable})
	prepare := []string{"DELETE FROM " + table}
	if anew {
		prepare = []string{dropTry(r), "CREATE TEMPORARY TABLE " + table + " LIKE " + name(r.here.Table)}
	}
	for _, q := range prepare {
		if err := r.exec(ctx, q); err != nil {
			return 0, err
		}
	}
	if err := r.insert(ctx, table, []given{row}); err != nil {
		return 0, err
	}
	var read []string
	var want [][]byte
	for i, c := range r.here.cols {
		if c.generated {
			read, want = append(read, c.read()), append(want, row.values[i])
		}
	}
	have := make([]sql.RawBytes, len(read))
	into := make([]any, len(read))
	for i := range have {
		into[i] = &have[i]
	}
	err = each(ctx, r.s, "SELECT "+strings.Join(read, ", ")+" FROM "+table, nil, func(rows *sql.Rows) error {
		if err := rows.Scan(into...); err != nil {
			return err
		}
		for i := range have {
			if (have[i] == nil) != (want[i] == nil) || !bytes.Equal(have[i], want[i]) {
				wrong++
			}
		}
		return nil
	})
	return wrong, err
}

// definitionsOf returns the definitions of a table's columns as SHOW CREATE TABLE writes them,
// each in a line of its own.
func definitionsOf(ctx context.Context, s Session, t Table) (map[string]string, error) {
	cols, err := columns(ctx, s, t)
	if err != nil || len(cols) == 0 {
		return nil, err
	}
	text := ""
	err = each(ctx, s, "SHOW CREATE TABLE "+name(t), nil, func(rows *sql.Rows) error {
		var unused string
		return rows.Scan(&unused, &text)
	})
	if err != nil {
		return nil, fmt.Errorf("read the definition of %v: %w", t, err)
	}
	found := map[string]string{}
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(strings.TrimSpace(line), ",")
		for _, c := range cols {
			if c.expression != "" && strings.HasPrefix(line, sqltext.Name(c.name)+" ") {
				found[c.name] = line
			}
		}
	}
	return found, nil
}

// redefine gives columns the master's expressions, and reports whether others stood there: a
// server writes some settings of the session into them, as WEEK(d) becomes week(d, 3).
func (r *repair) redefine(ctx context.Context, master RowSums) (bool, error) {
	e, sum, err := extentOf(ctx, r.s, r.piece)
	if err != nil || sum != (Sum{}) || e.shape != master.Sum.Shape || (Sum{Computed: e.computed}).same(Sum{Computed: master.Sum.Computed}) {
		return false, err
	}
	own, err := definitionsOf(ctx, r.s, r.piece.Table)
	if err != nil {
		return false, err
	}
	var changes []string
	for _, c := range slices.Sorted(maps.Keys(master.Columns)) {
		if own[c] != master.Columns[c] {
			changes = append(changes, "MODIFY COLUMN "+master.Columns[c])
		}
	}
	if len(changes) == 0 {
		return false, errNotTaken
	}
	return true, r.exec(ctx, "ALTER TABLE "+name(r.piece.Table)+" "+strings.Join(changes, ", "))
}
