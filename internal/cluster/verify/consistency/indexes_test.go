package consistency

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/tablegen"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestCheckComparesSecondaryIndexes(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	conn, other := loggingServer(t)
	invertOptimizerSwitch(t, conn)
	t.Run("Differences", func(t *testing.T) { differingIndexesAreFound(t, conn) })
	t.Run("Linear", func(t *testing.T) { searchesAreLinear(t, conn) })
	t.Run("Snapshot", func(t *testing.T) { searchesUseTheSnapshot(t, conn, other) })
	tablegen.Run(t, 8, func(t *testing.T, g *tablegen.Table) {
		g.Load(t, conn, "one")
		g.Load(t, conn, "two")
		defer g.Drop(t, conn, "one", "two")
		tablegen.Exec(t, conn, Settings)
		indexColumns(t, conn, g.Name)
		if got := compareIndexes(t, conn, g.Name); got != "" {
			t.Error(got)
		}
	})
}

// invertOptimizerSwitch gives each global flag that the server lets change its other value, and
// prepares the session again. That must restore the values that the server was built with.
func invertOptimizerSwitch(t *testing.T, conn *sql.Conn) {
	var standard, now string
	if err := queryValue(t.Context(), conn, &standard, "SELECT @@GLOBAL.optimizer_switch"); err != nil {
		t.Fatal(err)
	}
	for flag := range strings.SplitSeq(strings.NewReplacer("=on", "=off", "=off", "=on").Replace(standard), ",") {
		_, err := conn.ExecContext(t.Context(), "SET GLOBAL optimizer_switch = ?", flag)
		if err != nil && !strings.HasPrefix(flag, "hypergraph") { // MySQL 8.4 lacks that optimizer
			t.Fatal(err)
		}
	}
	tablegen.Exec(t, conn, "SET optimizer_switch = DEFAULT, explain_format = JSON", Settings)
	if err := queryValue(t.Context(), conn, &now, "SELECT @@optimizer_switch"); err != nil || now != standard {
		t.Errorf("the session has %s, want %s: %v", now, standard, err)
	}
}

// indexColumns adds an index on each indexable column of a table, in the schemas "one" and "two".
func indexColumns(t *testing.T, conn *sql.Conn, name string) {
	for _, schema := range []string{"one", "two"} {
		d, err := describe(t.Context(), conn, Table{schema, name})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range d.Columns {
			if _, err := conn.ExecContext(t.Context(),
				"ALTER TABLE "+d.Name.Quoted()+" ADD KEY ("+sqltext.Name(c.Name)+")"); err != nil && !wire.IsServerError(err) {
				t.Fatal(err)
			}
		}
	}
}

// indexChunks returns the chunks with which a check compares the indexes of a table.
func indexChunks(t *testing.T, conn *sql.Conn, of Table) (all []Chunk) {
	t.Helper()
	for p := (&checkRun{tables: []Table{of}, session: &reader{Session: conn}, rate: 5000}); !p.done(); {
		chunks, err := (&roundBuilder{checkRun: p, maxWork: firstWork, indexes: true}).build(t.Context())
		if err != nil || p.res.Incomplete {
			t.Fatal(err, p.res.Skipped)
		}
		all = append(all, slices.DeleteFunc(chunks, func(p Chunk) bool { return p.Rule != indexRule })...)
	}
	return all
}

// searchIndexes computes the checksums of index chunks, and fails the test if any index cannot be
// searched.
func searchIndexes(t *testing.T, conn *sql.Conn, chunks []Chunk) Result {
	t.Helper()
	res, err := (&reader{Session: conn}).sumAll(t.Context(), chunks, 1e9, true)
	if err != nil {
		t.Fatal(err)
	}
	for i, s := range res.Sums {
		if s.Unknown+s.Indexes.Omitted != "" {
			t.Fatalf("%v: %+v", chunks[i].Table, s)
		}
	}
	return res
}

// compareIndexes compares the indexes of a table between the schemas "one" and "two", and describes
// what differs.
func compareIndexes(t *testing.T, conn *sql.Conn, name string) string {
	t.Helper()
	chunks := indexChunks(t, conn, Table{"one", name})
	master := searchIndexes(t, conn, chunks)
	for i := range chunks {
		chunks[i].Schema = "two"
	}
	follower := searchIndexes(t, conn, chunks)
	master.Node, follower.Node = 1, 2
	var names []string
	for _, d := range Judge(len(chunks), []Result{master, follower}, 1) {
		names = append(names, d.Place(chunks[d.Chunk]))
	}
	if (&checkRun{a: &Checker{o: Options{Self: 1}}}).unmatched(chunks, []Result{master, follower}) != nil {
		names = append(names, "other rows")
	}
	return strings.Join(slices.Compact(names), "; ")
}

