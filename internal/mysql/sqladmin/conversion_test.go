package sqladmin_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

var convertedTables = flag.Int("converted-tables", 40, "number of generated tables in TestConversionChangesOnlyEncryption")

// conversionSchema has a stopword table, and a time zone with daylight saving time in 2020.
var conversionSchema = []string{
	"CREATE DATABASE d", "CREATE TABLE d.stopwords (value VARCHAR(30))", "INSERT INTO d.stopwords VALUES ('apple')",
	"CREATE TABLE d.parent (id INT PRIMARY KEY)",
	"INSERT INTO mysql.time_zone VALUES (9001, 'N')", "INSERT INTO mysql.time_zone_name VALUES ('Test/Summer', 9001)",
	"INSERT INTO mysql.time_zone_transition_type VALUES (9001, 0, -18000, 0, 'W'), (9001, 1, -14400, 1, 'S')",
	"INSERT INTO mysql.time_zone_transition VALUES (9001, 1, 0), (9001, 1585000000, 1), (9001, 1604000000, 0)",
}

// feature is a part of a generated table. Its query reads what SELECT * does not show.
type feature struct{ clause, query string }

var features = []feature{
	{clause: "day DATE AS (DATE(ts)) STORED"},
	{clause: "h TINYINT AS (HOUR(ts)) STORED NOT NULL"},
	{clause: "instant TIMESTAMP AS (dt) STORED"},
	{clause: "rounded DATETIME AS (dt) STORED"},
	{clause: "width INT AS (LENGTH(c)) STORED, padded CHAR(9) AS (c) STORED"},
	{clause: "wk INT AS (EXTRACT(WEEK FROM dt)) STORED"},
	{clause: "third DECIMAL(9, 2) AS (LENGTH(words) / 7) STORED, ratio FLOAT AS (LENGTH(words) / 7e0) STORED"},
	{clause: "doc JSON AS (JSON_OBJECT('é😀', c)) STORED, spot POINT AS (POINT(LENGTH(words), 1)) STORED"},
	{clause: "l VARCHAR(9) CHARSET latin1 DEFAULT 'é', accented VARCHAR(20) AS (CONCAT(l, 'é''')) STORED"},
	{clause: "vh INT AS (HOUR(ts)), KEY vh (vh)", query: "SELECT vh FROM %s FORCE INDEX (vh) ORDER BY vh"},
	{clause: "KEY fh ((HOUR(ts) + 0), c) INVISIBLE"},
	{clause: "KEY fm ((HOUR(ts) DIV 12))", query: "SELECT COUNT(*) FROM %s FORCE INDEX (fm) WHERE (HOUR(ts) DIV 12) = 1"},
	{clause: "vc VARCHAR(20) AS (UPPER(c)), KEY (vc(2))"},
	{clause: "CHECK (HOUR(ts) < 23), CHECK (HOUR(ts) < 0) NOT ENFORCED"},
	{clause: "FULLTEXT (words)", query: "SELECT id, MATCH (words) AGAINST ('apple') > 0, MATCH (words) AGAINST ('about') > 0 FROM %s ORDER BY id"},
	{clause: "since TIMESTAMP NOT NULL DEFAULT '2020-07-01 00:00:00', never DATE DEFAULT '0000-00-00', f FLOAT DEFAULT 1.23456789"},
	{clause: "owner INT DEFAULT 9, FOREIGN KEY (owner) REFERENCES parent (id) ON DELETE CASCADE"},
}

var writerSettings = []string{
	"time_zone = DEFAULT", "time_zone = '+08:00'", "time_zone = '-03:30'", "time_zone = 'Test/Summer'", "default_week_format = 3",
	"sql_mode = CONCAT(@@sql_mode, ',TIME_TRUNCATE_FRACTIONAL')", "sql_mode = CONCAT(@@sql_mode, ',PAD_CHAR_TO_FULL_LENGTH')",
}

const defaultWriter = "SET time_zone = DEFAULT, default_week_format = DEFAULT, foreign_key_checks = OFF, sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'"

type generatedTable struct {
	name       table.Name
	statements []string
	queries    []string
	uniform    bool // all rows were written with the same settings
}

