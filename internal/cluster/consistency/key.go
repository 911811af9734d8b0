package consistency

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// The data types that can bound a chunk. Their values compare in a statement as they do in an index,
// and the server turns such a comparison into an index range, which it does not for ENUM and SET.
var (
	integers = map[string]bool{"tinyint": true, "smallint": true, "mediumint": true, "int": true, "bigint": true, "year": true, "bit": true}
	texts    = map[string]bool{
		"char": true, "varchar": true, "tinytext": true, "text": true, "mediumtext": true, "longtext": true,
		"date": true, "time": true, "datetime": true, "timestamp": true, "decimal": true,
	}
	raws = map[string]bool{"binary": true, "varbinary": true, "tinyblob": true, "blob": true, "mediumblob": true, "longblob": true}
)

// keyPart is a column of a chunkKey.
type keyPart struct {
	table.Column
	descending bool
	prefix     int // the length of the values in the index; 0 if it holds whole values
}

// long reports whether a value can exceed maxValue.
func (k keyPart) long() bool {
	var length int
	if _, err := fmt.Sscanf(k.Type, "varchar(%d)", &length); err == nil {
		return 4*length > maxValue
	}
	if _, err := fmt.Sscanf(k.Type, "varbinary(%d)", &length); err == nil {
		return length > maxValue
	}
	return strings.HasSuffix(k.DataType, "text") || strings.HasSuffix(k.DataType, "blob")
}

// chunkKey holds the leading columns of the index by which a table is divided. It has no parts if
// there is no such index.
type chunkKey struct {
	index   string
	parts   []keyPart
	partial bool // the index has further columns, so any number of rows can share a value
}

