package table

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// These are the column types that can be used in a chunk boundary. Their values compare the same
// way in a statement as in an index, so the server can use an index range scan for the comparison.
// ENUM and SET are excluded, because they do not allow a range scan.
var (
	keyIntegers = map[string]bool{"tinyint": true, "smallint": true, "mediumint": true, "int": true, "bigint": true, "year": true, "bit": true}
	keyTexts    = map[string]bool{
		"char": true, "varchar": true, "tinytext": true, "text": true, "mediumtext": true, "longtext": true,
		"date": true, "time": true, "datetime": true, "timestamp": true, "decimal": true,
	}
	keyBinaries = map[string]bool{"binary": true, "varbinary": true, "tinyblob": true, "blob": true, "mediumblob": true, "longblob": true}
)

// keyColumn is a column of a chunkKey.
type keyColumn struct {
	Column
	descending bool
	prefix     int // the length of the indexed prefix; 0 if the index holds whole values
}

// long reports whether a value of the column can be longer than maxKeyValue bytes.
func (k keyColumn) long() bool {
	var length int
	if _, err := fmt.Sscanf(k.Type, "varchar(%d)", &length); err == nil {
		return 4*length > maxKeyValue
	}
	if _, err := fmt.Sscanf(k.Type, "varbinary(%d)", &length); err == nil {
		return length > maxKeyValue
	}
	return strings.HasSuffix(k.DataType, "text") || strings.HasSuffix(k.DataType, "blob")
}

// chunkKey holds the leading columns of the index that is used to divide a table into chunks. If
// the table has no suitable index, the parts field is empty.
type chunkKey struct {
	index   string
	parts   []keyColumn
	partial bool // the index has further columns, so any number of rows can have the same key value
}

// chunkKeyOf builds a chunkKey from the leading columns of a unique index. It stops before the
// first column that cannot be used in a chunk boundary.
func (d Definition) chunkKeyOf(key schema.Index) chunkKey {
	k, stored := chunkKey{index: key.Name}, d.Stored()
	for _, p := range key.Parts {
		part := keyColumn{descending: p.Descending, prefix: p.Prefix}
		if i := slices.IndexFunc(stored, func(c Column) bool { return c.Name == p.Column }); i >= 0 {
			part.Column = stored[i]
		}
		suitable := keyIntegers[part.DataType] || (keyTexts[part.DataType] && part.sortsSameInMySQL()) || keyBinaries[part.DataType]
		if k.partial = !suitable || p.Nullable || len(k.parts) == MaxKeyColumns; k.partial {
			break
		}
		k.parts = append(k.parts, part)
	}
	return k
}

// chooseKey selects the key that divides a table into chunks. It prefers a unique index whose
// columns can all be used in a chunk boundary, and falls back to the leading columns of the primary
// key.
func chooseKey(keys []chunkKey) (key chunkKey) {
	if i := slices.IndexFunc(keys, func(k chunkKey) bool { return !k.partial }); i >= 0 {
		key = keys[i]
	} else if len(keys) > 0 && keys[0].index == PrimaryKey {
		key = keys[0]
	}
	return key
}

// throughPrefix truncates the key after its first column that is indexed only by a prefix. For
// example, the index (a, b(10), c) gives the key (a, b). The server cannot use c to start a range
// scan. If a chunk boundary included c, the chunk's query would also read all earlier rows that
// have the same a and the same prefix of b.
func (k chunkKey) throughPrefix() chunkKey {
	if i := slices.IndexFunc(k.parts, func(p keyColumn) bool { return p.prefix > 0 }); i >= 0 && i+1 < len(k.parts) {
		k.parts, k.partial = k.parts[:i+1], true
	}
	return k
}

// exact reports whether dividing a table by this key gives chunks with about the requested number
// of rows. That is true only if the key is unique, and nearly every key value is usable as a chunk
// boundary. It is false for a key with a prefix index or with very long values.
func (k chunkKey) exact() bool {
	return len(k.parts) > 0 && !k.partial && !slices.ContainsFunc(k.parts, func(p keyColumn) bool { return p.prefix > 0 || p.long() })
}

func (k chunkKey) names() (names []string) {
	for _, p := range k.parts {
		names = append(names, p.Name)
	}
	return names
}

// expressions returns the SQL expression for each column of a chunk boundary. If the last column
// has a prefix index, its value is truncated to that prefix, because some versions of MySQL 8.4
// cannot use an index range for a longer value.
func (k chunkKey) expressions() (list []string) {
	for i, p := range k.parts {
		value := sqltext.Name(p.Name)
		switch {
		case p.DataType == "bit":
			value = "CAST(" + value + " AS UNSIGNED)"
		case p.prefix > 0 && i == len(k.parts)-1:
			value = fmt.Sprintf("LEFT(%s, %d)", value, p.prefix)
		}
		list = append(list, value)
	}
	return list
}

// query returns the clauses of a query that selects the candidates for chunk boundaries, in key
// order. Boundaries are sent as UTF-8, so the query skips strings that would change if they were
// converted to UTF-8 and back.
func (k chunkKey) query() (columns, condition, order string) {
	selected, ordered := k.expressions(), make([]string, len(k.parts))
	for i, p := range k.parts {
		ordered[i] = sqltext.Name(p.Name)
		if p.descending {
			ordered[i] += " DESC"
		}
		if charset, _, _ := strings.Cut(p.Collation, "_"); charset != "" && !strings.HasPrefix(charset, "utf8") {
			condition += fmt.Sprintf(" AND HEX(CONVERT(CONVERT(%[1]s USING utf8mb4) USING %[2]s)) = HEX(%[1]s)", selected[i], charset)
		}
		if p.long() {
			condition += fmt.Sprintf(" AND LENGTH(%s) <= %d", selected[i], maxKeyValue)
		}
	}
	return strings.Join(selected, ", "), condition, " ORDER BY " + strings.Join(ordered, ", ")
}

// scan reads one chunk boundary from a result row of chunkKey.query.
func (k chunkKey) scan(rows *sql.Rows) ([]KeyValue, error) {
	raw := make([]sql.RawBytes, len(k.parts))
	into := make([]any, len(raw))
	for i := range raw {
		into[i] = &raw[i]
	}
	if err := rows.Scan(into...); err != nil {
		return nil, err
	}
	var values []KeyValue
	for i, p := range k.parts {
		text, v := string(raw[i]), KeyValue{Descending: p.descending}
		switch {
		case keyIntegers[p.DataType]:
			v.Int = &text
		case keyBinaries[p.DataType]:
			v.Raw = []byte(text)
		default:
			v.Text = &text
		}
		values = append(values, v)
	}
	return values, nil
}

// fits reports whether the range's lower bound matches the given key in its column names, types and
// sort directions.
func (r Range) fits(key []keyColumn) bool {
	if len(r.Key) != len(key) || len(r.After) != len(key) {
		return false
	}
	for i, k := range key {
		v := r.After[i]
		if r.Key[i] != k.Name || (v.Int != nil) != keyIntegers[k.DataType] || (v.Text != nil) != keyTexts[k.DataType] || v.Descending != k.descending {
			return false
		}
	}
	return true
}