// differingIndexesAreFound checks that index differences are detected. Each table has the same rows
// in both schemas, but the two copies are built with different session settings.
func differingIndexesAreFound(t *testing.T, conn *sql.Conn) {
	const zone, same = "SET time_zone = '+08:00'", "DO 0"
	const (
		key  = "id INT PRIMARY KEY, "
		day  = "ts TIMESTAMP NULL, KEY x ((DATE(ts)))"
		days = "CAST(JSON_ARRAY(IFNULL(DAY(ts), 0), 40) AS UNSIGNED ARRAY)"
	)
	tablegen.Exec(t, conn, "CREATE TABLE one.words (value VARCHAR(30))", "CREATE TABLE one.seed SELECT 1 id, FROM_UNIXTIME(1767297600) ts UNION SELECT 2, NULL")
	for i, c := range []struct{ columns, setting, want string }{
		{key + day, zone, "index x"},
		{key + day + " INVISIBLE", zone, "index x"},
		{"id INT, " + day, zone, "index x"},
		{"id INT NOT NULL UNIQUE, " + day, zone, "index x"},
		{key + "ts TIMESTAMP NULL, UNIQUE x ((DATE(ts)) DESC)", zone, "index x"},
		{key + "ts TIMESTAMP NULL, v DATE AS (ts), KEY x (v), KEY y (ts)", zone, "index x"},
		{"id INT, ts TIMESTAMP NULL, v CHAR(20) AS (ts), KEY x (v(10))", zone, "index x"},
		{key + "ts TIMESTAMP NULL, v VARCHAR(768) AS (ts), KEY x (v)", zone, "index x"},
		{key + "ts TIMESTAMP NULL, KEY x ((" + days + "))", zone, "index x"},
		{key + "ts TIMESTAMP NULL, e ENUM('a') DEFAULT 'a', KEY x (e, (" + days + ")) INVISIBLE", zone, "index x"},
		{key + "ts TIMESTAMP NULL, d TIMESTAMP DEFAULT '2026-01-01 00:00:00' INVISIBLE", zone, "default of column d"},
		{key + "ts TIMESTAMP NULL, s TEXT, FULLTEXT x (s) WITH PARSER ngram", "SET innodb_ft_enable_stopword = OFF", "stopwords"},
		{key + "ts TIMESTAMP NULL, s TEXT, FULLTEXT x (s)", "SET innodb_ft_user_stopword_table = 'one/words'", "stopwords"},
		{key + day + ", s TEXT, FULLTEXT (s), g POINT NOT NULL SRID 4326 DEFAULT (ST_SRID(POINT(1, 2), 4326)), SPATIAL (g)", same, ""},
	} {
		name := fmt.Sprintf("c%d", i)
		if i%2 == 0 {
			name += " é-"
		}
		for schema, setting := range map[string]string{"one": c.setting, "two": same} {
			quoted := table.Name{Schema: schema, Name: name}.Quoted()
			create := "CREATE TABLE " + quoted + " (" + c.columns + ") CHARSET utf8mb4"
			tablegen.Exec(t, conn, setting, create, "INSERT INTO "+quoted+" (id, ts) SELECT id, CONVERT_TZ(ts, '+00:00', @@time_zone) FROM one.seed",
				Settings, "SET innodb_ft_enable_stopword = ON, innodb_ft_user_stopword_table = NULL")
		}
		if got := compareIndexes(t, conn, name); got != c.want {
			t.Errorf("%s: got %q, want %q", c.columns, got, c.want)
		}
	}
	// Neither copy of this table is written in UTC: one uses the session time zone +08:00, and the
	// other uses the server's default zone.
	tablegen.Exec(t, conn, "SET GLOBAL time_zone = '+02:00'", "CREATE TABLE one.h ("+key+"ts TIMESTAMP, KEY x ((HOUR(ts))))", "CREATE TABLE two.h LIKE one.h",
		zone, "INSERT INTO one.h VALUES (1, FROM_UNIXTIME(9))", "SET time_zone = DEFAULT", "INSERT INTO two.h VALUES (1, FROM_UNIXTIME(9))", Settings)
	if got := compareIndexes(t, conn, "h"); got != "index x" {
		t.Errorf("with another default time zone: got %q", got)
	}
	// An extra row can be repaired, so it must not count as an index difference, which would cause
	// a rebuild.
	tablegen.Exec(t, conn, "SET GLOBAL time_zone = '+00:00'", "INSERT INTO two.c13 (id) VALUES (3)")
	if got := compareIndexes(t, conn, "c13"); got != "other rows" {
		t.Errorf("with another row: got %q", got)
	}
}

