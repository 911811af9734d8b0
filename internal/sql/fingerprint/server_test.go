package fingerprint_test

import (
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

var corpus = flag.String("corpus", "", "also compare the statements of the files that match this pattern, such as MySQL's mysql-test/t/*.test")

// grammar maps each symbol to its alternatives, in which {name} stands for another symbol.
var grammar = map[string][]string{
	"statement": {
		"SELECT {modifier} {list} FROM {name} WHERE {expr} {tail}", "select {list};", "INSERT INTO {name} VALUES {rows}",
		"UPDATE /* app:1 */ {name} SET {name} = {expr} WHERE {expr}", "DELETE FROM {name} -- x\n WHERE {expr} {tail}", "CALL p({list})",
		"SET @v = {expr}", "SELECT `a``b`, {list}",
		"SELECT {long} {list} FROM {name}", "{explain} SELECT {expr}", "SHOW {show}", "CREATE TABLE t (a {type} NOT NULL DEFAULT {number})",
	},
	"modifier": {"", "DISTINCT", "DISTINCTROW", "/*+ MAX_EXECUTION_TIME(10) */", "/*!40001 SQL_NO_CACHE */", "/*!999999 x */"},
	"tail":     {"", "LIMIT 1", "ORDER BY 1, 2", "ORDER BY a DESC LIMIT 5"},
	"explain":  {"EXPLAIN", "DESCRIBE", "DESC"},
	"show":     {"DATABASES", "SCHEMAS", "FIELDS FROM t", "COLUMNS FROM t LIKE 'a'", "GRANTS FOR 'u'@'h'", "GRANTS FOR u@localhost"},
	"type": strings.Fields("INT INTEGER INT1 INT2 INT3 INT4 INT8 MIDDLEINT MEDIUMINT TINYINT SMALLINT BIGINT DEC DECIMAL NUMERIC FLOAT FLOAT4 FLOAT8 " +
		"DOUBLE CHAR CHARACTER VARCHAR(9) VARCHARACTER(9)"),
	"long":   {strings.Repeat("{name}, ", 60), strings.Repeat("{name}, ", 130), strings.Repeat("{expr}, ", 50)},
	"list":   {"{expr}", "{expr}, {list}", "{value}, {value}", "{value},{value},{list}"},
	"rows":   {"({list})", "({value}), ({value}), ({value})", "({value}, {value}), {rows}", "(DEFAULT, {value}), {rows}", "(1, NOW()), {rows}"},
	"name":   {"a", "B", "`c`", "t.a", "`x y`", "名前", "1a", "status", "`select`", "t.order", "_id", "mid", "n"},
	"number": {"1", "-2", "+3", "1.5", "2e3", ".5", "18446744073709551616"},
	"value": {
		"{number}", "{number}", "'a'", `"it's"`, "NULL", "0x1F", "x'1f'", "b'01'", "N'a'", "_utf8mb4'a'", "_binary 0x1F", "_latin1 x'1f'",
		"'a' 'b'", "TRUE", "- -1", "'(...)'",
	},
	"operator": strings.Fields("= <> != < <= >= <=> + - * / % DIV AND OR && || XOR LIKE REGEXP RLIKE << | &"),
	"expr": {
		"{value}", "{value}", "{name}", "{name}", "{name} {operator} {value}", "({expr}) {operator} ({expr})", "{name} IN ({list})", "{name} IS NULL",
		"{name} IS NOT NULL", "(NOT {value})", "({name}, {name}) IN ((1, 2), (3, 4), (5, 6))", "{name} BETWEEN {number} AND {number}", "@v", "@`a b`",
		"@@sql_mode", "@@global.port", "COALESCE({list})", "CASE WHEN {expr} THEN {value} ELSE {value} END", "{function}", "j->'$.a'", "j->>'$.a'",
		"(SELECT {expr})", "DATE '2020-01-01'", "a + INTERVAL {number} DAY", "a = SOME (SELECT 1)", "a = ANY (SELECT 1)",
		"{name} NOT IN (UNHEX({value}), UNHEX({value}), {list})", "{name} IS NOT TRUE", "(! {value})", "{name} NOT LIKE {value}",
	},
	"function": strings.Fields("NOW() CURRENT_TIMESTAMP LOCALTIME LOCALTIMESTAMP() CURDATE() CURRENT_DATE CURTIME() CURRENT_TIME USER() SESSION_USER() " +
		"SYSTEM_USER() DATABASE() SCHEMA() SUBSTR(a,1) MID(a,1,2) SUBSTRING(a,1) STD(a) STDDEV(a) STDDEV_POP(a) VARIANCE(a) VAR_POP(a) COUNT(*) " +
		"ADDDATE(a,1) POSITION('a'IN(b)) TIMESTAMPADD(SQL_TSI_DAY,1,a)"),
}

var symbol = regexp.MustCompile(`\{(\w+)\}`)

func generate(rng *rand.Rand, name string) string {
	alternatives := grammar[name]
	return symbol.ReplaceAllStringFunc(alternatives[rng.IntN(len(alternatives))], func(s string) string { return generate(rng, s[1:len(s)-1]) })
}

// digestSize is the server's max_digest_length. Some of the generated statements exceed it.
const digestSize = 2048

// The pattern that is built from a statement's digest text must match that statement, and no longer one. Only a
// digest text that may be truncated has no pattern.
func TestPatternOfDigestTextMatchesStatement(t *testing.T) {
	testenv.OnlyFull(t)
	server := mysqltest.Start(t, mysqltest.Options{Args: []string{
		"--performance-schema=ON", fmt.Sprint("--max-digest-length=", digestSize), fmt.Sprint("--performance-schema-max-digest-length=", digestSize),
	}})
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	var version string
	if err := server.DB.QueryRow("SELECT VERSION()").Scan(&version); err != nil {
		t.Fatal(err)
	}
	mode, statements := sqltext.Mode{Version: sqltext.ParseVersion(version)}, readCorpus(t)
	for range 3000 {
		statements = append(statements, generate(rng, "statement"))
	}
	for keyword := range strings.SplitSeq(keywords(t, server.DB), ",") {
		statements = append(statements, "SELECT 1 AS "+keyword)
	}
	server.DB.SetMaxOpenConns(1)
	server.Exec(t, "USE mysql")
	checkPrepared(t, server.DB, mode)
	compared, failures := 0, 0
	for i, statement := range statements {
		var digestText string
		modes := []string{"", "HIGH_NOT_PRECEDENCE,PIPES_AS_CONCAT", "ANSI_QUOTES,IGNORE_SPACE"}
		server.Exec(t, "SET sql_mode = '"+modes[i%len(modes)]+"'")
		mode.ANSIQuotes = i%len(modes) == 2
		if server.DB.QueryRow(fmt.Sprintf("SELECT STATEMENT_DIGEST_TEXT(_utf8mb4 X'%x')", statement)).Scan(&digestText) != nil {
			continue // a syntax error
		}
		compared++
		if !matches(t, digestText, statement, mode) {
			if failures++; failures == 30 {
				t.FailNow()
			}
		}
	}
	t.Logf("%d of %d statements are valid", compared, len(statements))
	if compared < 3000 {
		t.Error("too few")
	}
}

// oddName matches the names that a digest text cannot represent. ParseDigestText may refuse the
// digest text of a statement with such a name, but must not return a wrong pattern.
var oddName = regexp.MustCompile("``|[\\pL\\pM\\d_]{65}|`[^`]{65,}`")

func matches(t *testing.T, digestText, statement string, mode sqltext.Mode) bool {
	p, err := fingerprint.ParseDigestText(digestText, digestSize)
	switch {
	case err != nil && oddName.MatchString(statement), errors.Is(err, fingerprint.ErrTruncated) && len(digestText) > digestSize/2:
	case err != nil || !patternMatches(p, statement, mode):
		t.Errorf("%.300q (%v)\ndigest text: %.300s\npattern:     %.300s\nfingerprint: %.300s", statement, err, digestText, p, fingerprints(statement, mode))
		return false
	case patternMatches(p, strings.TrimSuffix(statement, ";")+"\nLIMIT 1", mode):
		t.Errorf("the pattern of %s matches a longer statement", digestText)
		return false
	}
	return true
}

// A stored rule has an exact fingerprint. It must lead to the same general fingerprint as its statement.
func TestExactFingerprintDeterminesGeneralOne(t *testing.T) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	for range 5000 {
		statement := generate(rng, "statement")
		for own := range fingerprint.Each(statement, sqltext.Mode{}) {
			if exact := fingerprint.ExactOf(statement); string(own.Exact) != exact {
				t.Fatalf("%s\ngot:  %s\nwant: %s", statement, own.Exact, exact)
			}
			for again := range fingerprint.Each(string(own.Exact), sqltext.Mode{}) {
				if len(own.Exact) <= fingerprint.MaxLength && string(again.General) != string(own.General) {
					t.Fatalf("%s\nexact:   %s\ngeneral: %s\nagain:   %s", statement, own.Exact, own.General, again.General)
				}
			}
		}
	}
}

