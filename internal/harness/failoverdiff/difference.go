package failoverdiff

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// Difference is a query result that differs from the expected one.
type Difference struct {
	Table string
	// Through names the index that was used to read the table, or the read method if no index was
	// used.
	Through string
	// Missing holds the expected lines that were not returned. Extra holds the returned lines that
	// were not expected.
	Missing, Extra []string
}

func (d Difference) String() string {
	return fmt.Sprintf("table %s, %s: %d lines missing%s, %d extra%s", d.Table, d.Through, len(d.Missing), sample(d.Missing), len(d.Extra), sample(d.Extra))
}

func sample(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return fmt.Sprintf(" %.160q", lines[:min(4, len(lines))])
}

// Compare returns the differences between the expected query results and the actual results. It
// counts the accepted deviations in the tally of the run.
func (r *Run) Compare(want, got Answers) []Difference {
	all := Answers{}
	maps.Copy(all, want)
	maps.Copy(all, got)
	var found []Difference
	for _, q := range slices.SortedFunc(maps.Keys(all), func(a, b readKey) int {
		return cmp.Or(strings.Compare(a.table, b.table), strings.Compare(a.through, b.through))
	}) {
		switch q.through {
		case modelColumns: // the result of the table scan includes these columns
		case printed:
			r.tally.Exceptions.Count(exception.Definition, printedDifferently(want[q], got[q])...)
		default:
			differences := compare(q, want[q], got[q])
			found = append(found, differences...)
			var used exception.Set
			used.AddIf(differences == nil && !slices.Equal(want[q], got[q]), exception.RowOrder)
			r.tally.Exceptions.Count(exception.ResultSet, used...)
		}
	}
	return found
}

// printedDifferently returns the accepted deviations between two results of SHOW CREATE TABLE.
func printedDifferently(want, got []string) (used exception.Set) {
	differs := func(part *regexp.Regexp) bool {
		return !slices.Equal(part.FindAllString(strings.Join(want, ""), -1), part.FindAllString(strings.Join(got, ""), -1))
	}
	used.AddIf(differs(autoIncrementOption), exception.AutoIncrementCounter)
	used.AddIf(differs(columnCollation), exception.PrintedCollation)
	return used
}

// compare compares two query results. The order of the lines is ignored, but the number of
// duplicate lines must match. At most one difference is returned.
func compare(q readKey, want, got []string) []Difference {
	surplus := map[string]int{}
	for _, line := range got {
		surplus[line]++
	}
	for _, line := range want {
		surplus[line]--
	}
	maps.DeleteFunc(surplus, func(_ string, n int) bool { return n == 0 })
	if len(surplus) == 0 {
		return nil
	}
	d := Difference{Table: q.table, Through: q.through}
	for _, line := range slices.Sorted(maps.Keys(surplus)) {
		d.Extra = append(d.Extra, slices.Repeat([]string{line}, max(0, surplus[line]))...)
		d.Missing = append(d.Missing, slices.Repeat([]string{line}, max(0, -surplus[line]))...)
	}
	return []Difference{d}
}

func size(list []Difference) int {
	n := 0
	for _, d := range list {
		n += len(d.Missing) + len(d.Extra)
	}
	return n
}
