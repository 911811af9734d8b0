package rewrite_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// grammar describes random SQL scripts. {name} expands to a random alternative of that rule, and
// each ~ to white space or a comment. Names, strings and comments deliberately resemble the text
// that rewrite rules look for. {other} is a storage engine that must be replaced; nothing else may
// change.
var grammar = map[string][]string{
	"statement": {
		"{table}", "{table}", "{program}", "{program}", "{setting}", "{setting}",
		"INSERT~INTO t (engine) VALUES ({string})",
		"USE mysql; INSERT INTO d.t (engine) VALUES ({string}); USE d",
		"CREATE OR REPLACE VIEW v AS {query}",
		"DROP USER IF EXISTS u; CREATE USER IF NOT EXISTS u; GRANT SELECT ON mysql.* TO u; REVOKE~SELECT ON mysql.* FROM u",
	},
	"setting": {
		"SET~sql_mode = '{mode}'", "SET @old_price = 1, @@session.sql_mode := '{mode}'", "SET NAMES~gbk", "SET CHARACTER SET latin1",
		"/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE, SQL_MODE='{mode}' */; {statement}; /*!40101 SET SQL_MODE=@OLD_SQL_MODE */",
		"SET @sql_mode = 'NO_AUTO_CREATE_USER'", "SET @max_error_count = 1", "SET @a = @@sql_mode = 'NO_AUTO_CREATE_USER'",
	},
	"mode":  {"", "ANSI_QUOTES", "NO_BACKSLASH_ESCAPES", "ansi,no_backslash_escapes"},
	"table": {"DROP TABLE IF EXISTS memory; {create}"},
	"create": {
		"CREATE~TABLE~memory (engine INT, encrypted INT CHECK (encrypted = 1))~{options}",
		"CREATE TABLE IF NOT EXISTS d.memory {options}~{query}",
		"CREATE TABLE memory (engine INT) {options}; ALTER~TABLE memory {alteration}",
		"CREATE TABLE memory (engine INT) PARTITION BY KEY (engine) (PARTITION engine ENGINE = {other}, PARTITION csv STORAGE ENGINE {other})",
	},
	"options": {"{option}", "{option}~{options}", "{option}, {options}"},
	"option": {"ENGINE~=~{other}", "engine {other}", "/*!50100 ENGINE={other} */", "COMMENT 'engine=heap'",
		"DEFAULT CHARACTER SET = latin1", "AUTO_INCREMENT 5"},
	"alteration": {"CHANGE engine memory INT", "CHANGE engine row_format FIXED", "ADD row_format FIXED(5,2), {option}",
		"{option}, ADD a_uca1400_ai_ci INT", "ORDER BY engine"},
	"query": {"SELECT engine~memory FROM t", "SELECT 1 a FROM t WHERE engine = 'csv' AND encrypted = 1",
		"SELECT {string} a", "SELECT 1 row_format FROM t engine WHERE engine = heap"},
	"string": {"'; FLUSH LOGS; '", "'it''s'", `CONCAT('\', '; FLUSH LOGS; ')`, `'\'; FLUSH LOGS; '`, `"\"; FLUSH LOGS; "`,
		"HEX(CONCAT('\xbf\\', '; FLUSH LOGS; '))"},
	"program": {
		"DROP PROCEDURE IF EXISTS p; CREATE DEFINER = root@localhost PROCEDURE p(begin INT) COMMENT 'c' NOT DETERMINISTIC~{body}",
		"DROP PROCEDURE IF EXISTS p; CREATE PROCEDURE p() l: BEGIN {body}; {table}; END l",
		"DROP FUNCTION IF EXISTS f; CREATE FUNCTION f() RETURNS CHAR(1) NO SQL BEGIN {body}; RETURN IF(1, 2, 3); END",
		"DROP TRIGGER IF EXISTS g; CREATE TRIGGER g BEFORE DELETE ON t FOR EACH ROW~{body}",
		"DROP EVENT IF EXISTS e; CREATE EVENT e ON SCHEDULE EVERY 1 DAY DISABLE DO~{body}",
	},
	"body": {"{simple}", "{compound}"},
	"simple": {"SET max_error_count = 1", "SET sql_mode = 'NO_BACKSLASH_ESCAPES'", "UPDATE t SET encrypted = 1, engine = heap, end = begin",
		"DO IF(1, REPEAT('a', 2), CASE WHEN 1 THEN 2 END)", "BEGIN END"},
	"compound": {
		"BEGIN~{body};~{body}; END", "LOOP {body}; END LOOP", "REPEAT {body}; UNTIL 1 END REPEAT", "WHILE @do DO {body}; END WHILE",
		"IF CASE WHEN 1 THEN IF(1, 2, 3) END THEN {body}; ELSEIF (1) THEN {body}; ELSE {body}; END IF",
		"CASE 1 WHEN 1 THEN {body}; WHEN 2 THEN {body}; END CASE",
		"BEGIN DECLARE EXIT HANDLER FOR SQLSTATE VALUE '42000', NOT FOUND, 1062 {body}; {simple}; END",
	},
	"~": {" ", " ", "\n", " /* ; ' */ ", " -- '; FLUSH LOGS;\n", " # ENGINE=CSV\n", " /*!99999 ENGINE=CSV */ "},
}

var nonterminal = regexp.MustCompile(`\{\w+\}|~`)

func generate(rng *rand.Rand, text string) string {
	return nonterminal.ReplaceAllStringFunc(text, func(name string) string {
		if name == "{other}" {
			return name
		}
		choices := grammar[strings.Trim(name, "{}")]
		return generate(rng, choices[rng.IntN(len(choices))])
	})
}

