package rowsearch

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
)

// Match is a value that a column must have, in the format of rowevent.Value.Text.
type Match struct {
	Column string // empty means the primary key, whose values are separated by commas
	Text   string
}

// comparison reports whether a column's value equals a text that is similar, but not identical.
type comparison func(v rowevent.Value, text string) bool

// comparison compares the values of a table by the collations of their columns.
func (q *Query) comparison(t *rowevent.Table) comparison {
	return func(v rowevent.Value, text string) bool {
		i := slices.IndexFunc(t.Columns, func(c rowevent.Column) bool { return c.Name == v.Column })
		return q.Equal != nil && q.Equal(t.Columns[i].Collation(), v.Text, text)
	}
}

// splitComposite replaces the value of a composite primary key, such as 1,23, with a Match for each
// column.
func splitComposite(key []Match, primary []string) (split []Match) {
	for _, m := range key {
		if m.Column != "" || strings.Count(m.Text, ",")+1 != len(primary) {
			split = append(split, m)
			continue
		}
		for i, text := range strings.Split(m.Text, ",") {
			split = append(split, Match{primary[i], text})
		}
	}
	return split
}

// matchKey reports whether the before-image or the after-image of a row change has all the given
// column values. A row that does not match might still be the one that the user is looking for, for
// example if a value differs only in case. The second result then says why the row might match.
func matchKey(c *rowevent.Change, key []Match, equal comparison) (match bool, caveat string) {
	key = splitComposite(key, c.Key)
	for _, row := range []rowevent.Row{c.Before, c.After} {
		if row == nil {
			continue
		}
		match, why := matchRow(c, row, key, equal)
		if match {
			return true, ""
		}
		if why != "" {
			caveat = why
		}
	}
	return false, caveat
}

func matchRow(c *rowevent.Change, row rowevent.Row, key []Match, equal comparison) (match bool, caveat string) {
	for _, m := range key {
		v, why := m.value(c, row)
		switch {
		case why != "":
			caveat = why
		case v.Null && strings.EqualFold(m.Text, "NULL"):
			caveat = "a key does not match NULL values"
		case v.Null || !similar(v.Text, m.Text):
			return false, ""
		case v.Text != m.Text && !equal(v, m.Text):
			caveat = fmt.Sprintf("column %s has the similar, but different value %q", v.Column, v.Text)
		}
	}
	return caveat == "", caveat
}

// similar reports whether a column value, as displayed, might be the value that the user typed. It
// ignores case, accents, trailing spaces and insignificant zeros. A binary string such as 0x616E
// also counts as similar to its text form "an", and to a UUID with the same hexadecimal digits.
func similar(shown, wanted string) bool {
	if digits, ok := strings.CutPrefix(shown, "0x"); ok {
		for _, form := range []string{hex.EncodeToString([]byte(wanted)), strings.ReplaceAll(strings.TrimPrefix(wanted, "0x"), "-", "")} {
			if strings.EqualFold(strings.TrimRight(digits, "0"), strings.TrimRight(form, "0")) {
				return true
			}
		}
	}
	return strings.EqualFold(unaccented(normalize(shown)), unaccented(normalize(wanted)))
}

func unaccented(text string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII && unicode.Is(unicode.Mn, r) {
			return -1
		}
		return r
	}, norm.NFD.String(text))
}

// normalize removes surrounding spaces, leading zeros and the trailing zeros of a fraction.
func normalize(text string) string {
	text = strings.Trim(text, " ")
	if strings.Contains(text, ".") {
		text = strings.TrimSuffix(strings.TrimRight(text, "0"), ".")
	}
	return strings.TrimLeft(text, "0")
}

// value returns the row's value in the column that m names, or the reason why that value is
// unavailable.
func (m Match) value(c *rowevent.Change, row rowevent.Row) (v rowevent.Value, why string) {
	name := m.Column
	if name == "" && len(c.Key) == 1 {
		name = c.Key[0]
	}
	i := slices.IndexFunc(row, func(v rowevent.Value) bool { return strings.EqualFold(v.Column, name) })
	switch {
	case i >= 0 && row[i].Partial:
		return v, "the log has only partial JSON updates of column " + name
	case i >= 0:
		return row[i], ""
	case !c.Named:
		return v, "the log does not have the column names"
	case name == "" && len(c.Key) == 0:
		return v, "the table has no primary key; use --key COLUMN=VALUE"
	case name == "":
		return v, "the primary key has the columns " + strings.Join(c.Key, ", ") + "; separate their values with commas, or use --key COLUMN=VALUE"
	case !c.Whole:
		return v, "the logged row images do not include column " + name
	}
	return v, "the table has no column " + name
}