// readKeys returns the unique indexes of a table, the primary key first. Each ends before the first
// column that cannot bound a chunk.
func readKeys(ctx context.Context, s Session, d table.Definition) (keys []chunkKey, err error) {
	const query = `SELECT index_name, COALESCE(column_name, ''), collation <=> 'D', COALESCE(sub_part, 0), nullable <=> 'YES'
		FROM information_schema.statistics WHERE table_schema = ? AND table_name = ? AND non_unique = 0 /*!80000 AND is_visible = 'YES' */
		ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index`
	stored := d.Stored()
	err = table.Each(ctx, s, query, []any{d.Name.Schema, d.Name.Name}, func(rows *sql.Rows) error {
		var index, column string
		var part keyPart
		var nullable bool
		if err := rows.Scan(&index, &column, &part.descending, &part.prefix, &nullable); err != nil {
			return err
		}
		if len(keys) == 0 || keys[len(keys)-1].index != index {
			keys = append(keys, chunkKey{index: index})
		}
		if i := slices.IndexFunc(stored, func(c table.Column) bool { return c.Name == column }); i >= 0 {
			part.Column = stored[i]
		}
		k, suitable := &keys[len(keys)-1], integers[part.DataType] || texts[part.DataType] || raws[part.DataType]
		if k.partial = k.partial || !suitable || nullable || len(k.parts) == maxKey; !k.partial {
			k.parts = append(k.parts, part)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("read the indexes of %v: %w", d.Name, err)
	}
	return keys, nil
}

// chooseKey prefers a whole unique index to the leading columns of the primary key. Without
// extended, it chooses only what members of earlier releases can read; see Chunk.extended.
func chooseKey(keys []chunkKey, extended bool) (key chunkKey) {
	if i := slices.IndexFunc(keys, func(k chunkKey) bool { return !k.partial && (extended || k.index == table.PrimaryKey) }); i >= 0 {
		key = keys[i]
	} else if len(keys) > 0 && keys[0].index == table.PrimaryKey {
		key = keys[0]
	}
	key.parts = slices.Clone(key.parts)
	for i := range key.parts {
		key.parts[i].descending = key.parts[i].descending && extended
	}
	return key
}

// throughPrefix ends the key with the first column that is indexed by a prefix. The server derives no
// lower limit from later columns, so each chunk would read all earlier rows with the same prefix.
func (k chunkKey) throughPrefix() chunkKey {
	if i := slices.IndexFunc(k.parts, func(p keyPart) bool { return p.prefix > 0 }); i >= 0 && i+1 < len(k.parts) {
		k.parts, k.partial = k.parts[:i+1], true
	}
	return k
}

// exact reports whether n consecutive results of query always span about n rows.
func (k chunkKey) exact() bool {
	return len(k.parts) > 0 && !k.partial && !slices.ContainsFunc(k.parts, func(p keyPart) bool { return p.prefix > 0 || p.long() })
}

func (k chunkKey) names() (names []string) {
	for _, p := range k.parts {
		names = append(names, p.Name)
	}
	return names
}

// expressions returns the SQL for each value of a bound. If the last column is indexed by a prefix,
// so is its bound, because some versions of MySQL 8.4 derive no index range from a longer value.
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

// query returns the clauses that select the values that can be bounds, in the order of the key.
// Bounds travel as UTF-8, so it skips strings that would change when converted and converted back.
func (k chunkKey) query() (columns, condition, order string) {
	selected, ordered := k.expressions(), make([]string, len(k.parts))
	for i, p := range k.parts {
		if ordered[i] = sqltext.Name(p.Name); p.descending {
			ordered[i] += " DESC"
		}
		if charset, _, _ := strings.Cut(p.Collation, "_"); charset != "" && !strings.HasPrefix(charset, "utf8") {
			condition += fmt.Sprintf(" AND HEX(CONVERT(CONVERT(%[1]s USING utf8mb4) USING %[2]s)) = HEX(%[1]s)", selected[i], charset)
		}
		if p.long() {
			condition += fmt.Sprintf(" AND LENGTH(%s) <= %d", selected[i], maxValue)
		}
	}
	return strings.Join(selected, ", "), condition, " ORDER BY " + strings.Join(ordered, ", ")
}

// scan reads a result row of query.
func (k chunkKey) scan(rows *sql.Rows) ([]Value, error) {
	raw := make([]sql.RawBytes, len(k.parts))
	into := make([]any, len(raw))
	for i := range raw {
		into[i] = &raw[i]
	}
	if err := rows.Scan(into...); err != nil {
		return nil, err
	}
	var values []Value
	for i, p := range k.parts {
		text, v := string(raw[i]), Value{Descending: p.descending}
		switch {
		case integers[p.DataType]:
			v.Int = &text
		case raws[p.DataType]:
			v.Raw = []byte(text)
		default:
			v.Text = &text
		}
		values = append(values, v)
	}
	return values, nil
}

// fits reports whether the cursor is a position in the order of a key.
func (c Cursor) fits(key []keyPart) bool {
	if len(c.Key) != len(key) || len(c.After) != len(key) {
		return false
	}
	for i, k := range key {
		v := c.After[i]
		if c.Key[i] != k.Name || (v.Int != nil) != integers[k.DataType] || (v.Text != nil) != texts[k.DataType] || v.Descending != k.descending {
			return false
		}
	}
	return true
}

// arg returns the value as a statement parameter.
func (v Value) arg() any {
	switch {
	case v.Int != nil:
		if n, err := strconv.ParseInt(*v.Int, 10, 64); err == nil {
			return n
		}
		n, _ := strconv.ParseUint(*v.Int, 10, 64) // an invalid number gives the same bound on all members
		return n
	case v.Text != nil:
		return *v.Text
	case v.Raw == nil:
		return []byte{}
	}
	return v.Raw
}

// Filter selects the rows of a chunk that has no rule.
func (p Chunk) Filter() table.Filter {
	where, args := bounds(p)
	f := table.Filter{Where: where, Args: args}
	if len(p.Key) > 0 && !p.Secondary {
		f.Index = table.PrimaryKey
	}
	return f
}

// bounds returns the condition of a chunk. It compares column by column and without NOT, because the
// server derives no exact index range from a row comparison or from a negated equality.
func bounds(p Chunk) (where string, args []any) {
	var columns []string
	for _, name := range p.Key {
		columns = append(columns, sqltext.Name(name))
	}
	return boundsOf(columns, p)
}

// boundsOf is bounds for other expressions than the key's columns.
func boundsOf(columns []string, p Chunk) (where string, args []any) {
	where = "TRUE"
	// The operators are those for an ascending and a descending column.
	limit := func(key []Value, up, down string, inclusive bool) {
		var alternatives []string
		for n, v := range key {
			var terms string
			for i := range n {
				terms, args = terms+columns[i]+" = ? AND ", append(args, key[i].arg())
			}
			operator := up
			if v.Descending {
				operator = down
			}
			if inclusive && n == len(key)-1 {
				operator += "="
			}
			alternatives, args = append(alternatives, "("+terms+columns[n]+" "+operator+" ?)"), append(args, v.arg())
		}
		where += " AND (" + strings.Join(alternatives, " OR ") + ")"
	}
	if len(p.After) > 0 {
		limit(p.After, ">", "<", false)
	}
	if len(p.Through) > 0 {
		limit(p.Through, "<", ">", true)
	}
	return where, args
}
