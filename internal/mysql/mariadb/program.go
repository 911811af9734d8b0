package mariadb

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Program is a view or a stored program, with the settings of the session that created it. A setting
// that does not apply is empty.
type Program struct {
	Text                       string
	Mode                       sqltext.Mode // the mode in which the server parses Text
	SQLMode                    string
	Collation, SchemaCollation string
}

// missingFunctions are the built-in functions of MariaDB that MySQL lacks. MySQL accepts a stored
// program that calls such a function, and reports the error only when the program runs.
var missingFunctions = strings.Fields(`
	add_months binlog_gtid_pos chr column_add column_check column_create column_delete column_exists column_get column_json
	column_list crc32c decode_histogram decode_oracle json_array_intersect json_compact json_detailed json_equals json_exists
	json_key_value json_loose json_normalize json_object_filter_keys json_object_to_array json_query kdf lastval lengthb
	master_gtid_wait median months_between natural_sort_key nextval nvl nvl2 rownum setval sformat sys_guid to_char to_date
	to_number trunc uuid_v4 uuid_v7 vec_distance vec_distance_cosine vec_distance_euclidean vec_fromtext vec_totext`)

// Translate returns the MySQL form of the program. If the program depends on an SQL mode that only
// MariaDB has, the result deliberately has an sql_mode that is invalid in MySQL. MySQL then rejects
// the program, instead of running it with a different meaning.
func (p Program) Translate() (Program, []Change) {
	c := changes{{Kind: Expression, Lossless: true}}
	p.Text = c.collations(p.Text, p.Mode)
	p.Collation, p.SchemaCollation = c.collation(p.Collation), c.collation(p.SchemaCollation)
	if mode, missing := SQLMode(p.SQLMode); len(missing) == 0 {
		p.SQLMode = mode
	} else {
		// Make MySQL refuse the program, by adding an SQL mode that MySQL has never had. Leaving
		// ORACLE or MSSQL in sql_mode is not enough: MySQL 5.7 had these two modes, so code that
		// adapts 5.7 definitions could remove them as obsolete.
		p.SQLMode += "," + mariaDBOnlyModes[0]
		c.add(Feature, "sql_mode "+strings.Join(missing, ","))
	}
	s := sqltext.Tokenize(p.Text, p.Mode)
	for i, t := range s {
		switch call := s.Is(i+1, "(") && !s.Is(i-1, ".", "function", "procedure"); {
		case call && t.Is(missingFunctions...):
			c.add(Feature, "MySQL has no "+strings.ToUpper(t.Text)+"()")
		case call && t.Kind == sqltext.Word && strings.HasPrefix(t.Lower(), "json_") && !t.Is("json_valid"):
			c.add(Feature, "MySQL's JSON functions normalize documents and return the type JSON")
		case s.Match(i, "regexp"), s.Match(i, "rlike"), call && t.Is("regexp_instr", "regexp_replace", "regexp_substr"):
			c.add(Feature, "MySQL's regular expressions are those of ICU, not PCRE")
		case s.Match(i, "for", "system_time"):
			c.add(Feature, "MySQL has no FOR SYSTEM_TIME")
		}
	}
	return p, c
}

var (
	// mariaDBOnlyModes are the SQL modes that MySQL has never had, and that change the meaning of statements.
	mariaDBOnlyModes = []string{"SIMULTANEOUS_ASSIGNMENT", "EMPTY_STRING_IS_NULL"}
	// dialectModes change the syntax that MariaDB accepts.
	dialectModes = []string{"ORACLE", "MSSQL"}
	// ignoredModes are MariaDB's SQL modes that have no effect on any statement that is valid in
	// MySQL.
	ignoredModes = strings.Fields(`
		DB2 IGNORE_BAD_TABLE_OPTIONS MAXDB MYSQL323 MYSQL40 NO_AUTO_CREATE_USER NO_FIELD_OPTIONS NO_KEY_OPTIONS
		NO_TABLE_OPTIONS POSTGRESQL`)
)

// SQLMode translates an sql_mode value of MariaDB to the value with which MySQL behaves in the same
// way. It also returns the modes that have no equivalent in MySQL. By default, MariaDB truncates
// fractional seconds and MySQL rounds them. SQLMode therefore adds TIME_TRUNCATE_FRACTIONAL, unless
// the value contains TIME_ROUND_FRACTIONAL.
func SQLMode(value string) (translated string, missing []string) {
	var modes []string
	fraction := []string{"TIME_TRUNCATE_FRACTIONAL"}
	for mode := range strings.SplitSeq(value, ",") {
		switch {
		case mode == "", slices.Contains(ignoredModes, mode):
		case mode == "TIME_ROUND_FRACTIONAL":
			fraction = nil
		case mode == "ANSI", mode == "TRADITIONAL": // skip these combination modes: their components are also listed, and MySQL's ANSI implies further modes
		case slices.Contains(mariaDBOnlyModes, mode), slices.Contains(dialectModes, mode):
			missing = append(missing, mode)
		default:
			modes = append(modes, mode)
		}
	}
	return strings.Join(append(modes, fraction...), ","), missing
}