func stockServer(t *testing.T) *mysqltest.Server {
	s := mysqltest.Start(t, mysqltest.Options{Params: "multiStatements=true", Args: []string{"--skip-log-bin"}})
	s.DB.SetMaxOpenConns(1)
	s.Exec(t, "CREATE DATABASE d; CREATE TABLE d.t (engine TEXT, encrypted INT, heap TEXT)")
	return s
}

// Rewriting must not change a valid script that uses InnoDB. If the same script names another
// storage engine, rewriting must replace that engine with InnoDB and change nothing else.
func TestOnlyStorageEnginesAreRewrittenInRandomScripts(t *testing.T) {
	testenv.OnlyFull(t)
	server, rng := stockServer(t), rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	t.Run("converted tables", func(t *testing.T) { convertedTablesEqualOriginals(t, server) })
	c := rewrite.Context{Schema: "d", MultiStatements: true, Mode: sqltext.Mode{Version: 80400}}
	scripts, accepted := 250, 0
	if testenv.Long() {
		scripts = 5000
	}
	for range scripts {
		script := generate(rng, "~{statement};~{statement};~{statement};~{statement}")
		want := strings.ReplaceAll(script, "{other}", "InnoDB")
		server.Exec(t, "USE d; SET NAMES latin1, sql_mode = ''; DROP TRIGGER IF EXISTS g")
		if _, err := server.DB.ExecContext(t.Context(), want); err != nil {
			continue // skip a script that the server rejects, for example because a string needs another sql_mode
		}
		accepted++
		for _, engine := range []string{"InnoDB", "MyISAM", "'heap'"} {
			text := strings.ReplaceAll(script, "{other}", engine)
			if got, warnings := new(rewrite.Session).Rewrite(text, c); got != want || (len(warnings) > 0) != (text != want) {
				t.Fatalf("%q\nbecomes %q\nwith warnings %q", text, got, warnings)
			}
		}
	}
	t.Logf("the server accepted %d of %d scripts", accepted, scripts)
	if accepted < scripts/3 {
		t.Error("too few scripts are valid")
	}
}

// Each statement and its replacement must have the same effect. The test uses a privileged account,
// which can execute both.
func TestRewrittenStatementsHaveSameEffectAsOriginals(t *testing.T) {
	const (
		reset = "DROP USER IF EXISTS u; CREATE USER u; DELETE FROM d.t"
		state = "SELECT CONCAT((SELECT COUNT(*) FROM d.t), ' rows, locked: ', account_locked) FROM mysql.user WHERE user = 'u'"
	)
	server := stockServer(t)
	effect := func(script string) (result string) {
		server.Exec(t, reset, script)
		if err := server.DB.QueryRowContext(t.Context(), state).Scan(&result); err != nil {
			t.Fatal(err)
		}
		return result
	}
	for _, script := range []string{
		"BEGIN; INSERT INTO d.t VALUES (); FLUSH LOGS; ROLLBACK",
		"BEGIN; INSERT INTO d.t VALUES (); SET innodb_strict_mode = 1; ROLLBACK",
	} {
		rewritten, _ := new(rewrite.Session).Rewrite(script, rewrite.Context{MultiStatements: true})
		if got, want := effect(rewritten), effect(script); got != want || rewritten == script {
			t.Errorf("%s gives %s\n%s gives %s", script, want, rewritten, got)
		}
	}
	native := rewrite.AsDumpStatement("CREATE USER u IDENTIFIED WITH 'mysql_native_password' ACCOUNT UNLOCK PASSWORD HISTORY DEFAULT ATTRIBUTE '{}'",
		sqltext.Mode{})
	if got, want := effect("DROP USER u;"+native), effect("DROP USER u; CREATE USER u ACCOUNT LOCK"); got != want {
		t.Errorf("%s gives %s, want %s", native, got, want)
	}
}

// Rewriting must never turn a table that is declared encrypted into an unencrypted table. The test
// server has no keyring, so each statement that requests encryption must fail.
func TestRewritingKeepsEncryptionOfMariaDBTables(t *testing.T) {
	const noMasterKey = 3185 // ER_CANNOT_FIND_KEY_IN_KEYRING
	server := stockServer(t)
	for text, encrypted := range map[string]bool{
		"CREATE TABLE d.a (i INT) ENCRYPTED=YES":                                         true,
		"CREATE TABLE d.b (i INT) ENGINE=InnoDB `ENCRYPTED`='YES' `ENCRYPTION_KEY_ID`=2": true,
		"CREATE TABLE d.c PAGE_COMPRESSED=1, encrypted = 'on' SELECT 1 i":                true,
		"ALTER TABLE d.t ADD i INT, ENCRYPTED=yes":                                       true,
		"CREATE TEMPORARY TABLE d.e (i INT) ENCRYPTED=NO":                                false,
		"CREATE TABLE d.f (i INT) `ENCRYPTED`=DEFAULT":                                   false,
		"ALTER TABLE d.t ENCRYPTED=NO":                                                   false,
	} {
		rewritten, _ := new(rewrite.Session).Rewrite(text, rewrite.Context{})
		if _, err := server.DB.ExecContext(t.Context(), rewritten); (encrypted && !wire.HasCode(err, noMasterKey)) || (!encrypted && err != nil) {
			t.Errorf("%s becomes %s: %v", text, rewritten, err)
		}
	}
}
