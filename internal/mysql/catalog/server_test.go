package catalog_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// notInSchemas are the things that CREATE makes, but that are no objects of a schema.
var notInSchemas = []string{"db", "index", "masking_policy", "resource_group", "role", "server", "spatial_reference_system", "udf", "user"}

func TestCatalogAgreesWithServer(t *testing.T) {
	testenv.OnlyFull(t)
	s := mysqltest.Start(t, mysqltest.Options{Args: []string{"--skip-log-bin"}})
	conn, err := s.DB.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	t.Run("each kind of object is known", func(t *testing.T) { kindsAreKnown(t, conn) })
	t.Run("libraries are copied exactly", func(t *testing.T) { librariesAreCopied(t, conn) })
}

// The server counts each kind of CREATE statement.
func kindsAreKnown(t *testing.T, s table.Session) {
	counters, err := table.Strings(t.Context(), s, `SHOW GLOBAL STATUS LIKE 'Com\_create\_%'`)
	if err != nil || len(counters) == 0 {
		t.Fatal(counters, err)
	}
	for _, row := range counters {
		kind := strings.TrimPrefix(row[0], "Com_create_")
		if !slices.Contains(catalog.Contents, catalog.Kind(kind)) && !slices.Contains(notInSchemas, kind) {
			t.Errorf("the server can create a %s; add it to catalog.Contents if it belongs to a schema", kind)
		}
	}
}

func librariesAreCopied(t *testing.T, s table.Session) {
	ctx := t.Context()
	if has, err := catalog.HasLibraries(ctx, s); err != nil {
		t.Fatal(err)
	} else if !has {
		return
	}
	exec := func(statements ...string) {
		t.Helper()
		if err := table.Exec(ctx, s, statements...); err != nil {
			t.Fatal(err)
		}
	}
	const script = " LANGUAGE JAVASCRIPT "
	exec("CREATE DATABASE `é`", "CREATE DATABASE copy", "CREATE DATABASE other", "CREATE LIBRARY other.l"+script+"AS 'x'", "USE `é`",
		"CREATE LIBRARY `as`"+script+`COMMENT 'a\\b''\n AS $$' AS '$$ $JAVASCRIPT$ \\ '' 👍\n'`, "CREATE LIBRARY dollar"+script+"AS 'x$'",
		"CREATE LIBRARY compiled LANGUAGE WASM AS 0x0061736d01000000",
		"SET sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES'", "SET NAMES latin1",
		"CREATE LIBRARY \"l\xe9\""+script+"COMMENT '\xe9\\' AS '\xe9\\'",
		"CREATE PROCEDURE p() COMMENT 'c'"+script+"USING (\"l\xe9\", other.l AS o, dollar) AS $$ x $$", "SET NAMES utf8mb4")
	entries, err := catalog.List(ctx, s, catalog.Scope{Schema: "é"}, catalog.Contents...)
	if err != nil || len(entries) != 5 {
		t.Fatal(entries, err)
	}
	for _, e := range entries {
		o, err := catalog.Read(ctx, s, e.ID)
		if err != nil {
			t.Fatal(err)
		}
		o.Schema = "copy"
		exec(o.Statements()...)
		original, err := table.ShowCreate(ctx, s, string(e.Kind)+" "+e.Qualified().Quoted())
		if err != nil {
			t.Fatal(err)
		}
		copied, err := table.ShowCreate(ctx, s, string(e.Kind)+" "+o.Qualified().Quoted())
		for column, want := range original {
			if want = strings.ReplaceAll(want, `"é".`, `"copy".`); err != nil || copied[column] != want {
				t.Errorf("%v: the copy has %q, want %q: %v", e.ID, copied[column], want, err)
			}
		}
	}
}
