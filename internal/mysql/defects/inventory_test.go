package defects

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func affected(findings []Finding) map[string][]string {
	all := map[string][]string{}
	for _, f := range findings {
		all[f.Name] = f.Affected
	}
	return all
}

func TestForeignKeyDefectsAreFoundUnlessAvoided(t *testing.T) {
	var in Inventory
	for _, k := range [][4]string{
		{"post", "remark", "CASCADE", "RESTRICT"}, {"remark", "remark", "CASCADE", "RESTRICT"}, {"remark", "vote", "CASCADE", "RESTRICT"},
		{"a", "b", "CASCADE", "RESTRICT"}, {"b", "a", "", ""}, {"staff", "staff", "SET NULL", "NO ACTION"},
		{"country", "post", "RESTRICT", "NO ACTION"}, {"tag", "label", "RESTRICT", "CASCADE"},
	} {
		in.ForeignKeys = append(in.ForeignKeys, schema.ForeignKey{
			Parent: table.Name{Schema: "s", Name: k[0]}, Child: table.Name{Schema: "s", Name: k[1]}, OnDelete: schema.Rule(k[2]), OnUpdate: schema.Rule(k[3]),
		})
	}
	off := map[string]string{NativeForeignKeys: "OFF"}
	got := affected(in.Find(Target{Release: "9.7.4-2", Variables: off}))
	for name, want := range map[string]string{
		RecursiveCascades:       "[s.a s.b s.remark]",
		"cascade_orphans":       "[s.a s.b s.post s.remark s.staff]",
		"cascade_timeout":       "[s.a s.b s.post s.remark s.staff s.tag]",
		"cascade_update_ignore": "[s.b s.tag]",
	} {
		if fmt.Sprint(got[name]) != want {
			t.Errorf("%s affects %v, want %s", name, got[name], want)
		}
	}
	for _, safe := range []Target{{"9.7.4", nil}, {"9.7.4", map[string]string{NativeForeignKeys: "ON"}}, {"8.4.2", off}} {
		if found := in.Find(safe); len(found) > 0 {
			t.Errorf("%v: %v", safe, affected(found))
		}
	}
}

// The search reads the definitions of MySQL 8.4, and the default engine is its oracle: the search
// reports exactly those functions that the engine then fails to create or to run.
func TestSearchPredictsWhichProgramsFail(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	engine := mysqltest.Engine(t)
	if !engine.Version.AtLeast(9, 6) {
		t.Skip("the default engine has no incompatibilities with 8.4")
	}
	earlier := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, "8.4")}})
	later := mysqltest.Start(t, mysqltest.Options{})
	schema := []string{"CREATE DATABASE s", "CREATE TABLE s.t (id INT, name TEXT, md5 INT, `library` INT, sets INT)", "INSERT INTO s.t (id) VALUES (1)"}
	earlier.Exec(t, schema...)
	later.Exec(t, append(schema, "INSTALL COMPONENT 'file://component_classic_hashing'")...)
	fails := map[string]bool{}
	expressions := []string{
		"MD5(1)", "MD5('a')", "SHA1(_utf8mb4'a')", "SHA(RAND())", "MD5(CONCAT(id, n))", "MD5(id)", "MD5(t.name)", "md5(`name`)", "MD5(n)", "MD5(word)",
		"MD5(CAST(id AS CHAR))", "MD5(CAST(CAST(name AS CHAR) AS SIGNED))", "MD5(CONVERT(id, CHAR))", "MD5(CONVERT(id USING utf8mb4))",
		"MD5(HEX(id) + 1)", "MD5(id + '1')", "MD5(SHA1(id))", "MD5(SHA1(name))", "MD5(UUID())", "SHA2(id, 256)", "md5", "'MD5(1)'",
		"library", "`library`", "t.library", "sets", "(SELECT 1 external)",
	}
	for i, e := range expressions {
		create := fmt.Sprintf("CREATE FUNCTION s.f%d(n INT, word TEXT) RETURNS TEXT DETERMINISTIC RETURN (SELECT %s FROM s.t)", i, e)
		earlier.Exec(t, create)
		_, err := later.DB.ExecContext(t.Context(), create)
		if err == nil {
			_, err = table.Strings(t.Context(), later.DB, fmt.Sprintf("SELECT s.f%d(1, 'a')", i))
		}
		fails[e] = err != nil
	}
	bodies := []string{
		"CREATE TEMPORARY TABLE s.a (v TEXT, h CHAR(32) AS (MD5(v)))",
		"BEGIN CREATE TABLE s.b (v VARCHAR(9)); CREATE INDEX i ON s.b ((UNHEX(SHA1(v)))); END",
		"CREATE TABLE s.c (v TEXT) SELECT MD5('a') AS v",
		"BEGIN CREATE TABLE s.d (v TEXT); INSERT s.d VALUES (MD5('a')); END",
		"BEGIN PREPARE q FROM 'SELECT library FROM s.t'; EXECUTE q; END",
		"BEGIN SET @q = CONCAT('SELECT library FROM ', 's.t'); PREPARE q FROM @q; EXECUTE q; END",
		"BEGIN SET @a = 'the library'; PREPARE q FROM 'SELECT library.id FROM s.t `library`'; EXECUTE q; END",
		"BEGIN PREPARE q FROM 'DO MD5(1)'; EXECUTE q; END",
		"BEGIN PREPARE q FROM 'DO MD5(''a'')'; EXECUTE q; END",
	}
	for i, body := range bodies {
		create := fmt.Sprintf("CREATE PROCEDURE s.f%d() %s", len(expressions)+i, body)
		earlier.Exec(t, create)
		_, err := later.DB.ExecContext(t.Context(), create)
		if err == nil {
			_, err = later.DB.ExecContext(t.Context(), fmt.Sprintf("CALL s.f%d", len(expressions)+i))
		}
		fails[body] = err != nil
	}
	expressions = append(expressions, bodies...)
	workingViewsAreNotReported(t, later, engine.Version.Release())
	session, err := earlier.DB.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	in, err := ReadInventory(t.Context(), session)
	if err != nil {
		t.Fatal(err)
	}
	found := slices.Concat(slices.Collect(maps.Values(affected(in.FindNew(Target{Release: engine.Version.Release()}))))...)
	for i, e := range expressions {
		reported := slices.ContainsFunc(found, func(a string) bool { return strings.Contains(a, fmt.Sprintf("s.f%d:", i)) })
		if reported != fails[e] {
			t.Errorf("%s: reported %v, fails %v", e, reported, fails[e])
		}
	}
	if got := fmt.Sprint(affected(in.Notes(Target{Release: "9.7.4"}))); got != "map[reserved_words:[table s.t: library]]" {
		t.Errorf("notes: %s", got)
	}
	checkUnappliable(t, earlier, later, engine.Version.Release())
}

