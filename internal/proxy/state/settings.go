package state

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// settings holds the default schema and the system variables that the server has reported. A
// settings value is immutable, so that each prepared statement can keep the settings from its
// preparation.
type settings struct {
	schema string
	// These fields hold the client character set, the connection character set and the connection
	// collation. The character sets are empty until the session trackers are enabled. An empty
	// collation means the default collation of the connection character set.
	client, connection, collation string
	// results is the SET assignment that restores character_set_results, or "" if the variable is
	// unchanged since the login. Despite its name, the variable internally holds a collation as
	// well as a character set. Only SET NAMES can set that collation, and a client can see it only
	// in the column definitions of a result set.
	results   string
	variables []variable // in the order of their last change
	defaults  *defaults  // the values of the other variables; nil until the session trackers are enabled
	mode      sqltext.Mode
	// assigned holds the assignments of a session without trackers, in order; see Execution.Settings.
	assigned []statement.Setting
}

const unconvertedResults = "character_set_results = NULL"

type variable struct{ name, value string }

// get returns the value of a variable that the server has reported.
func (s *settings) get(name string) (string, bool) {
	for _, v := range s.variables {
		if v.name == name {
			return v.value, true
		}
	}
	return "", false
}

// effective is like get, but falls back to the session's default.
func (s *settings) effective(name string) (string, bool) {
	value, ok := s.get(name)
	if !ok && s.defaults != nil {
		value, ok = s.defaults.values[name]
	}
	return value, ok
}

func (s *settings) withDefaults(d *defaults) *settings {
	c := *s
	c.defaults = d
	return &c
}

// with returns a copy of the settings in which the named variable has the given value.
func (s *settings) with(name, value string) *settings {
	c := *s
	switch name {
	case "character_set_client":
		c.client, c.mode.Encoding = value, sqltext.EncodingOf(value)
	case "character_set_results":
		c.results = unconvertedResults
		if value != "" {
			c.results = variable{name, value}.assignment()
		}
	case "character_set_connection":
		c.connection, c.collation = value, ""
	case "collation_connection":
		c.connection, _, _ = strings.Cut(value, "_")
		c.collation = value
	default:
		if name == "sql_mode" {
			c.mode = c.mode.WithSQLMode(value)
		}
		c.variables = append(s.without(name).variables, variable{name, value})
	}
	return &c
}

// withNames returns the settings after SET NAMES with a COLLATE clause.
func (s *settings) withNames(collation string) *settings {
	if rest, ok := strings.CutPrefix(collation, "utf8_"); ok {
		collation = "utf8mb3_" + rest
	}
	c := s.with("collation_connection", collation)
	c.results = "NAMES " + sqltext.Text(c.connection) + " COLLATE " + sqltext.Text(collation)
	return c
}

// without returns a copy of the settings in which the named variable has its default value.
func (s *settings) without(name string) *settings {
	c := *s
	c.variables = slices.DeleteFunc(slices.Clone(s.variables), func(v variable) bool { return v.name == name })
	return &c
}

func (s *settings) withSchema(schema string) *settings {
	c := *s
	c.schema = schema
	return &c
}

// decode converts a text from the client's character set to UTF-8. It reports false unless the text
// is valid.
func (s *settings) decode(text string) (string, bool) {
	if charset.IsASCII(text) {
		return text, true
	}
	if set := charset.ByName(s.client); set != nil {
		return set.Decode(text)
	}
	return "", false
}

// encode is the inverse of decode. It returns any other text unchanged.
func (s *settings) encode(text string) string {
	if set := charset.ByName(s.client); set != nil && !charset.IsASCII(text) {
		if encoded, ok := set.Encode(text); ok {
			return encoded
		}
	}
	return text
}

// preparing lists the system variables that affect how a statement is prepared, apart from the
// character sets. A prepared statement keeps the values that these variables had at its
// preparation.
var preparing = []string{
	"sql_mode", "default_week_format", "div_precision_increment", "group_concat_max_len", "lc_time_names", "time_zone", "sql_buffer_result",
	"sql_auto_is_null",
}

// useUTF8 is the SET assignment that switches a session to UTF-8 for the proxy's own statements.
const useUTF8 = "character_set_client = utf8mb4, character_set_connection = utf8mb4"

// connectionCollation returns an assignment for the connection collation.
func (s *settings) connectionCollation() string {
	switch {
	case s.collation != "":
		return "collation_connection = " + sqltext.Text(s.collation)
	case s.connection == "utf8mb4":
		return "collation_connection = @@default_collation_for_utf8mb4"
	}
	return "character_set_connection = " + sqltext.Text(s.connection)
}

// forPreparing returns the SET assignments that restore the settings which affect the preparation
// of a statement.
func (s *settings) forPreparing() string { return s.assignments(preparing) }

// assignments returns the SET assignments for the character sets and the named variables.
func (s *settings) assignments(names []string) string {
	list := []string{s.connectionCollation(), "character_set_client = " + sqltext.Text(s.client)}
	for _, name := range names {
		if value, ok := s.effective(name); ok {
			list = append(list, variable{name, value}.assignment())
		} else {
			list = append(list, name+" = DEFAULT")
		}
	}
	return strings.Join(list, ", ")
}

var numeric = regexp.MustCompile(`^-?\d+(\.\d+)?$`)

// literal returns the value in a form that is independent of sql_mode and the character set.
func (v variable) literal() string {
	switch {
	case v.value == "" && slices.Contains(nullableVariables, v.name):
		return "NULL"
	case numeric.MatchString(v.value):
		return v.value
	case statement.DependsOnSyntax(v.value):
		return fmt.Sprintf("_utf8mb4 X'%x'", v.value)
	}
	return sqltext.Text(v.value)
}

func (v variable) assignment() string { return "@@SESSION." + v.name + " = " + v.literal() }
