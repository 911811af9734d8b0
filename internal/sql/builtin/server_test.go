package builtin_test

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/builtin"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The errors and warnings by which the server classifies a call.
const (
	codeNoSchema       = 1046 // it looks for a stored function, but the session has no default schema
	codeSyntax         = 1064
	codeAggregate      = 1111
	codeUnsafe         = 1592
	codeInternal       = 3566
	codeWindow         = 3593
	codeNotInGenerated = 3763
)

func TestTableAgreesWithServer(t *testing.T) {
	testenv.OnlyFull(t)
	engines := map[string]func(testing.TB) install.Install{
		"default": mysqltest.Engine,
		"8.4":     func(t testing.TB) install.Install { return mysqltest.Series(t, "8.4") },
	}
	for name, find := range engines {
		t.Run(name, func(t *testing.T) {
			o := startOracle(t, find(t))
			o.checkNames()
			o.checkTraits()
		})
	}
}

// oracle asks a server about functions.
type oracle struct {
	*testing.T
	server  *mysqltest.Server
	program string
	version int
}

func startOracle(t *testing.T, engine install.Install) oracle {
	server := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: engine}, Args: []string{"--log-bin", "--performance-schema=ON"}})
	server.DB.SetMaxOpenConns(1)
	o := oracle{T: t, server: server, program: engine.Server}
	o.version = sqltext.ParseVersion(o.column("SELECT VERSION()")[0])
	return o
}

func (o oracle) column(query string) (values []string) {
	rows, err := table.Strings(o.Context(), o.server.DB, query)
	if err != nil {
		o.Fatalf("%s: %v", query, err)
	}
	for _, row := range rows {
		values = append(values, strings.ToLower(row[0]))
	}
	return values
}

// code runs a statement, and returns the number of its error, or zero.
func (o oracle) code(statement string) uint16 {
	_, err := o.server.DB.Exec(statement)
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return e.Number
	}
	if err != nil {
		o.Fatalf("%s: %v", statement, err)
	}
	return 0
}

// checkNames calls everything that may be the name of a function, and compares the server's
// response with the table.
func (o oracle) checkNames() {
	keywords := o.column("SELECT word FROM information_schema.keywords")
	names := slices.Concat(keywords, o.wordsOfProgram(), o.column("SELECT name FROM mysql.help_topic WHERE name REGEXP '^[a-z][a-z0-9_]*$'"))
	for name := range builtin.All() {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		traits, code := builtin.Lookup(name, o.version), o.code("DO "+name+"()")
		switch {
		case traits.Has(builtin.Component):
			if (code == codeNoSchema) != (o.version >= 90600) {
				o.Errorf("%s: error %d without the component", name, code)
			}
		case traits.Has(builtin.Keyword):
			if !slices.Contains(keywords, name) {
				o.Errorf("%s is not a keyword", name)
			}
		case traits != builtin.Unknown:
			if code == codeNoSchema || code == codeInternal {
				o.Errorf("%s is in the table, but the server refuses it with error %d", name, code)
			}
		case code == codeNoSchema, code == codeInternal:
		case code != codeSyntax, o.callOf(name) != "":
			o.Errorf("the server has the function %s, which the table lacks for version %d", name, o.version)
		}
	}
}

// wordsOfProgram returns the uppercase strings in mysqld, which include the names of all functions
// that are not keywords. The linker stores a string only once if it is the end of another, so the
// result also has the endings that follow an underscore.
func (o oracle) wordsOfProgram() (words []string) {
	program, err := os.ReadFile(o.program)
	if err != nil {
		o.Fatal(err)
	}
	start := 0
	for i, c := range program {
		if ('A' <= c && c <= 'Z') || ('0' <= c && c <= '9') || c == '_' {
			continue
		}
		if c == 0 && i-start >= 2 && i-start <= 64 {
			for word := strings.ToLower(string(program[start:i])); word != ""; _, word, _ = strings.Cut(word, "_") {
				if 'a' <= word[0] && word[0] <= 'z' {
					words = append(words, word)
				}
			}
		}
		start = i + 1
	}
	if !slices.Contains(words, "st_swapxy") {
		o.Fatalf("%s does not contain the names of functions", o.program)
	}
	return words
}

