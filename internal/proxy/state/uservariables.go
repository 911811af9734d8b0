package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// userVariables are the user variables that a session is known to have.
type userVariables struct {
	values   map[string]value
	size     int
	overflow bool      // the session has further variables, because values has reached maxVariables
	checked  time.Time // see Command.SavesVariablesFirst
}

type value struct {
	// sql is an SQL expression with the variable's value and type, or "" if the value is unknown.
	// If the flag "null" is true, the value is NULL, and the expression supplies only the type. The
	// proxy restores such a variable in two steps: it assigns the expression, and then NULL.
	sql  string
	null bool
	// collation is the SET assignment for the connection collation under which the value was
	// assigned. Even a numeric variable keeps that collation.
	collation string
	// text is the literal that a statement assigned to the variable. It is valid only if the field
	// literal is true.
	text     string
	literal  bool
	argument bool // the value is unknown, because a CALL may have assigned it
	byClient bool // a statement of the client has assigned the variable at some time
	passed   *passedValue
}

// entrySize is the approximate memory use of a map entry, in bytes.
const entrySize = 100

// maxVariables limits the user variables that a session records. A migration loses the others.
const maxVariables = maxSize / entrySize

func (v value) size() int {
	size := entrySize + len(v.sql)/2 // halved, because v.sql encodes strings in hexadecimal
	if v.passed != nil {
		size += len(v.passed.call.text) + v.passed.before.size()
	}
	return size
}

// fits reports whether there is room for a value of the given length. Short values always fit.
func (u *userVariables) fits(length int) bool {
	return length <= entrySize || u.size-len(u.values)*entrySize+length < maxSize
}

func (u *userVariables) remove(name string) {
	if old, ok := u.values[name]; ok {
		u.size -= old.size()
		delete(u.values, name)
	}
}

// put records a variable. Beyond maxSize, its value is unknown until it is assigned again.
func (u *userVariables) put(name string, v value) {
	u.remove(name)
	if len(u.values) >= maxVariables && !implicitVariable.MatchString(name) {
		u.overflow = true
		return
	}
	if !u.fits(v.size() - entrySize) {
		v = value{byClient: v.byClient}
	}
	size := v.size()
	if u.values == nil {
		u.values = map[string]value{}
	}
	u.values[name], u.size = v, u.size+size
}

// assign records an assignment to a user variable. The parameter "in" holds the settings under
// which the assigning statement ran, and is nil if they are unknown. For a prepared statement,
// those settings can differ from the session's current settings. The parameter copied is the
// result of Session.copyOf.
func (u *userVariables) assign(a statement.Assignment, copied string, in, current *settings) {
	v := value{sql: copied, text: a.Value, literal: a.Kind != sqltext.End, byClient: true}
	if current.connection != "" {
		v.collation = current.connectionCollation()
	}
	switch a.Kind {
	case sqltext.Number:
		if in != nil {
			v.sql = a.Value
		}
	case sqltext.Word:
		v.sql, v.null = "NULL", true
		if old, ok := u.values[a.Name]; ok {
			v.sql, v.collation = old.sql, old.collation
		}
	case sqltext.String: // the value is known only if the server did not convert it to another character set
		if in != nil && in.client != "" && in.client == in.connection && isValidText(a.Value, in) {
			v.sql = stringLiteral([]byte(a.Value), in.connection, in.collation)
		}
	}
	u.put(a.Name, v)
}

// copyOf returns an SQL expression with the value and type that a user variable gets from the named system variable,
// or "" if they are not known. Libraries save a variable in this way before they change it for one query.
func (s *Session) copyOf(name string) string {
	t := &s.trackers
	copyable := name == "sql_mode" || (slices.Contains(essentialVariables, name) && !slices.Contains(uncopiedVariables, name))
	if !copyable || !t.enabled || t.overridden || t.failure != "" {
		return ""
	}
	value, known := s.Variable(name)
	switch {
	case !known || !charset.IsASCII(value):
		return ""
	case slices.Contains(booleanVariables, name) && value == "ON":
		return "1"
	case slices.Contains(booleanVariables, name):
		return "0"
	case numeric.MatchString(value):
		return "CAST(" + value + " AS UNSIGNED)"
	}
	return stringLiteral([]byte(value), "utf8mb3", "utf8mb3_general_ci")
}

// uncopiedVariables can be NULL, can have another value after a migration, or change together with another variable.
var uncopiedVariables = slices.Concat(nullableVariables, []string{"max_allowed_packet", "character_set_server", "collation_server", "sql_big_selects"})

// isValidText reports whether a literal is certain to be well-formed in the client's character set.
func isValidText(text string, in *settings) bool {
	_, ok := in.decode(text)
	return ok
}

func stringLiteral(b []byte, charset, collation string) string {
	sql := fmt.Sprintf("_%s X'%x'", charset, b)
	if charset != "binary" && (charset != "utf8mb4" || !utf8.Valid(b)) { // the server rejects a hexadecimal literal that is invalid in its character set
		sql = "_" + charset + " " + sqltext.Text(string(b))
	}
	if collation != "" {
		sql += " COLLATE " + sqltext.Name(collation)
	}
	return sql
}

