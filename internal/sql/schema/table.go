package schema

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ErrNotFound means that the table does not exist, or that the account cannot see it.
var ErrNotFound = errors.New("the table does not exist")

// Table describes a table. Loader.Triggers returns its triggers, which are defined and dropped
// separately. Names of columns are spelled as in the definition.
type Table struct {
	Name        Name
	Columns     []Column // in order, including invisible ones
	Indexes     []Index  // the primary key, and then the others by name
	ForeignKeys []ForeignKey
}

// Column describes a column of a table or view.
type Column struct {
	Name     string
	DataType string // lowercase, for example "varchar"
	Key      int    // 1-based position in the primary key; 0 if the column is not part of it

	Nullable      bool
	AutoIncrement bool
	Generated     bool // a stored or virtual generated column
	Virtual       bool

	// ParseTable does not set the following fields.

	Type      string // for example "varchar(20)"
	Collation string // empty for types without a collation
	// Identifies is set for the columns of the primary key, or of the unique key on NOT NULL
	// columns that the server uses in its place.
	Identifies bool
	// Expression is the expression of a generated column, or of an expression default. The text is
	// not valid SQL, and its form depends on the server version.
	Expression string
	// Version is the version of the server that has described the column.
	Version string
}

// Primary is the name of a primary key.
const Primary = "PRIMARY"

// Index describes an index.
type Index struct {
	Name              string
	Unique            bool
	FullText, Spatial bool
	Visible           bool // the optimizer can use the index
	Parts             []KeyPart
}

// KeyPart is a part of an Index.
type KeyPart struct {
	Column     string // empty for a functional key part
	Descending bool
	Nullable   bool // always set for a functional key part
	Prefix     int  // the length of the indexed prefix; 0 if the index holds whole values
}

// UniqueKeys returns the unique indexes, including the primary key.
func (t Table) UniqueKeys() []Index {
	return slices.DeleteFunc(slices.Clone(t.Indexes), func(x Index) bool { return !x.Unique })
}

// Column returns the column with exactly the given name, or the zero value.
func (t Table) Column(name string) Column {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name }); i >= 0 {
		return t.Columns[i]
	}
	return Column{}
}

// AutoIncrement returns the name of the AUTO_INCREMENT column, or "".
func (t Table) AutoIncrement() string {
	if i := slices.IndexFunc(t.Columns, func(c Column) bool { return c.AutoIncrement }); i >= 0 {
		return t.Columns[i].Name
	}
	return ""
}

// Parents returns the tables to which the foreign keys refer. Their DDL can change those keys.
func (t Table) Parents() (parents []Name) {
	for _, k := range t.ForeignKeys {
		parents = append(parents, k.Parent)
	}
	return parents
}

// Table describes a table or view with up to four queries. The error can be ErrNotFound.
func (l Loader) Table(name Name) (t Table, err error) {
	t.Name = name
	if t.Columns, err = l.Columns(name); err != nil {
		return t, err
	}
	if t.Indexes, err = l.indexes(name, ""); err != nil {
		return t, err
	}
	t.ForeignKeys, err = l.ForeignKeys(name)
	return t, err
}

// Columns returns Table.Columns with one query. The error can be ErrNotFound.
func (l Loader) Columns(name Name) (columns []Column, err error) {
	rows, err := l("FROM information_schema.columns c LEFT JOIN (SELECT DISTINCT column_name, seq_in_index FROM information_schema.statistics"+
		" WHERE index_name = 'PRIMARY'"+named("table_schema", "table_name", name)+") k ON k.column_name = c.column_name"+
		" WHERE TRUE"+named("c.table_schema", "c.table_name", name)+" ORDER BY c.ordinal_position",
		"c.column_name", "c.data_type", "k.seq_in_index", "c.is_nullable", "c.extra", "c.column_type", "c.collation_name", "c.column_key",
		"IF(c.extra LIKE '%GENERATED%', COALESCE(NULLIF(c.generation_expression, ''), c.column_default, ''), '')", "VERSION()")
	if err == nil && len(rows) == 0 {
		err = ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("read the columns of %v: %w", name, err)
	}
	for _, r := range rows {
		c := Column{
			Name: r[0], DataType: strings.ToLower(r[1]), Nullable: r[3] == "YES", AutoIncrement: strings.Contains(r[4], "auto_increment"),
			Virtual: strings.Contains(r[4], "VIRTUAL GENERATED"), Type: r[5], Collation: r[6], Identifies: r[7] == "PRI", Expression: r[8], Version: r[9],
		}
		c.Key, _ = strconv.Atoi(r[2]) // 0 for NULL
		c.Generated = c.Virtual || strings.Contains(r[4], "STORED GENERATED")
		columns = append(columns, c)
	}
	return columns, nil
}

// UniqueKeys returns the result of Table.UniqueKeys with one query.
func (l Loader) UniqueKeys(name Name) ([]Index, error) { return l.indexes(name, " AND non_unique = 0") }

func (l Loader) indexes(name Name, condition string) (indexes []Index, err error) {
	rows, err := l("FROM information_schema.statistics WHERE TRUE"+named("table_schema", "table_name", name)+condition+" ORDER BY seq_in_index",
		"index_name", "non_unique", "index_type", "TRUE /*!80000 AND is_visible = 'YES' */ /*M! AND index_type <> 'HASH' */ /*M!100600 AND ignored = 'NO' */",
		"column_name", "collation", "nullable", "sub_part")
	if err != nil {
		return nil, fmt.Errorf("read the indexes of %v: %w", name, err)
	}
	for _, r := range rows {
		i := slices.IndexFunc(indexes, func(x Index) bool { return x.Name == r[0] })
		if i < 0 {
			i = len(indexes)
			indexes = append(indexes, Index{
				Name: r[0], Unique: r[1] == "0", FullText: r[2] == "FULLTEXT", Spatial: r[2] == "SPATIAL", Visible: r[3] == sqlTrue,
			})
		}
		part := KeyPart{Column: r[4], Descending: r[5] == "D", Nullable: r[6] == "YES" || r[4] == ""}
		if !indexes[i].Spatial {
			part.Prefix, _ = strconv.Atoi(r[7]) // 0 for NULL
		}
		indexes[i].Parts = append(indexes[i].Parts, part)
	}
	sortIndexes(indexes)
	return indexes, nil
}

func sortIndexes(indexes []Index) {
	order := func(x Index) string {
		if x.Name == Primary {
			return ""
		}
		return strings.ToUpper(x.Name) // as in the server's collation
	}
	slices.SortFunc(indexes, func(a, b Index) int { return cmp.Compare(order(a), order(b)) })
}
