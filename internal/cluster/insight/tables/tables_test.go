package tables

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// server is a stock MySQL server with one session for the test's statements.
type server struct {
	*mysqltest.Server
	client *sqladmin.Client
	conn   *sql.Conn
}

func startServer(t *testing.T) server {
	s := mysqltest.Start(t, mysqltest.Options{Args: []string{"--skip-log-bin", "--show-gipk-in-create-table-and-information-schema=OFF"}})
	db, err := s.Open("interpolateParams=true")
	if err != nil {
		t.Fatal(err)
	}
	conn, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close(); db.Close() })
	return server{s, sqladmin.SessionsOf(db).Client, conn}
}

func (s server) exec(t *testing.T, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		if _, err := s.conn.ExecContext(t.Context(), statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
}

func (s server) use(t *testing.T, schema string) {
	s.exec(t, "CREATE DATABASE "+sqltext.Name(schema), "USE "+sqltext.Name(schema))
}

func (s server) values(t *testing.T, query string, args ...any) []string {
	t.Helper()
	list, err := table.Values[string](t.Context(), s.conn, query, args...)
	if err != nil {
		t.Fatal(err)
	}
	return slices.Sorted(slices.Values(list))
}

// report returns a complete report.
func (s server) report(t *testing.T, schema string) api.TableReport {
	t.Helper()
	r, err := inspect(t.Context(), s.client, api.TableQuery{Schema: schema, Limit: 100_000})
	if err != nil || len(r.Incomplete) > 0 {
		t.Fatal(err, r.Incomplete)
	}
	return r
}

func names(list []api.TableSize) (all []string) {
	for _, s := range list {
		all = append(all, s.Table)
	}
	return all
}

func TestTableReportMatchesRealServer(t *testing.T) {
	testenv.OnlyFull(t)
	s := startServer(t)
	for _, part := range []struct {
		name string
		run  func(*testing.T, server)
	}{
		{"notice", noticeFollowsCounter},
		{"sizes", sizesAreCurrent}, {"counters", countersAreCurrent}, {"special indexes", specialIndexes},
		{"generated schemas", generatedSchemas}, {"locked table", lockedTable}, {"after a restart", afterRestart},
	} {
		t.Run(part.name, func(t *testing.T) { part.run(t, s) })
	}
}

func noticeFollowsCounter(t *testing.T, s server) {
	s.use(t, "notice")
	defer s.exec(t, "DROP DATABASE notice")
	var c Counters
	for _, x := range [][2]string{
		{"CREATE TABLE plain (id INT PRIMARY KEY)", ""},
		{"CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY)", ""},
		{"INSERT INTO t VALUES (1700000000)", ""},
		{"INSERT INTO t VALUES (1720000000)", `"notice.t.id" (int, 80% used)`},
		{"INSERT INTO t VALUES (2147483647)", "100% used"},
		{"ALTER TABLE t MODIFY id BIGINT AUTO_INCREMENT", ""},
	} {
		s.exec(t, x[0])
		err := c.read(t.Context(), s.client, func() bool { return true })
		if got := c.Notices(); err != nil || (got == nil) != (x[1] == "") || !strings.Contains(fmt.Sprint(got), x[1]) {
			t.Errorf("%s: %v, %v", x[0], got, err)
		}
	}
}

func sizesAreCurrent(t *testing.T, s server) {
	const schema, odd = "d'%s\\é", "a.b`'\"%s\\\n表#p#x"
	s.use(t, schema)
	s.exec(t, "CREATE TABLE "+sqltext.Name(odd)+" (a INT, c TEXT)", "CREATE TABLE t (a INT PRIMARY KEY)", "CREATE TABLE T (a INT)", "CREATE VIEW v AS SELECT 1",
		"CREATE TABLE parts (a INT PRIMARY KEY, c TEXT, KEY (c(200))) PARTITION BY HASH (a) PARTITIONS 3",
		"SET sql_generate_invisible_primary_key = ON", "CREATE TABLE generated_key (a INT)", "SET sql_generate_invisible_primary_key = OFF")
	// Fill the cache of information_schema.
	s.values(t, "SELECT data_length + index_length + table_rows FROM information_schema.tables WHERE table_schema = DATABASE() AND table_name <> 'v'")
	s.exec(t, "INSERT INTO parts WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 600) SELECT i, REPEAT('x', 1000) FROM n",
		// Change the statistics directly. ANALYZE TABLE would also refresh the cache of
		// information_schema, which this test needs to be stale.
		"UPDATE mysql.innodb_table_stats SET n_rows = 7, clustered_index_size = 1000 WHERE table_name = 't' AND database_name = DATABASE()", "FLUSH TABLES t")
	if got := s.report(t, schema).Largest[0]; got.Table != "t" || *got.Rows != 7 || *got.DataBytes != 1000<<14 {
		t.Errorf("the largest table is %s with %d rows and %d bytes", got.Table, *got.Rows, *got.DataBytes)
	}
	s.exec(t, "ANALYZE TABLE parts, t")
	r := s.report(t, schema)
	want := s.values(t, "SELECT CONCAT_WS(' ', 'parts', SUM(n_rows), SUM(clustered_index_size) << 14, SUM(sum_of_other_index_sizes) << 14) "+
		"FROM mysql.innodb_table_stats WHERE table_name LIKE 'parts#%'")
	if top := r.Largest[0]; fmt.Sprintln(top.Table, *top.Rows, *top.DataBytes, *top.IndexBytes) != want[0]+"\n" || r.Tables != 5 {
		t.Errorf("%d tables, the largest is %s with %d rows; want %s", r.Tables, top.Table, *top.Rows, want)
	}
	if got := names(r.Keyless); !slices.Equal(got, []string{"T", odd}) {
		t.Errorf("without a key: %q", got)
	}
	if r, err := inspect(t.Context(), s.client, api.TableQuery{Limit: 1}); err != nil || len(r.Largest) != 1 || len(r.Keyless) != 1 || r.KeylessTotal != 2 {
		t.Errorf("with a limit: %+v, %v", r, err)
	}
	for _, unknown := range []string{"nothing", "mysql", "\U0001F600", "\xff"} {
		if _, err := inspect(t.Context(), s.client, api.TableQuery{Schema: unknown}); err == nil || !strings.Contains(err.Error(), "no client database") {
			t.Errorf("database %q: %v", unknown, err)
		}
	}
}

// countersAreCurrent checks that the report shows up-to-date AUTO_INCREMENT counters for each
// integer type. To find a type's maximum, it inserts a huge value, which the server clips.
func countersAreCurrent(t *testing.T, s server) {
	s.use(t, "counters")
	want := map[string]string{}
	for i, dataType := range []string{"tinyint", "smallint", "mediumint", "int", "bigint"} {
		for j, dataType := range []string{dataType, dataType + " unsigned"} {
			s.exec(t, "CREATE TEMPORARY TABLE clip (a "+dataType+")", "INSERT IGNORE INTO clip VALUES (1e30)")
			limit, _ := new(big.Int).SetString(s.values(t, "SELECT a FROM clip")[0], 10)
			s.exec(t, "DROP TABLE clip")
			third, one := new(big.Int).Div(limit, big.NewInt(3)), big.NewInt(1)
			for k, last := range []*big.Int{third, new(big.Int).Sub(limit, third), new(big.Int).Sub(limit, one), limit} {
				name, next := fmt.Sprintf("t%d%d%d", i, j, k), new(big.Int).Add(last, one)
				partitions := strings.Repeat(" PARTITION BY KEY () PARTITIONS 2", (i+k)%2)
				s.exec(t, "CREATE TABLE "+name+" (x INT, id "+dataType+" AUTO_INCREMENT PRIMARY KEY)"+partitions, "INSERT INTO "+name+" VALUES ()")
				s.values(t, "SELECT auto_increment FROM information_schema.tables WHERE table_name = ?", name) // fill the cache
				s.exec(t, "BEGIN", fmt.Sprintf("INSERT INTO %s (id) VALUES (%v)", name, last), []string{"ROLLBACK", "COMMIT"}[j])
				if k == 3 {
					next = limit
				}
				if k > 0 {
					want[name] = fmt.Sprint("id ", dataType, " ", next, " ", limit)
				}
			}
		}
	}
	s.exec(t, "CREATE TABLE unused (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY)",
		"CREATE TABLE unused_parts (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY) PARTITION BY KEY () PARTITIONS 2",
		"CREATE TABLE preset (id TINYINT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 100")
	want["preset"] = "id tinyint 100 127"
	got, list := map[string]string{}, s.report(t, "counters").AutoIncrement
	for i, c := range list {
		got[c.Table] = strings.Join([]string{c.Column, c.Type, c.Next, c.Max}, " ")
		if i > 0 && c.Used > list[i-1].Used {
			t.Errorf("%s is out of order", c.Table)
		}
	}
	for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(got)), maps.Keys(want)) {
		if got[name] != want[name] {
			t.Errorf("%s: %q, want %q", name, got[name], want[name])
		}
	}
}

