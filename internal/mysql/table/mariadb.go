package table

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/mariadb"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A Definition that was read from MariaDB is used to query both the original table on MariaDB and
// the copy of the table on MySQL. Its queries must therefore be valid on both servers, and return
// the same values.

// exactFloat returns an expression that prints a floating-point value with all its digits. The
// expression is a CAST, because a plain FLOAT prints only six digits, and MySQL rounds a plain
// DOUBLE to 22 characters. MySQL and MariaDB need different casts, which executable comments
// select: only MySQL executes /*!50700, and only MariaDB executes /*M!.
func (c Column) exactFloat(value string) string {
	if c.ofMariaDB() {
		return "CAST(" + value + " AS /*!50700 JSON */ /*M! DOUBLE */)"
	}
	return "CAST(" + value + " AS JSON)"
}

// copiedAsText reports whether the column has a MariaDB type that MySQL lacks. The values of such a
// column are copied as text.
func (c Column) copiedAsText() bool { return mariadb.TextType(c.DataType) != "" }

// sortsSameInMySQL reports whether the column's values sort in the same order after they are copied from
// MariaDB to MySQL. Only then does a key range select the same rows on both servers.
func (c Column) sortsSameInMySQL() bool {
	_, same := mariadb.ClosestCollation(c.Collation)
	return same || !c.ofMariaDB()
}

// scratchEngine returns the ENGINE clause of a temporary table, if it needs one. While read_only is
// on, some releases of MariaDB refuse to commit a write to a temporary InnoDB table.
func (c Column) scratchEngine() string {
	if c.ofMariaDB() {
		return " /*M! ENGINE = MyISAM */"
	}
	return ""
}

// withQuotedDefault adds quotes around the default of a FLOAT column in a CREATE TABLE statement
// from MariaDB, because MySQL prints such a default in quotes.
func (c Column) withQuotedDefault(create string) string {
	if !c.ofMariaDB() || c.DataType != "float" {
		return create
	}
	clause := c.Clause(create)
	s := sqltext.Tokenize(clause, sqltext.Mode{})
	first := s.Find(1, "default") + 1
	number := s.At(s.Skip(first, "-"))
	if first == 0 || number.Kind != sqltext.Number {
		return create
	}
	from, to := s[first].From, number.To()
	return strings.Replace(create, clauseStart+clause, clauseStart+clause[:from]+"'"+clause[from:to]+"'"+clause[to:], 1)
}

func (c Column) ofMariaDB() bool { return strings.Contains(c.Version, "MariaDB") }