// checkUnappliable requires that exactly those statements are unappliable which the later series refuses.
func checkUnappliable(t *testing.T, earlier, later *mysqltest.Server, release string) {
	for _, text := range []string{
		"CREATE TABLE s.u1 (external INT)", "CREATE TABLE s.external (`library` INT COMMENT 'external')",
		"CREATE TABLE s.u2 (v TEXT, CHECK (MD5(v) <> ''))", "CREATE TABLE s.u3 (md5 CHAR(32) PRIMARY KEY, sha TEXT, KEY sha1 (md5), KEY (sha(9)))",
		"CREATE TABLE s.u4 (a INT REFERENCES absent (id))", "CREATE TABLE s.u5 (a CHAR(32), FOREIGN KEY (a) REFERENCES s.u3 (md5))",
		"CREATE VIEW s.u6 AS SELECT MD5(id) FROM s.t", "CREATE VIEW s.u7 AS SELECT library FROM s.t",
		"CREATE VIEW s.v6 AS SELECT MD5(CAST(id AS CHAR)) FROM s.t", "ALTER ALGORITHM=MERGE DEFINER=root@localhost VIEW s.v6 AS SELECT SHA1(id) FROM s.t",
		"CREATE TABLE s.v7 (k TEXT, h CHAR(32) AS (`md5`(k)))", "CREATE TABLE s.v8 (`md5` TEXT, KEY `sha` (`md5`(9)))",
		"CREATE VIEW s.v9 AS SELECT MD5('a') COLLATE utf8mb4_bin x", "CREATE VIEW s.w1 AS SELECT CONVERT(MD5('a') USING utf8mb4) COLLATE utf8mb4_bin x",
		"CREATE PROCEDURE s.w2() SELECT @@GLOBAL.temptable_use_mmap", "CREATE PROCEDURE s.w3() SELECT 1 AS temptable_use_mmap",
		"CREATE INDEX i ON s.u3 ((SHA1(md5)))", "CREATE PROCEDURE s.u8() DO MD5(1)", "CREATE USER u9 IDENTIFIED WITH caching_sha2_password",
	} {
		earlier.Exec(t, text)
		_, err := later.DB.ExecContext(t.Context(), text)
		s := Statement{Tokens: sqltext.Tokenize(text, sqltext.Mode{}), From: "8.4.2", To: release}
		if m, found := s.Unappliable(); found != (err != nil) {
			t.Errorf("%s: found %q, error %v", text, m.Name, err)
		}
	}
}

// workingViewsAreNotReported searches the later series' own definitions, which it stores in another form.
func workingViewsAreNotReported(t *testing.T, s *mysqltest.Server, release string) {
	s.Exec(t, "CREATE VIEW s.works AS SELECT MD5(CAST(id AS CHAR)) a, MD5(name) b, SHA1(CONCAT(id, name)) c FROM s.t", "SELECT * FROM s.works")
	session, err := s.DB.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer session.Close()
	in, err := ReadInventory(t.Context(), session)
	if err != nil {
		t.Fatal(err)
	}
	if found := fmt.Sprint(affected(in.Find(Target{Release: release}))); strings.Contains(found, "s.works") {
		t.Errorf("a working view is reported: %s", found)
	}
}

func TestWarningsNameOldAndDefectiveReleases(t *testing.T) {
	for release, want := range map[string][]string{
		"8.4.2":  {"old patch release"},
		"8.4.11": {},
		"9.5.0":  {"LTS series 9.7"},
		"9.7.1":  {"old patch release", "cascade_orphans"},
		"9.7.4":  {NativeForeignKeys + " = ON"},
	} {
		if got := Warnings("MySQL", release); !slices.EqualFunc(got, want, strings.Contains) {
			t.Errorf("%s: %q, want %q", release, got, want)
		}
	}
}