// dropAll drops the given redundant indexes. If a constraint needs one of them, the server refuses
// the statement and the test fails.
func (s server) dropAll(t *testing.T, list []api.RedundantIndex) {
	for _, x := range list {
		s.exec(t, "ALTER TABLE "+sqltext.Name(x.Table)+" DROP INDEX "+sqltext.Name(x.Index.Name))
	}
}

func specialIndexes(t *testing.T, s server) {
	s.use(t, "special")
	s.exec(t, "SET restrict_fk_on_non_standard_key = OFF", "CREATE TABLE parent (id INT PRIMARY KEY)")
	cases := [][2]string{ // each case lists a table's indexes and the expected result, in which "x<z" means that z makes x redundant
		{"KEY x (a), KEY y (a, b), KEY z (a, b, c)", "x<z y<z"},
		{"KEY x (a), UNIQUE y (a), UNIQUE z (a, b)", "x<y"},
		{"PRIMARY KEY (a, b), UNIQUE A (a, b), UNIQUE y (a), KEY z (b)", "A<PRIMARY"},
		{"KEY x (s(5)), KEY y (s(9)), KEY z (s, a)", "x<z y<z"},
		{"KEY x (s), KEY y (s(9), a), UNIQUE z (s(5))", ""},
		{"KEY x (a DESC), KEY y (a, b), KEY z (a, b DESC)", ""},
		{"KEY x (a) INVISIBLE, KEY y (a), KEY z (a, b) INVISIBLE", "x<y"},
		{"KEY x ((a + 1)), KEY y ((a + 1), b), KEY z ((a + 2))", "x<y"},
		{"KEY x ((CONCAT(s, '\U0001F600'))), KEY y ((CONCAT(s, '\U0001F601')))", ""},
		{"KEY x (a), KEY y (a, (CAST(j AS UNSIGNED ARRAY)))", ""},
		{"KEY x (s), FULLTEXT y (s), FULLTEXT z (s) WITH PARSER ngram", ""},
		{"FTS_DOC_ID BIGINT UNSIGNED PRIMARY KEY, UNIQUE FTS_DOC_ID_INDEX (FTS_DOC_ID), FULLTEXT y (s)", ""},
		{"g POINT NOT NULL SRID 0, SPATIAL x (g), SPATIAL y (g)", "y<x"},
		{"KEY x (a), KEY y (a, s(5)), FOREIGN KEY (a) REFERENCES parent (id)", "x<y"},
		{"KEY x (a), KEY y (a, (b + 1)), FOREIGN KEY (a) REFERENCES parent (id)", "x<y"},
		{"PRIMARY KEY (c), KEY x (a), KEY y (a, b), KEY z (b, c), FOREIGN KEY (b, c) REFERENCES %s (a, c)", ""},
	}
	for i, c := range cases {
		name := fmt.Sprint("t", i)
		s.exec(t, "CREATE TABLE "+name+" (a INT, b INT, c INT, s VARCHAR(20) CHARSET utf8mb4, j JSON, "+strings.ReplaceAll(c[0], "%s", name)+")")
	}
	got, list := map[string][]string{}, s.report(t, "special").Redundant
	for _, x := range list {
		got[x.Table] = append(got[x.Table], x.Index.Name+"<"+x.CoveredBy.Name)
	}
	for i, c := range cases {
		if found := strings.Join(got[fmt.Sprint("t", i)], " "); found != c[1] {
			t.Errorf("%s: %q, want %q", c[0], found, c[1])
		}
	}
	s.dropAll(t, list)
}

