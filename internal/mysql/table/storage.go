package table

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
)

// Storage extends a Column with the attributes that are needed to encode its values in a row event.
// The encoding must match the column exactly, because the server neither converts nor validates the
// values in a row event.
type Storage struct {
	Column
	HasDefault bool // the column has a default other than NULL
	OnUpdate   bool // ON UPDATE CURRENT_TIMESTAMP
	// CollationID is 0 for types without a collation.
	CollationID uint16
	// Characters and Bytes are the maximum length of a string column, in characters and in bytes.
	Characters, Bytes int64
	// Precision is the number of digits or bits. Scale is the number of fractional digits,
	// including fractional seconds for temporal types.
	Precision, Scale int
}

const storageQuery = `SELECT c.column_default IS NOT NULL, c.extra LIKE '%on update%', COALESCE(l.id, 0),
	COALESCE(c.character_maximum_length, 0), COALESCE(c.character_octet_length, 0),
	COALESCE(c.numeric_precision, 0), COALESCE(c.numeric_scale, c.datetime_precision, 0)
	FROM information_schema.columns c LEFT JOIN information_schema.collations l ON l.collation_name = c.collation_name
	WHERE c.table_schema = ? AND c.table_name = ? ORDER BY c.ordinal_position`

// Storage reads the storage attributes of all columns.
func (d Definition) Storage(ctx context.Context, s Session) ([]Storage, error) {
	var list []Storage
	err := Each(ctx, s, storageQuery, []any{d.Name.Schema, d.Name.Name}, func(rows *sql.Rows) error {
		var c Storage
		err := rows.Scan(&c.HasDefault, &c.OnUpdate, &c.CollationID, &c.Characters, &c.Bytes, &c.Precision, &c.Scale)
		list = append(list, c)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the columns of %v: %w", d.Name, err)
	}
	if len(list) != len(d.Columns) {
		return nil, fmt.Errorf("read the columns of %v: the table was altered concurrently", d.Name)
	}
	for i := range list {
		list[i].Column = d.Columns[i]
	}
	return list, nil
}

// Members returns the members (permitted values) of an ENUM or SET column, in the column's
// character set. It uses a temporary table, so the session must be outside a transaction.
func (d Definition) Members(ctx context.Context, s Session, c Column) ([]string, error) {
	members, err := d.members(ctx, s, c)
	for i := 0; i < len(members) && err == nil; i++ {
		if members[i] = strings.Trim(members[i], "x'"); members[i] != "" {
			_, err = fmt.Sscanf(members[i], "%x", &members[i])
		}
	}
	return members, err
}

// Literal returns a canonical SQL expression for a value from a Row. Identical values give the same
// expression, regardless of how the server printed them. In a WHERE clause, the expression compares
// equal to the stored value. If no suitable expression exists, Literal returns the value as a
// binary string.
func (c Column) Literal(v []byte) string {
	for c.class() == classNumber && len(v) > 1 && v[0] == '0' && v[1] != '.' { // strip ZEROFILL padding
		v = v[1:]
	}
	if c.DataType == "set" { // the server compares a SET as a signed number
		if n, err := strconv.ParseUint(string(v), 10, 64); err == nil {
			return strconv.FormatInt(int64(n), 10)
		}
	}
	b := statement{canonical: true}
	if set, _, ok := strings.Cut(c.Collation, "_"); ok && v != nil && c.class() != classEnum {
		b.add("_", set, " ") // add a character set introducer; otherwise the server would convert the binary string, and fail on unassigned characters
	}
	if b.value(c, v) != nil {
		return fmt.Sprintf("x'%x'", v)
	}
	return string(b.text)
}