// specialCalls has the arguments of the functions that do not accept a list of constants.
var specialCalls = map[string]string{
	"cast": "(0 AS CHAR)", "convert": "(0, CHAR)", "position": "(0 IN 0)", "extract": "(DAY FROM 0)", "get_format": "(DATE, 0)",
	"date_add": "(0, INTERVAL 0 DAY)", "date_sub": "(0, INTERVAL 0 DAY)", "timestampadd": "(DAY, 0, 0)", "timestampdiff": "(DAY, 0, 0)",
	"json_value": "('0', '$')", "ntile": "(1) OVER ()", "nth_value": "(0, 1) OVER ()", "unix_timestamp": "()", "rand": "()",
	"extractvalue": "('', '$@v')", "updatexml": "('<a/>', '/a[$@v = 1]', '')", "from_unixtime": "(1)", "random_bytes": "(16)",
	"linestring": "(POINT(0, 0), POINT(1, 1))", "multipoint": "(POINT(0, 0))", "multilinestring": "(ST_GeomFromText('LINESTRING(0 0, 1 1)'))",
	"polygon": "(ST_GeomFromText('LINESTRING(0 0, 1 1, 0 1, 0 0)'))", "multipolygon": "(ST_GeomFromText('POLYGON((0 0, 1 1, 0 1, 0 0))'))",
}

// needTables are the functions that cannot be called without a table or a view.
var needTables = []string{"grouping", "json_duality_object", "json_table", "match"}

// notInGenerated are the pure functions that the server refuses in a generated column anyway.
var notInGenerated = []string{"etag", "json_merge", "name_const"}

// callOf returns a call of a function that the server can prepare, or "".
func (o oracle) callOf(name string) string {
	if arguments := specialCalls[name]; arguments != "" {
		return name + arguments
	}
	for count := range 6 {
		for _, value := range []string{"0", "'0'", "NULL"} {
			call := name + "(" + strings.Join(slices.Repeat([]string{value}, count), ", ") + ")"
			for _, call := range []string{call, call + " OVER ()"} {
				if o.code("PREPARE s FROM "+sqltext.Text("DO "+call)) == 0 {
					return call
				}
			}
		}
	}
	return ""
}

// checkTraits compares the traits of each function with the server's own judgment, and with the
// function's results.
func (o oracle) checkTraits() {
	if o.version >= 90600 {
		o.server.Exec(o, "INSTALL COMPONENT 'file://component_classic_hashing'")
	}
	o.server.Exec(o, "CREATE DATABASE d", "CREATE TABLE d.logged (c LONGBLOB)", "CREATE USER other", "CREATE ROLE r", "GRANT r TO other",
		"GRANT ALL ON *.* TO other", "SET DEFAULT ROLE r TO other", "SET sql_mode = '', binlog_format = STATEMENT")
	other := o.otherSession()
	for name := range builtin.All() {
		traits := builtin.Lookup(name, o.version)
		if traits.Has(builtin.Keyword|builtin.Unknown) || slices.Contains(needTables, name) {
			continue
		}
		call := o.callOf(name)
		if call == "" {
			o.Errorf("found no valid call of %s", name)
			continue
		}
		o.checkSyntax(name, call, traits)
		if !traits.Has(builtin.Aggregate | builtin.Window | builtin.Waits) {
			o.checkJudgment(name, call, traits)
			o.checkResults(call, traits, other)
		}
	}
}

func (o oracle) checkSyntax(name, call string, traits builtin.Traits) {
	inCondition := o.code("PREPARE s FROM " + sqltext.Text("SELECT 0 FROM DUAL WHERE "+call+" IS NULL"))
	for trait, has := range map[builtin.Traits]bool{
		builtin.Aggregate: inCondition == codeAggregate,
		builtin.Window:    inCondition == codeWindow,
		builtin.Bare:      o.code("DO "+name) == 0,
	} {
		if traits.Has(trait) != has {
			o.Errorf("%s: the server disagrees about the trait %#x", call, trait)
		}
	}
}

