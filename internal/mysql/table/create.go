package table

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// ShowCreate runs SHOW CREATE and returns the result as a map from column name to value. The
// parameter object is a keyword, such as TABLE, followed by a quoted name. Character set conversion
// is disabled, because it would replace characters outside utf8mb3 with "?".
func ShowCreate(ctx context.Context, s Session, object string) (map[string]string, error) {
	if err := Exec(ctx, s, "SET SESSION character_set_results = binary, sql_quote_show_create = ON"); err != nil {
		return nil, err
	}
	result := map[string]string{}
	err := Each(ctx, s, "SHOW CREATE "+object, nil, func(rows *sql.Rows) error {
		names, values, err := scanStrings(rows)
		for i, value := range values {
			result[names[i]] = value
		}
		return err
	})
	if err := errors.Join(err, Exec(ctx, s, "SET SESSION character_set_results = utf8mb4")); err != nil {
		return nil, fmt.Errorf("read the definition of %s: %w", object, err)
	}
	return result, nil
}

// clauseStart precedes each column definition in the output of SHOW CREATE TABLE.
const clauseStart = "\n  "

// Clause returns the column's definition within the output of SHOW CREATE TABLE.
func (c Column) Clause(create string) string {
	name := sqltext.Name(c.Name) + " "
	_, rest, _ := strings.Cut(create, clauseStart+name)
	line, _, _ := strings.Cut(rest, "\n")
	return name + strings.TrimSuffix(line, ",")
}

// HasAmbiguousMembers reports whether the server may print the members (permitted values) of an
// ENUM or SET column inexactly. The server converts them to utf8mb3 for printing, which is lossless
// for latin1 but not for all character sets.
func (c Column) HasAmbiguousMembers() bool {
	switch set, _, _ := strings.Cut(c.Collation, "_"); {
	case c.class() != classEnum, set == "utf8", set == "utf8mb3", set == "latin1":
		return false
	case set == "utf8mb4":
		return strings.Contains(c.Type, "?")
	}
	return mayBeConverted(c.Type)
}

// CreateStatement returns the table's CREATE TABLE statement. Unlike SHOW CREATE TABLE, it always
// gives the exact defaults, and the exact permitted values of ENUM and SET columns. If
// Column.HasAmbiguousMembers is true for a column, the session must be able to create temporary
// tables.
func (d Definition) CreateStatement(ctx context.Context, s Session) (string, error) {
	shown, err := ShowCreate(ctx, s, "TABLE "+d.Name.Quoted())
	if err != nil {
		return "", err
	}
	create := shown["Create Table"]
	for _, c := range d.Columns {
		if create, err = d.withExactMembers(ctx, s, create, c); err != nil {
			return "", err
		}
		if create, err = d.withExactDefault(ctx, s, c.withQuotedDefault(create), c); err != nil {
			return "", err
		}
	}
	return create, nil
}

func (d Definition) withExactMembers(ctx context.Context, s Session, create string, c Column) (string, error) {
	if !c.HasAmbiguousMembers() {
		return create, nil
	}
	members, err := d.members(ctx, s, c)
	if wire.HasCode(err, wire.CodeDatabaseAccessDenied) {
		err = fmt.Errorf("%w without the CREATE TEMPORARY TABLES privilege", ErrInexact)
	}
	if err != nil {
		return "", fmt.Errorf("read the members of column %s of %v: %w", sqltext.Name(c.Name), d.Name, err)
	}
	start := clauseStart + sqltext.Name(c.Name) + " "
	before, after, found := strings.Cut(create, start+c.Type)
	if !found {
		return "", fmt.Errorf("find the members of column %s of %v: %w", sqltext.Name(c.Name), d.Name, ErrInexact)
	}
	return before + start + c.DataType + "(" + strings.Join(members, ",") + ")" + after, nil
}

// members returns the permitted values of an ENUM or SET column as hexadecimal literals. To find
// them, it creates a temporary table with the same column, inserts each possible value by number,
// and reads the stored strings back. The numbers are 1, 2, 3 and so on for an ENUM, and 1, 2, 4 and
// so on for a SET. A number beyond the last permitted value is stored as 0 and skipped.
func (d Definition) members(ctx context.Context, s Session, c Column) (members []string, err error) {
	var numbers []string
	for i := range uint64(strings.Count(c.Type, ",") + 1) {
		n := i + 1
		if c.DataType == "set" {
			n = 1 << i
		}
		numbers = append(numbers, "("+strconv.FormatUint(n, 10)+")")
	}
	scratch := d.scratch().Quoted()
	defer func() { err = errors.Join(err, d.dropScratch(ctx, s)) }()
	err = Exec(ctx, s, "CREATE TEMPORARY TABLE "+scratch+" ("+scratchKey+")"+c.scratchEngine()+
		" SELECT "+sqltext.Name(c.Name)+" AS v FROM "+d.Name.Quoted()+" LIMIT 0",
		"INSERT IGNORE INTO "+scratch+" (v) VALUES "+strings.Join(numbers, ","))
	if err != nil {
		return nil, err
	}
	err = Each(ctx, s, "SELECT HEX(CAST(v AS BINARY)) FROM "+scratch+" WHERE v + 0 <> 0 ORDER BY phxsql_row", nil, func(rows *sql.Rows) error {
		var member string
		err := rows.Scan(&member)
		members = append(members, "x'"+member+"'")
		return err
	})
	return members, err
}

// scratchKey is the primary key column of the temporary scratch table. It keeps the rows in
// insertion order.
const scratchKey = "phxsql_row BIGINT AUTO_INCREMENT PRIMARY KEY"

// scratch names the temporary table in which this package tests values.
func (d Definition) scratch() Name { return Name{Schema: d.Name.Schema, Name: "phxsql_scratch"} }

func (d Definition) dropScratch(ctx context.Context, s Session) error {
	return Exec(ctx, s, "DROP TEMPORARY TABLE IF EXISTS "+d.scratch().Quoted())
}