func generateTable(random *rand.Rand, number int) generatedTable {
	pick := func(options ...string) string { return options[random.IntN(len(options))] }
	g := generatedTable{name: table.Name{Schema: "d", Name: fmt.Sprint("t", number)}, uniform: random.IntN(3) > 0}
	const columns = "id INT AUTO_INCREMENT, ts TIMESTAMP NULL, dt DATETIME(6), c CHAR(5), e ENUM('a', ''), odd DATE, words TEXT"
	clauses := []string{columns, pick("PRIMARY KEY (id)", "KEY (id)")}
	g.queries = []string{"SHOW CREATE TABLE %s", "SELECT *, e + 0 FROM %s"}
	for _, i := range random.Perm(len(features))[:1+random.IntN(4)] {
		clauses = append(clauses, features[i].clause)
		g.queries = append(g.queries, cmp.Or(features[i].query, "SELECT COUNT(*) FROM %s"))
	}
	definition := strings.Join(clauses, ", ")
	options := pick("", "ROW_FORMAT = COMPRESSED", "STATS_AUTO_RECALC = 0 COMMENT 'é'", "PARTITION BY HASH (id) PARTITIONS 2")
	if strings.Contains(definition, "FULLTEXT") || strings.Contains(definition, "FOREIGN") || strings.Contains(definition, "POINT") {
		options = strings.TrimPrefix(options, "PARTITION BY HASH (id) PARTITIONS 2")
	}
	g.statements = []string{
		defaultWriter, "SET GLOBAL innodb_default_row_format = " + pick("DYNAMIC", "DYNAMIC", "COMPACT", "REDUNDANT"),
		"SET innodb_ft_enable_stopword = " + pick("ON", "ON", "OFF") + ", innodb_ft_user_stopword_table = " + pick("DEFAULT", "'d/stopwords'"),
		"CREATE TABLE " + g.name.Quoted() + " (" + definition + ") " + options, "SET GLOBAL innodb_default_row_format = DEFAULT",
	}
	writer := pick(writerSettings...)
	for id := range 12 {
		if !g.uniform && id%4 == 0 {
			writer = pick(writerSettings...)
		}
		at := fmt.Sprintf("'2020-%02d-%02d %02d:%02d:00.9'", id+1, 1+random.IntN(20), 4+random.IntN(18), random.IntN(59))
		insert := fmt.Sprintf("INSERT INTO %s (id, ts, dt, c, e, odd, words) VALUES (%d, %s, %s, 'ab', %s, %s, %s)",
			g.name.Quoted(), id, at, at, pick("'a'", "'invalid'", "2"), pick("'2001-02-31'", "'0000-00-00'", "NULL"), pick("'apple pie'", "'about time'"))
		g.statements = append(g.statements, defaultWriter, "SET "+writer, insert)
	}
	g.statements = append(g.statements, "DELETE FROM "+g.name.Quoted()+" WHERE id > 10")
	return g
}

// observe returns what clients can learn about a table, except whether it is encrypted.
func (g generatedTable) observe(t *testing.T, db *sql.DB) string {
	queries := append(slices.Clone(g.queries),
		"SELECT row_format, '%s' FROM information_schema.innodb_tables WHERE SUBSTRING_INDEX(name, '#', 1) = 'd/"+g.name.Name+"'")
	var results strings.Builder
	for _, query := range queries {
		rows, err := table.Strings(t.Context(), db, fmt.Sprintf(query, g.name.Quoted()))
		must(t, err)
		fmt.Fprintf(&results, "%q\n", rows)
	}
	// A row format that is not the default has to become an option.
	return strings.NewReplacer(" ENCRYPTION='Y'", "", " ROW_FORMAT=COMPACT", "", " ROW_FORMAT=REDUNDANT", "").Replace(results.String())
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func inNewSession(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	conn, err := db.Conn(t.Context())
	must(t, err)
	defer reconnect.Discard(conn)
	for _, statement := range statements {
		if _, err := conn.ExecContext(t.Context(), statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
}

func TestConversionChangesOnlyEncryption(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	stock := mysqltest.Start(t, mysqltest.Options{})
	s := managed.StartWritable(t, mysqld.Config{KeyDir: t.TempDir()})
	tables := sqladmin.Tablespaces{Client: s.Client}
	inNewSession(t, stock.DB, conversionSchema...)
	inNewSession(t, s.DB(), conversionSchema...)
	random, refused := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0)), 0
	for i := range *convertedTables {
		g := generateTable(random, i)
		inNewSession(t, stock.DB, g.statements...)
		inNewSession(t, s.DB(), g.statements...)
		failure := tables.EncryptTable(t.Context(), g.name, func(...uint32) {})
		plain, err := tables.IsPlain(t.Context(), g.name)
		must(t, err)
		if plain != (failure != nil) || (plain && (g.uniform || !errors.Is(failure, sqladmin.ErrNotPreserved))) {
			t.Errorf("plain: %v, after: %v\n%s", plain, failure, strings.Join(g.statements, ";\n"))
		}
		if got, want := g.observe(t, s.DB()), g.observe(t, stock.DB); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", strings.Join(g.statements, ";\n"), got, want)
		}
		if plain {
			refused++
		}
	}
	t.Logf("%d of %d tables were refused", refused, *convertedTables)
	for name, computed := range map[string]string{"column": "h INT AS (HOUR(ts)) STORED", "index": "KEY ((HOUR(ts)))"} {
		t.Run("last write to a computed "+name, func(t *testing.T) { testLastWrite(t, s, table.Name{Schema: "d", Name: name}, computed) })
	}
	t.Run("values that cannot be compared", func(t *testing.T) { testIncomparable(t, s) })
}