// checkJudgment compares the traits with the places where the server refuses a call, or warns of
// it.
func (o oracle) checkJudgment(name, call string, traits builtin.Traits) {
	const overlooked = builtin.ReadsSettings | builtin.ReadsVariables | builtin.ReadsRelease | builtin.ReadsStatistics
	generated := o.code("CREATE TEMPORARY TABLE d.g (c LONGBLOB AS (" + call + ")) ENGINE = MyISAM")
	o.server.Exec(o, "DROP TEMPORARY TABLE IF EXISTS d.g")
	switch pure := traits.PureExcept(builtin.ReadsSettings); {
	case generated == codeNotInGenerated && pure && !traits.Has(builtin.Component) && !slices.Contains(notInGenerated, name):
		o.Errorf("%s is pure, but the server refuses it in a generated column", call)
	case generated == 0 && !traits.PureExcept(overlooked) && !traits.Has(builtin.Unguarded):
		o.Errorf("%s is not pure, but the server accepts it in a generated column", call)
	}

	o.code("INSERT INTO d.logged VALUES (" + call + ")")
	rows, err := table.Strings(o.Context(), o.server.DB, "SHOW WARNINGS")
	if err != nil {
		o.Fatal(err)
	}
	unsafe := slices.ContainsFunc(rows, func(row []string) bool { return row[1] == fmt.Sprint(codeUnsafe) })
	if (unsafe && traits.PureExcept(0) && !traits.Has(builtin.Component)) || (!unsafe && traits.Has(builtin.Random|builtin.ReadsLiveClock|builtin.Locks)) {
		o.Errorf("%s: the server disagrees about statement-based logging (unsafe: %t)", call, unsafe)
	}

	if traits.Has(builtin.ReadsSession | builtin.ReadsServer) {
		o.server.Exec(o, "SET binlog_format = ROW", "CREATE TABLE d.filled (id INT)")
		if added := o.code("ALTER TABLE d.filled ADD c LONGBLOB DEFAULT ("+call+")") == 0; added != traits.Has(builtin.Unguarded) {
			o.Errorf("%s: the server disagrees about the default of a new column (accepted: %t)", call, added)
		}
		o.server.Exec(o, "DROP TABLE d.filled", "SET binlog_format = STATEMENT")
	}
}

// otherSession returns a session that has another account, schema, history and time, and other
// settings.
func (o oracle) otherSession() *sql.DB {
	db, err := sql.Open("mysql", "other@unix("+o.server.Socket+")/d")
	if err != nil {
		o.Fatal(err)
	}
	o.Cleanup(func() { db.Close() })
	db.SetMaxOpenConns(1)
	if _, err := db.Exec("SET sql_mode = '', timestamp = 1000000000, time_zone = '+05:17', lc_time_names = de_DE, " +
		"block_encryption_mode = 'aes-256-ecb', last_insert_id = 7, @v = 1"); err != nil {
		o.Fatal(err)
	}
	return db
}

// checkResults requires a pure function to have the same result in two sessions, and a random
// function, or one that reads the clock or the schema, to have different results.
func (o oracle) checkResults(call string, traits builtin.Traits, other *sql.DB) {
	result := func(db *sql.DB) string {
		var value sql.NullString
		err := db.QueryRow("SELECT " + call).Scan(&value)
		return fmt.Sprint(value, err)
	}
	a, b := result(o.server.DB), result(other)
	if (a != b && traits.PureExcept(0)) || (a == b && traits.Has(builtin.Random|builtin.ReadsClock|builtin.ReadsLiveClock|builtin.ReadsSchema)) {
		o.Errorf("%s returns %q and %q, which contradicts its traits", call, a, b)
	}
}