// abilities lists what an index of a random test table provides: a lookup for each leftmost prefix
// of its key parts, and its unique constraint, if any. For example, UNIQUE (a, b) gives "a", "a,b"
// and "unique a,b". An index is redundant if and only if the other visible indexes provide all of
// its abilities.
func abilities(unique bool, parts []string) (list []string) {
	for i, part := range parts {
		list = append(list, strings.Join(parts[:i+1], ","))
		for _, shorter := range map[string][]string{"s": {"s(8)", "s(4)"}, "s(8)": {"s(4)"}}[part] {
			list = append(list, strings.Join(append(slices.Clone(parts[:i]), shorter), ","))
		}
	}
	if unique {
		list = append(list, "unique "+strings.Join(parts, ","))
	}
	return list
}

type modelIndex struct {
	abilities []string
	visible   bool
}

func provided(indexes map[string]modelIndex, without string) (list []string) {
	for name, x := range indexes {
		if x.visible && name != without {
			list = append(list, x.abilities...)
		}
	}
	return list
}

// generateTable returns a random table definition, and a model of its indexes. If plain is true,
// the table uses only the index features that sys.schema_redundant_indexes supports.
func generateTable(rng *rand.Rand, plain bool) (string, map[string]modelIndex) {
	choices := [][]string{{"a", "a", "a DESC"}, {"s", "s(4)", "s(8)"}, {"b", "b", "(b + 1)"}}
	definition, model := "(a INT NOT NULL, b INT, s VARCHAR(20) NOT NULL", map[string]modelIndex{}
	for i := range rng.IntN(7) {
		var parts []string
		for _, column := range rng.Perm(2 + rng.IntN(2))[:1+rng.IntN(2)] {
			parts = append(parts, choices[column][rng.IntN(3)])
			if plain {
				parts[len(parts)-1] = choices[column][0]
			}
		}
		name := fmt.Sprint("k", i)
		kind := "KEY"
		unique := !plain && rng.IntN(3) == 0
		visible := plain || rng.IntN(6) > 0
		switch {
		case unique && i == 0 && !strings.Contains(strings.Join(parts, ""), "b"):
			name = "PRIMARY"
			kind = "PRIMARY KEY"
			visible = true
		case unique:
			kind, visible = "UNIQUE", true // MySQL does not allow an implicit primary key to be invisible
		}
		definition += fmt.Sprintf(", %s k%d (%s)%s", kind, i, strings.Join(parts, ", "), map[bool]string{false: " INVISIBLE"}[visible])
		model[name] = modelIndex{abilities(unique, parts), visible}
	}
	return definition + ")", model
}

