package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
)

var (
	// ErrNotFound means that the table does not exist, or that the account cannot see it.
	ErrNotFound = errors.New("the table does not exist")
	// ErrInexact means that a value cannot be reproduced. Retrying does not help.
	ErrInexact = errors.New("the value cannot be copied exactly")
)

// Column describes a column as information_schema does.
type Column struct {
	Name      string
	DataType  string // lowercase, for example "varchar"
	Type      string // for example "varchar(20)"
	Collation string // empty for types without a collation
	Key       int    // 1-based position in the primary key; 0 if the column is not part of it

	AutoIncrement bool
	Generated     bool // a stored or virtual generated column
	Virtual       bool
	// Expression is the expression of a generated column, or of an expression default. The text is
	// not valid SQL, and its form depends on the server version.
	Expression string

	mariaDB bool // the column was read from a MariaDB server
}

// Definition lists the columns of a table in order, including invisible ones.
type Definition struct {
	Name    Name
	Columns []Column
	// Version is the server version, which selects the SQL dialect. To compare tables on two
	// servers, use the older server's Definition for both.
	Version string
}

const columnsQuery = `SELECT c.column_name, LOWER(c.data_type), c.column_type, COALESCE(c.collation_name, ''), COALESCE(k.seq_in_index, 0), c.extra,
	IF(c.extra LIKE '%GENERATED%', COALESCE(NULLIF(c.generation_expression, ''), c.column_default, ''), ''), VERSION()
	FROM information_schema.columns c LEFT JOIN (SELECT DISTINCT column_name, seq_in_index FROM information_schema.statistics
		WHERE table_schema = ? AND table_name = ? AND index_name = 'PRIMARY') k ON k.column_name = c.column_name
	WHERE c.table_schema = ? AND c.table_name = ? ORDER BY c.ordinal_position`

// Describe reads the definition of a table. It returns ErrNotFound if the table does not exist.
func Describe(ctx context.Context, s Session, name Name) (Definition, error) {
	d := Definition{Name: name}
	err := Each(ctx, s, columnsQuery, []any{name.Schema, name.Name, name.Schema, name.Name}, func(rows *sql.Rows) error {
		var c Column
		var extra string
		if err := rows.Scan(&c.Name, &c.DataType, &c.Type, &c.Collation, &c.Key, &extra, &c.Expression, &d.Version); err != nil {
			return err
		}
		c.mariaDB = strings.Contains(d.Version, "MariaDB")
		c.AutoIncrement = strings.Contains(extra, "auto_increment")
		c.Virtual = strings.Contains(extra, "VIRTUAL GENERATED")
		c.Generated = c.Virtual || strings.Contains(extra, "STORED GENERATED")
		d.Columns = append(d.Columns, c)
		return nil
	})
	if err == nil && len(d.Columns) == 0 {
		err = ErrNotFound
	}
	if err != nil {
		return d, fmt.Errorf("read the columns of %v: %w", name, err)
	}
	return d, nil
}

// As returns the definition of a table with the same columns and another name.
func (d Definition) As(name Name) Definition {
	d.Name = name
	return d
}

// Stored returns all columns except virtual generated columns. A Row has one value for each.
func (d Definition) Stored() []Column {
	return slices.DeleteFunc(slices.Clone(d.Columns), func(c Column) bool { return c.Virtual })
}

// PrimaryKey returns the columns of the primary key in key order.
func (d Definition) PrimaryKey() []Column {
	key := slices.DeleteFunc(slices.Clone(d.Columns), func(c Column) bool { return c.Key == 0 })
	slices.SortFunc(key, func(a, b Column) int { return a.Key - b.Key })
	return key
}

// HasStoredGenerated reports whether the table has a stored generated column.
func (d Definition) HasStoredGenerated() bool {
	return slices.ContainsFunc(d.Columns, func(c Column) bool { return c.Generated && !c.Virtual })
}

// class groups the data types that are read and written in the same way.
type class int

const (
	classUnknown class = iota
	classNumber
	classFloat
	classBit
	classEnum // ENUM and SET
	classTemporal
	classTimestamp
	classString
	classText
	classBlob
	classOpaque // spatial types and vectors
	classJSON
)

func (c Column) class() class {
	switch c.DataType {
	case "tinyint", "smallint", "mediumint", "int", "bigint", "decimal", "year":
		return classNumber
	case "float", "double":
		return classFloat
	case "bit":
		return classBit
	case "enum", "set":
		return classEnum
	case "date", "time", "datetime":
		return classTemporal
	case "timestamp":
		return classTimestamp
	case "char", "varchar", "binary", "varbinary":
		return classString
	case "tinytext", "text", "mediumtext", "longtext":
		return classText
	case "tinyblob", "blob", "mediumblob", "longblob":
		return classBlob
	case "vector", "geometry", "point", "linestring", "polygon",
		"multipoint", "multilinestring", "multipolygon", "geomcollection", "geometrycollection":
		return classOpaque
	case "json":
		return classJSON
	}
	if c.copiedAsText() {
		return classString
	}
	return classUnknown
}
