package sqladmin

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/innodb"
)

// The schemas "master" and "follower" have the same tables with the same rows, but inserted in a
// different order, so the page layouts differ. Starting with a cold buffer pool, the test reads the
// same rows from both schemas. The key ranges of the master's cached pages must then locate the
// follower's cached pages.
func TestCachedKeyRangesLocatePagesDespiteDifferentLayout(t *testing.T) {
	testenv.OnlyFull(t)
	rows, seed := 8000, testenv.Seed(t, 1)
	if testenv.Long() {
		rows *= 10
	}
	const text = "LEFT(SHA2(i, 256), 6 + i % 50)"
	tables := map[string]struct{ definition, key, options, condition string }{
		"integers":   {definition: "k INT PRIMARY KEY", key: "i - 4000"},
		"composite":  {definition: "w TINYINT DEFAULT 1, k BIGINT, PRIMARY KEY (w, k)", key: "i * 1000003", condition: "w = 1 AND k >= _utf8mb4 x'%s'"},
		"descending": {definition: "k INT, PRIMARY KEY (k DESC)", key: "i"},
		"dates":      {definition: "k DATETIME PRIMARY KEY", key: "'2020-01-01' + INTERVAL i HOUR", options: "ROW_FORMAT=COMPACT"},
		"uuids":      {definition: "k BINARY(16) PRIMARY KEY", key: "UNHEX(LEFT(SHA2(i, 256), 32))", condition: "k >= x'%s'"},
		"mixedcase":  {definition: "k VARCHAR(100) PRIMARY KEY", key: "IF(i % 2, UPPER(" + text + "), " + text + ")"},
		"threelevel": {definition: "k BINARY(255) PRIMARY KEY", key: "SHA2(i, 256)"},
		"secondary":  {definition: "k VARCHAR(100), c BINARY(250) DEFAULT '', PRIMARY KEY (n), KEY (k, c)", key: text},
		"nulls":      {definition: "k VARCHAR(100), c BINARY(250) DEFAULT '', PRIMARY KEY (n), KEY (k, c)", key: "IF(i % 10, " + text + ", NULL)"},
		"long":       {definition: "k VARCHAR(255) PRIMARY KEY", key: "RPAD(SHA2(i, 256), 100 + i % 100, 'x')"},
		"parted":     {definition: "k INT PRIMARY KEY", key: "i", options: "PARTITION BY HASH (k) PARTITIONS 2"},
	}
	var cfg sqltest.Config
	cfg.BufferPool = 512 << 20
	cfg.Options = map[string]string{"innodb_read_ahead_threshold": "64", "innodb_stats_auto_recalc": "OFF", "cte_max_recursion_depth": "1000000"}
	s := startServer(t, cfg)
	pool := s.BufferPool()
	sqltest.SetWritable(t, s, true)
	for schema, order := range map[string]string{"master": fmt.Sprintf("CRC32(i + %d)", seed), "follower": fmt.Sprintf("i %% 3, SHA2(i + %d, 256)", seed)} {
		sqltest.Exec(t, s, "CREATE DATABASE "+schema)
		for name, table := range tables {
			sqltest.Exec(t, s, fmt.Sprintf("CREATE TABLE %s.%s (n INT, v BINARY(255) DEFAULT '', u BINARY(150) DEFAULT '', %s) %s",
				schema, name, table.definition, table.options))
			sqltest.Exec(t, s, fmt.Sprintf(
				"INSERT IGNORE INTO %s.%s (n, k) WITH RECURSIVE r (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < %d) SELECT i, %s FROM r ORDER BY %s",
				schema, name, rows, table.key, order))
			sqltest.Exec(t, s, fmt.Sprintf("ANALYZE LOCAL TABLE %s.%s", schema, name))
		}
	}
	var reads []string
	random := rand.New(rand.NewPCG(seed, 0))
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		for range 3 {
			from := sqltest.Scan[string](t, s, fmt.Sprintf("SELECT HEX(CAST(k AS BINARY)) FROM master.%s WHERE k IS NOT NULL ORDER BY k LIMIT 1 OFFSET %d",
				name, random.IntN(rows*8/10)))
			condition := fmt.Sprintf(cmp.Or(tables[name].condition, "k >= _utf8mb4 x'%s'"), from)
			reads = append(reads, fmt.Sprintf("SELECT COUNT(*) FROM (SELECT k FROM %%s.%s WHERE %s ORDER BY k LIMIT %d) x", name, condition, rows/20))
		}
	}
	if err := s.Shutdown(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	for _, read := range reads {
		sqltest.Exec(t, s, fmt.Sprintf(read, "master"))
		sqltest.Exec(t, s, fmt.Sprintf(read, "follower"))
	}

	ctx := sqltest.Context(t)
	cached, err := pool.Save(ctx)
	if err != nil {
		t.Fatal(err)
	}
	set, err := pool.Describe(ctx, cached)
	if err != nil {
		t.Fatal(err)
	}
	spaces, err := pool.tablespaces(ctx)
	if err != nil {
		t.Fatal(err)
	}
	count := func(b innodb.Bitmap) int { return len(slices.Collect(b.All())) }
	for id, space := range spaces {
		table, ok := strings.CutPrefix(space.name, "follower/")
		if !ok {
			continue
		}
		source := "master/" + table
		located, err := set.locate(ctx, map[uint64]tablespace{id: {source, space.path}})
		if err != nil {
			t.Fatal(err)
		}
		needed, loaded := count(cached[space.name]), count(located[source])
		byKey, byNumber := count(cached[space.name].Intersect(located[source])), count(cached[space.name].Intersect(cached[source]))
		t.Logf("%s: %d pages needed, %d loaded; %d found by key, %d by number", table, needed, loaded, byKey, byNumber)
		if needed < 15 || 10*byKey < 9*needed || 2*loaded > 3*needed {
			t.Errorf("%s: want nine tenths of the needed pages, and at most half as many again", table)
		}
	}
	clone, err := set.locate(ctx, spaces)
	if err != nil {
		t.Fatal(err)
	}
	for name, pages := range cached {
		if got := count(pages.Intersect(clone[name])); got != count(pages) {
			t.Errorf("%s: a clone would load %d of %d pages", name, got, count(pages))
		}
	}
}