func generatedSchemas(t *testing.T, s server) {
	rng := rand.New(rand.NewPCG(testenv.Seed(t, 46), 0))
	s.use(t, "generated")
	models, definitions := map[string]map[string]modelIndex{}, map[string]string{}
	for i := range batchSize + 20 {
		name := fmt.Sprint([]string{"plain", "t", "t", "t"}[i%4], i)
		definitions[name], models[name] = generateTable(rng, i%4 == 0)
		s.exec(t, "CREATE TABLE "+name+definitions[name])
	}
	r := s.report(t, "generated")
	hidden := s.values(t, `SELECT SUBSTRING_INDEX(t.name, '/', -1) FROM information_schema.innodb_tables t
		JOIN information_schema.innodb_indexes i USING (table_id) WHERE t.name LIKE 'generated/%' AND i.name = 'GEN_CLUST_INDEX'`)
	if got := slices.Sorted(slices.Values(names(r.Keyless))); !slices.Equal(got, hidden) {
		t.Errorf("without a key: %v\nwith a hidden clustered index: %v", got, hidden)
	}
	var plain []string
	for _, x := range r.Redundant {
		if strings.HasPrefix(x.Table, "plain") {
			plain = append(plain, x.Table+"."+x.Index.Name)
		}
	}
	want := s.values(t, "SELECT DISTINCT CONCAT(table_name, '.', redundant_index_name) FROM sys.schema_redundant_indexes WHERE table_name LIKE 'plain%'")
	slices.Sort(plain)
	if !slices.Equal(plain, want) || len(want) == 0 {
		t.Errorf("redundant: %v\nsys schema: %v", plain, want)
	}
	missing := func(from, list []string) bool {
		return slices.ContainsFunc(list, func(ability string) bool { return !slices.Contains(from, ability) })
	}
	dropped := map[[2]string]modelIndex{}
	for _, x := range r.Redundant {
		dropped[[2]string{x.Table, x.Index.Name}] = models[x.Table][x.Index.Name]
		delete(models[x.Table], x.Index.Name)
	}
	for _, x := range r.Redundant {
		if other := models[x.Table][x.CoveredBy.Name]; !other.visible || missing(other.abilities, dropped[[2]string{x.Table, x.Index.Name}].abilities) {
			t.Errorf("%s does not cover %s in %s", x.CoveredBy.Name, x.Index.Name, definitions[x.Table])
		}
	}
	for name, model := range models {
		for index, x := range model {
			if index != "PRIMARY" && !missing(provided(model, index), x.abilities) {
				t.Errorf("%s is not reported in %s", index, definitions[name])
			}
		}
	}
	t.Logf("%d tables, %d without a key, %d redundant indexes", r.Tables, len(r.Keyless), len(r.Redundant))
}

