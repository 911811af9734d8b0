package sqladmin

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

func TestListOfCachedPagesIsParsedAndWritten(t *testing.T) {
	names := map[uint64]tablespace{7: {name: "a/b"}, 8: {name: "a/huge"}}
	pages, err := readPageList(strings.NewReader("7,9\n4294967294,1\n7,0\n8,4000000000\n"), names)
	if want := (PageSet{"a/b": {1, 2}}); err != nil || !reflect.DeepEqual(pages, want) {
		t.Fatalf("got %v, %v; want %v", pages, err, want)
	}
	var list strings.Builder
	if err := writePageList(&list, pages, map[uint64]tablespace{12: {name: "a/b"}, 13: {name: "a/c"}}); err != nil || list.String() != "12,0\n12,9\n" {
		t.Errorf("got %q, %v", &list, err)
	}
	if _, err := readPageList(strings.NewReader("7,9\n7"), names); err == nil {
		t.Error("a truncated list was accepted")
	}
}

// A page list from another server can name any page, including free pages and pages beyond the end
// of the file. Loading such a list must be harmless.
func TestBufferPoolLoadsPagesByTablespaceName(t *testing.T) {
	testenv.OnlyFull(t)
	var cfg sqltest.Config
	cfg.BufferPool = 128 << 20 // room for all pages of the files
	s := startServer(t, cfg)
	ctx, pool := sqltest.Context(t), s.BufferPool()
	sqltest.SetWritable(t, s, true)
	sqltest.Exec(t, s, "CREATE DATABASE shop")
	tables := map[string]string{"plain": "", "zipped": "ROW_FORMAT=COMPRESSED", "parted": "PARTITION BY HASH (id) PARTITIONS 2"}
	for name, options := range tables {
		sqltest.Exec(t, s, fmt.Sprintf("CREATE TABLE shop.%s (id INT PRIMARY KEY, v VARBINARY(1000)) %s", name, options))
		sqltest.Exec(t, s,
			fmt.Sprintf("INSERT INTO shop.%s WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) "+
				"SELECT i, RANDOM_BYTES(1000) FROM n",
				name))
	}
	pages, err := pool.Save(ctx)
	if err != nil || len(pages) != 4 {
		t.Fatalf("saved %v, %v; want four tablespaces", pages, err)
	}
	for name := range pages {
		pages[name] = bytes.Repeat([]byte{0xff}, 200) // InnoDB ignores listed pages that do not fit in its buffer pool
	}
	pages["shop/dropped"] = []byte{0xff}
	restartWith := func(list PageSet) {
		t.Helper()
		if err := errors.Join(pool.Load(ctx, WorkingSet{Pages: list}), s.Shutdown(ctx)); err != nil {
			t.Fatal(err)
		}
		sqltest.Start(t, s)
	}
	cached := func() int {
		return sqltest.Scan[int](t, s,
			"SELECT COUNT(*) FROM information_schema.innodb_buffer_page b "+
				"JOIN information_schema.innodb_tablespaces_brief t USING (space) WHERE t.name = 'shop/plain'")
	}
	awaitWarm := func() {
		t.Helper()
		testenv.EventuallyNil(t, "the pages are loaded", func() error {
			if available, err := pool.Available(ctx); !available || cached() < 60 {
				return fmt.Errorf("%d pages are cached; available: %v, %v", cached(), available, err)
			}
			return nil
		})
	}
	restartWith(nil)
	if n := cached(); n >= 60 {
		t.Fatalf("%d pages are cached without a list", n)
	}
	if err := pool.Load(ctx, WorkingSet{Pages: pages}); err != nil {
		t.Fatal(err)
	}
	awaitWarm()
	restartWith(pages)
	awaitWarm()

	sqltest.SetWritable(t, s, true)
	for name := range tables { // grow the tables, so that they use the free pages that were loaded into the buffer pool
		sqltest.Exec(t, s, fmt.Sprintf("INSERT INTO shop.%s SELECT id + 1000, v FROM shop.%[1]s", name))
		if row, err := table.FirstRecord(ctx, s.db, "CHECK TABLE shop."+name); err != nil || row["msg_text"] != "OK" {
			t.Errorf("CHECK TABLE %s: %v, %v", name, row, err)
		}
	}
	sqltest.Exec(t, s, "SET GLOBAL innodb_buffer_pool_filename = 'other'")
	if available, err := pool.Available(ctx); available || err != nil {
		t.Errorf("with another file name: available %v, %v", available, err)
	}
}