// searchesAreLinear checks that an index lookup does not read all rows that have the same key, even
// if thousands of rows share the key.
func searchesAreLinear(t *testing.T, conn *sql.Conn) {
	const rows, indexes = 3000, 12
	for name, key := range map[string]string{"keyed": "PRIMARY KEY (i)", "keyless": "KEY (i)"} {
		tablegen.Exec(t, conn, "CREATE TABLE one."+name+` (i INT, e ENUM('a', 'b'), f FLOAT, s TEXT, l VARCHAR(768), j JSON, u INT UNIQUE, v INT AS (i % 2),
			g GEOMETRY NOT NULL SRID 4326, KEY (e, f DESC), KEY (s(3)), KEY (l), KEY (v), KEY ((LOWER(LEFT(s, 2))), e), SPATIAL (g),
			KEY ((CAST(j->>'$.n' AS CHAR(9)) COLLATE utf8mb4_bin)), KEY ((JSON_VALUE(j, '$.d' RETURNING DATE))),
			KEY ((CAST(j->'$.a' AS UNSIGNED ARRAY))), KEY (e, (CAST(j->'$.n' AS CHAR(9) ARRAY))), `+key+") CHARSET utf8mb4",
			"INSERT INTO one."+name+` (i, e, f, s, l, j, g) SELECT i, IF(i % 2, 'a', NULL), 1 / 3, CONCAT('same', i), 'é',
			JSON_OBJECT('a', JSON_ARRAY(0, i % 1100), 'n', 'é', 'd', '2026-01-02'), ST_SRID(POINT(i % 3, 1), 4326) FROM `+numbers(rows/1000))
		chunks := indexChunks(t, conn, Table{"one", name})
		if read := rowsRead(t, conn, func() { searchIndexes(t, conn, chunks) }); read > 10*rows*indexes || (len(chunks) > 1) != (name == "keyed") {
			t.Errorf("%s: %d chunks read %d rows", name, len(chunks), read)
		}
	}
}

// searchesUseTheSnapshot checks that writes after the snapshot do not change the results, even if
// the index was written in another time zone.
func searchesUseTheSnapshot(t *testing.T, conn, other *sql.Conn) {
	for name, key := range map[string]string{"busy": "PRIMARY KEY (i), KEY ((CAST(JSON_ARRAY(DAY(ts)) AS UNSIGNED ARRAY)))", "busy_keyless": "KEY (i)"} {
		tablegen.Exec(t, other, "SET time_zone = '+08:00'", "CREATE TABLE one."+name+` (i INT, n INT, ts TIMESTAMP, v DATE AS (ts), g POINT NOT NULL SRID 0,
			KEY (v), KEY ((DAY(ts))), SPATIAL (g), `+key+")",
			"INSERT INTO one."+name+" (i, n, ts, g) SELECT i, 0, FROM_UNIXTIME(1767297600 + i * 600), POINT(i % 50, 1) FROM "+numbers(1))
		chunks := indexChunks(t, conn, Table{"one", name})
		tablegen.Exec(t, conn, "START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
		before := searchIndexes(t, conn, chunks)
		for _, change := range []string{"UPDATE %s SET n = 1", "UPDATE %s SET ts = ts + INTERVAL 9 HOUR, g = POINT(7, 7) WHERE i < 500", "DELETE FROM %s"} {
			tablegen.Exec(t, other, fmt.Sprintf(change, "one."+name))
			if after := searchIndexes(t, conn, chunks); !slices.Equal(before.Sums, after.Sums) {
				t.Errorf("%s, %s: got %v, want %v", name, change, after.Named, before.Named)
			}
		}
		tablegen.Exec(t, conn, "COMMIT")
	}
}