// testIncomparable converts tables in which a copy would make a query miss its row, and similar ones that are safe.
func testIncomparable(t *testing.T, s *mysqld.Server) {
	const partitions = " PARTITION BY RANGE COLUMNS (%s) (PARTITION early VALUES LESS THAN (12), PARTITION late VALUES LESS THAN (MAXVALUE))"
	const settings = "SET time_zone = '+08:00', sql_mode = 'PAD_CHAR_TO_FULL_LENGTH'"
	for i, test := range []struct {
		rest, where string
		refused     bool
	}{
		{")" + fmt.Sprintf(partitions, "h"), "h = 3", true},
		{")" + fmt.Sprintf(partitions, "id"), "h = 3", false},
		{", KEY ((CAST(JSON_ARRAY(LENGTH(c)) AS UNSIGNED ARRAY))))", "5 MEMBER OF (JSON_ARRAY(LENGTH(c)))", true},
		{", KEY ((CAST(JSON_ARRAY(width) AS UNSIGNED ARRAY))))", "5 MEMBER OF (JSON_ARRAY(width))", true},
		{", KEY (c, (CAST(j AS UNSIGNED ARRAY))))", "5 MEMBER OF (j)", false},
	} {
		name := table.Name{Schema: "d", Name: fmt.Sprint("incomparable", i)}
		computed := "width INT AS (LENGTH(c))"
		if test.where == "h = 3" {
			computed = "h INT AS (HOUR(ts))"
		}
		inNewSession(t, s.DB(), settings, "CREATE TABLE "+name.Quoted()+" (id INT, ts TIMESTAMP, c CHAR(5), j JSON, "+computed+test.rest,
			"INSERT INTO "+name.Quoted()+" (id, ts, c, j) VALUES (1, '2020-01-01 03:00:00', 'a', '[5]')")
		err := sqladmin.Tablespaces{Client: s.Client}.EncryptTable(t.Context(), name, func(...uint32) {})
		if (err != nil) != test.refused || (err != nil && !errors.Is(err, sqladmin.ErrNotPreserved)) {
			t.Errorf("%s: got %v", test.rest, err)
		}
		reader, end, err := s.Session(t.Context())
		must(t, err)
		must(t, table.Exec(t.Context(), reader, settings))
		if rows, err := table.Strings(t.Context(), reader, "SELECT id FROM "+name.Quoted()+" WHERE "+test.where); len(rows) != 1 {
			t.Errorf("%s: the query finds %q: %v", test.rest, rows, err)
		}
		end()
	}
}

// testLastWrite writes a row in another time zone while the copy already waits for its lock. The guards must see that copy.
func testLastWrite(t *testing.T, s *mysqld.Server, name table.Name, computed string) {
	ctx, insert := t.Context(), "INSERT INTO "+name.Quoted()+" (ts) VALUES ('2020-01-01 12:00:00')"
	inNewSession(t, s.DB(), "CREATE TABLE "+name.Quoted()+" (id SERIAL, ts TIMESTAMP, "+computed+")")
	writer, end, err := s.Session(ctx)
	must(t, err)
	defer end()
	must(t, table.Exec(ctx, writer, "BEGIN", insert))
	result := make(chan error, 1)
	go func() {
		result <- sqladmin.Tablespaces{Client: s.Client}.EncryptTable(context.WithoutCancel(ctx), name, func(...uint32) {})
	}()
	testenv.Eventually(t, "the copy among the clients", func() bool {
		ids, err := s.Sessions.ClientsWhere(ctx, sqladmin.WaitsForLock)
		must(t, err)
		if len(result) > 0 {
			t.Fatalf("the conversion has ended: %v", <-result)
		}
		return len(ids) == 1
	})
	if long, err := s.Sessions.LongOperations(ctx); len(long) != 1 || long[0].Origin != sqladmin.OfAgent {
		t.Errorf("the long operations are %+v: %v", long, err)
	}
	must(t, table.Exec(ctx, writer, "SET time_zone = '+13:45'", insert, "COMMIT"))
	if err := <-result; !errors.Is(err, sqladmin.ErrNotPreserved) {
		t.Errorf("got %v", err)
	}
	if plain, err := (sqladmin.Tablespaces{Client: s.Client}).IsPlain(ctx, name); !plain {
		t.Errorf("the table was copied: %v", err)
	}
}
