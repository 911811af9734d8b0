package rowsafety

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Twins are rows of a table without a key that differ only in the types of JSON values, such as a
// DECIMAL 1.5 and a DOUBLE 1.5, or 1 and 1.0. A replica treats them as equal, and changes whichever
// it finds first. That is correct only if a statement changes all of them.

// KeylessWithJSON returns the columns of a table, if it has a JSON column and no key. A unique key
// counts if its columns are NOT NULL.
func KeylessWithJSON(t schema.Table) []schema.Column {
	identifies := func(x schema.Index) bool {
		return !slices.ContainsFunc(x.Parts, func(p schema.KeyPart) bool { return p.Nullable })
	}
	if slices.ContainsFunc(t.UniqueKeys(), identifies) || !slices.ContainsFunc(t.Columns, isJSON) {
		return nil
	}
	return t.Columns
}

func isJSON(c schema.Column) bool { return c.DataType == "json" }

// MaySeparateTwins reports whether an UPDATE or DELETE may change some twins and not others: it can
// stop early, uses a JSON column, or has a value that varies between rows. It does not consider
// stored functions.
func MaySeparateTwins(s sqltext.Tokens, columns []schema.Column) bool {
	const varies = builtin.Random | builtin.ReadsLiveClock | builtin.ChangesSession | builtin.Locks
	for i, t := range s {
		named := func(c schema.Column) bool { return (isJSON(c) || c.Virtual) && strings.EqualFold(c.Name, t.Value()) }
		switch {
		case t.Is("limit", "ignore", "natural", ":="),
			t.IsName() && slices.ContainsFunc(columns, named),
			s.Is(i+1, "(") && builtin.Lookup(t.Value(), builtin.Newest).Has(varies):
			return true
		}
	}
	return false
}

// HasTwins searches a table with the given function. It fails if the table has more than maxRows
// rows.
func HasTwins(name table.Name, columns []schema.Column, maxRows int, query func(string) ([][]string, error)) (bool, error) {
	beyond, err := query(fmt.Sprintf("SELECT 1 FROM %s LIMIT %d, 1", name.Quoted(), maxRows))
	if len(beyond) > 0 || err != nil {
		return false, cmp.Or(err, fmt.Errorf("search %v: it has more than %d rows", name, maxRows))
	}
	var others, documents []string
	for _, c := range columns {
		switch {
		case c.Virtual:
		case isJSON(c):
			documents = append(documents, "CAST("+sqltext.Name(c.Name)+" AS BINARY)", table.JSONTypes(c.Name))
		default:
			others = append(others, "IFNULL(SHA2(CAST("+sqltext.Name(c.Name)+" AS BINARY), 224), '')")
		}
	}
	// The server cannot be relied on to group documents, so it only selects the rows whose other
	// columns are not unique.
	rest := "SHA2(CONCAT_WS(',', " + strings.Join(append(others, "''"), ", ") + "), 224)"
	rows, err := query(fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[3]s IN (SELECT %[3]s phxsql_rest FROM %[2]s GROUP BY phxsql_rest HAVING COUNT(*) > 1)",
		strings.Join(append(documents, rest), ", "), name.Quoted(), rest))
	exact := map[string]string{}
	for _, row := range rows {
		alike := row[len(row)-1]
		for i := 0; i < len(documents); i += 2 {
			alike += "\x00" + withoutNumberFormats(row[i])
		}
		own := strings.Join(row, "\x00")
		if other, found := exact[alike]; found && other != own {
			return true, nil
		}
		exact[alike] = own
	}
	return false, err
}

// withoutNumberFormats returns a text that is equal for documents that differ only in how numbers
// are written.
func withoutNumberFormats(document string) string {
	var b strings.Builder
	d := json.NewDecoder(strings.NewReader(document))
	d.UseNumber()
	for token, err := d.Token(); err == nil; token, err = d.Token() {
		if number, ok := token.(json.Number); ok {
			token, _ = new(big.Rat).SetString(string(number))
		}
		fmt.Fprintf(&b, "%T%v\x01", token, token)
	}
	return b.String()
}
