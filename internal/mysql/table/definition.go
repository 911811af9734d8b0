package table

import (
	"context"
	"errors"
	"slices"

	"github.com/phxsql/phxsql/internal/sql/schema"
)

// ErrInexact means that a value cannot be reproduced. Retrying does not help.
var ErrInexact = errors.New("the value cannot be copied exactly")

// Column is a column, with the methods to read and write its values.
type Column schema.Column

// Definition lists the columns of a table in order, including invisible ones.
type Definition struct {
	Name    Name
	Columns []Column
	// Version is the server version, which selects the SQL dialect. To compare tables on two
	// servers, use the older server's Definition for both.
	Version string
}

// Describe reads the definition of a table. The error can be schema.ErrNotFound.
func Describe(ctx context.Context, s Session, name Name) (Definition, error) {
	d := Definition{Name: name}
	columns, err := Loader(ctx, s).Columns(name)
	for _, c := range columns {
		d.Columns, d.Version = append(d.Columns, Column(c)), c.Version
	}
	return d, err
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