// lockedTable checks the report while two tables have exclusive metadata locks. The locks are held
// by a RENAME TABLE that is waiting for a third table.
func lockedTable(t *testing.T, s server) {
	s.use(t, "locked")
	s.exec(t, "CREATE TABLE a (id INT AUTO_INCREMENT PRIMARY KEY)", "CREATE TABLE b (x INT) PARTITION BY HASH (x) PARTITIONS 2",
		"CREATE TABLE free (id TINYINT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 99", "CREATE TABLE z (x INT PRIMARY KEY)", "LOCK TABLES z WRITE")
	done := make(chan error)
	go func() {
		_, err := s.DB.Exec("RENAME TABLE locked.a TO locked.a2, locked.b TO locked.b2, locked.z TO locked.z2")
		done <- err
	}()
	testenv.Eventually(t, "RENAME TABLE to wait", func() bool {
		return len(s.values(t, "SELECT id FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock'")) > 0
	})
	r, err := inspect(t.Context(), s.client, api.TableQuery{Schema: "locked", Limit: 10})
	if err != nil || len(r.Incomplete) != 1 || !strings.HasSuffix(r.Incomplete[0], ": locked.a, locked.b") ||
		!slices.Equal(names(r.Largest), []string{"free", "z"}) || !slices.Equal(names(r.Keyless), []string{"b"}) || len(r.AutoIncrement) != 1 {
		t.Errorf("%+v, %v", r, err)
	}
	// If the time limit expires during the wait for the locks, the report must say that tables are
	// missing.
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	r, err = inspect(ctx, s.client, api.TableQuery{Schema: "locked", Limit: 10})
	if err == nil && !strings.Contains(fmt.Sprint(r.Incomplete), "only 0 of 4 tables") {
		t.Errorf("%+v", r)
	}
	s.exec(t, "UNLOCK TABLES")
	if <-done != nil {
		t.Error("RENAME TABLE has failed")
	}
}

// afterRestart inspects tables that the server has not opened yet.
func afterRestart(t *testing.T, s server) {
	s.use(t, "cold")
	s.exec(t, "CREATE TABLE volatile (id TINYINT AUTO_INCREMENT PRIMARY KEY) STATS_PERSISTENT = 0", "INSERT INTO volatile VALUES (99)",
		"CREATE TABLE used (id TINYINT AUTO_INCREMENT PRIMARY KEY)", "INSERT INTO used VALUES (99)", "ANALYZE TABLE used",
		"CREATE TABLE exhausted (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY)", "INSERT INTO exhausted VALUES (~0)", "ANALYZE TABLE exhausted",
		"CREATE TABLE unused (id INT AUTO_INCREMENT PRIMARY KEY)", "CREATE TABLE parts (id INT AUTO_INCREMENT PRIMARY KEY) PARTITION BY KEY () PARTITIONS 2")
	before := s.report(t, "cold")
	s.exec(t, "SHUTDOWN")
	testenv.Eventually(t, "the shutdown", func() bool { return strings.Contains(s.Log(), "Shutdown complete") })
	if err := s.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	after := s.report(t, "cold")
	same := func(a, b api.AutoIncrement) bool {
		return a == b || (a.Table == b.Table && a.Next == "100" && b.Next == "99")
	} // for a table that it has not opened yet, MySQL can report the last used value instead of the next
	if !slices.EqualFunc(before.AutoIncrement, after.AutoIncrement, same) || len(after.AutoIncrement) != 3 || after.Bytes != before.Bytes {
		t.Errorf("before: %v, %d bytes\nafter:  %v, %d bytes", before.AutoIncrement, before.Bytes, after.AutoIncrement, after.Bytes)
	}
}

func TestReportCoversTenThousandTables(t *testing.T) {
	testenv.OnlyLong(t)
	s := startServer(t)
	for i := range 10_000 {
		if i < 100 || i%3300 == 100 { // many small databases and three large ones
			s.use(t, fmt.Sprint("d", i))
		}
		s.exec(t, fmt.Sprintf("CREATE TABLE t%d (id INT AUTO_INCREMENT PRIMARY KEY, a INT, b INT, c TEXT, KEY (a), KEY (a, b))", i))
	}
	began := time.Now()
	if r := s.report(t, ""); r.Tables != 10_000 || r.RedundantTotal != 10_000 {
		t.Errorf("%d tables, %d redundant indexes", r.Tables, r.RedundantTotal)
	}
	t.Logf("the report took %v", time.Since(began))
}