// checkPrepared reads the digest texts that MySQL 9 records for a prepared statement, and checks
// that their patterns match the statement.
func checkPrepared(t *testing.T, db *sql.DB, mode sqltext.Mode) {
	const statement = "SELECT COUNT(*) AS marker FROM mysql.db WHERE user IN (?, ?) AND db > ?"
	var texts sql.NullString
	_, err := db.Exec(statement, "a", "b", "c")
	if err == nil {
		err = db.QueryRow("SELECT GROUP_CONCAT(digest_text SEPARATOR '|') FROM performance_schema.events_statements_summary_by_digest " +
			"WHERE digest_text LIKE '%`marker`%'").Scan(&texts)
	}
	if err != nil || (!texts.Valid && mode.Version >= 90700) {
		t.Fatalf("the prepared statement has no digest: %v", err)
	}
	for _, text := range strings.FieldsFunc(texts.String, func(r rune) bool { return r == '|' }) {
		matches(t, text, statement, mode)
	}
}

func keywords(t *testing.T, db *sql.DB) (list string) {
	const query = "SELECT /*+ SET_VAR(group_concat_max_len = 100000) */ GROUP_CONCAT(word) FROM information_schema.keywords"
	if err := db.QueryRow(query).Scan(&list); err != nil {
		t.Fatal(err)
	}
	return list
}

var corpusStatement = regexp.MustCompile(`(?im)^(select|insert|update|delete|replace|with|call|show|set|alter table|create table)\b[^;]*;`)

func readCorpus(t *testing.T) (statements []string) {
	files, _ := filepath.Glob(*corpus)
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		statements = append(statements, corpusStatement.FindAllString(strings.ToValidUTF8(string(b), ""), -1)...)
	}
	return statements
}