func (u *userVariables) names() []string { return slices.Sorted(maps.Keys(u.values)) }

// known reports whether all variables have recorded values.
func (u *userVariables) known() bool {
	for _, v := range u.values {
		if v.sql == "" {
			return false
		}
	}
	return !u.overflow
}

func unknownVariable(name string) error {
	return &Obstacle{UnknownState, "the value of @" + name + " is not known"}
}

// batchSize is the number of variables that one statement reads or sets.
const batchSize = 200

// readUserVariables reads the values and types of the named user variables. As a side effect, it
// changes the session's character sets.
func readUserVariables(server server, names []string) (userVariables, error) {
	var u userVariables
	if len(names) == 0 {
		return u, nil
	}
	if err := server.exec("SET NAMES utf8mb4, character_set_results = NULL, resultset_metadata = FULL"); err != nil {
		return u, err
	}
	for batch := range slices.Chunk(names, batchSize) {
		if err := u.read(server, batch); err != nil {
			return u, err
		}
	}
	return u, nil
}

// readable returns the variables whose values fit. It records the others as unknown.
func (u *userVariables) readable(server server, names []string) (fitting []string, err error) {
	var lengths []string
	for _, name := range names {
		lengths = append(lengths, "LENGTH(@"+sqltext.Name(name)+")")
	}
	sizes, err := server.values(lengths...)
	total := 0
	for i, size := range sizes {
		n, _ := strconv.Atoi(size) // NULL counts as 0
		if n > entrySize && !u.fits(total+n) {
			u.put(names[i], value{})
			continue
		}
		total += n
		fitting = append(fitting, names[i])
	}
	return fitting, err
}

func (u *userVariables) read(server server, names []string) error {
	names, err := u.readable(server, names)
	if err != nil || len(names) == 0 {
		return err
	}
	var expressions []string
	for _, name := range names {
		v := "@" + sqltext.Name(name)
		expressions = append(expressions, v, "COLLATION("+v+")")
	}
	columns, fields, err := server.row(expressions)
	if err != nil {
		return err
	}
	for i, name := range names {
		field, collation := fields[2*i], string(fields[2*i+1])
		const shownPlaces = 30 // a variable can hold more decimal places than any expression shows
		if _, places, _ := strings.Cut(string(field), "."); columns[2*i].Type == wire.TypeDecimal && len(places) >= shownPlaces {
			exact, err := server.values("@" + sqltext.Name(name) + " = " + string(field))
			if err != nil {
				return err
			}
			if exact[0] != "1" {
				return &Obstacle{UnknownState, "@" + name + " has more than 30 decimal places"}
			}
		}
		u.put(name, value{sql: expression(columns[2*i], field, collation), null: field == nil})
	}
	return nil
}

// inherit adds a collation to each variable that was just read from the server: the
// collation_connection under which the variable was assigned. The server does not reveal that
// collation for a numeric value, so inherit takes it from the variables that the proxy had tracked.
func (u *userVariables) inherit(from userVariables, current *settings) {
	for name, v := range u.values {
		v.collation = cmp.Or(from.values[name].collation, current.connectionCollation())
		v.byClient = from.values[name].byClient
		u.values[name] = v
	}
}

// expression returns an SQL expression with the type and value of a result field. For a NULL field,
// only the type is preserved.
func expression(column protocol.Column, field []byte, collation string) string {
	number := cmp.Or(string(field), "0")
	switch {
	case column.Type == wire.TypeLongLong && column.Unsigned:
		return "CAST(" + number + " AS UNSIGNED)"
	case column.Type == wire.TypeDouble && !strings.Contains(number, "e"):
		return number + "e0"
	case column.Type == wire.TypeDecimal && !strings.Contains(number, "."):
		return "CAST(" + number + " AS DECIMAL(65))"
	case column.Type == wire.TypeLongLong:
		return "CAST(" + number + " AS SIGNED)"
	case column.Type == wire.TypeDouble, column.Type == wire.TypeDecimal:
		return number
	}
	charset, _, _ := strings.Cut(collation, "_")
	return stringLiteral(field, charset, collation)
}

// restore sets the variables. The session must use UTF-8.
func (u *userVariables) restore(server server) error {
	for batch := range slices.Chunk(u.names(), batchSize) {
		var assignments []string
		for _, name := range batch {
			v, target := u.values[name], "@"+sqltext.Name(name)
			if v.collation != "" {
				assignments = append(assignments, v.collation)
			}
			assignments = append(assignments, target+" = "+v.sql)
			if v.null {
				assignments = append(assignments, target+" = NULL")
			}
		}
		if err := server.exec("SET " + strings.Join(append(assignments, useUTF8), ", ")); err != nil {
			return fmt.Errorf("set user variables: %w", err)
		}
	}
	return nil
}
