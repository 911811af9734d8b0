package importer

import (
	"database/sql"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
)

// lossy holds statements that create objects which are hard to copy: SHOW CREATE prints them
// inexactly, or in a form that later MySQL versions reject.
var lossy = []string{
	"CREATE DATABASE app CHARSET utf8mb4", "USE app",
	`CREATE TABLE defaults (id INT AUTO_INCREMENT PRIMARY KEY, mask BINARY(4) NOT NULL DEFAULT x'ffffff00', quote VARBINARY(4) DEFAULT x'e2275c0a',
		emoji VARCHAR(9) NOT NULL DEFAULT 'a😀''' COMMENT 'default ''?''', asks CHAR(2) DEFAULT '?', ` +
		`wide VARCHAR(3) CHARSET utf16 DEFAULT 'é😀', sjis CHAR(1) CHARSET cp932 DEFAULT x'8790',
		f FLOAT NOT NULL DEFAULT 1.2345678, vote ENUM('?', '👍', '👎') COLLATE utf8mb4_bin NOT NULL DEFAULT '👎', ` +
		`moods SET('😀', 'a', '😁') COLLATE utf8mb4_bin DEFAULT '😀,😁',
		twins ENUM(x'8790', 'a') CHARSET cp932 DEFAULT x'8790', latin ENUM('?', 'ä') CHARSET latin1 DEFAULT 'ä', ` +
		`at TIMESTAMP NULL, marked VARCHAR(20) AS (CONCAT(emoji, '😁')))`,
	"CREATE TABLE counted (id INT AUTO_INCREMENT PRIMARY KEY, `manual` INT)", "INSERT INTO counted VALUES (1, 1), (70, 2)", "DELETE FROM counted WHERE id = 70",
	"CREATE FUNCTION total() RETURNS INT READS SQL DATA BEGIN DECLARE parallel INT; SELECT SUM(manual) INTO parallel FROM counted; RETURN parallel; END",
	"CREATE TABLE heap (id INT PRIMARY KEY, c CHAR(4), f FLOAT) ENGINE = MEMORY", "INSERT INTO heap VALUES (1, 'a ', 1.2345678)",
	"CREATE TRIGGER app.before_insert BEFORE INSERT ON app.counted FOR EACH ROW SET NEW.manual = 5",
	"CREATE DATABASE other", "CREATE VIEW other.v AS SELECT app.total() AS n, counted.id FROM app.counted", "CREATE VIEW app.a AS SELECT n FROM other.v",
	"CREATE USER owner", "GRANT SELECT, EXECUTE ON other.* TO owner", "CREATE DEFINER = owner FUNCTION other.one() RETURNS INT DETERMINISTIC RETURN 1",
	"CREATE DEFINER = owner VIEW other.owned AS SELECT other.one() AS n", "CREATE DEFINER = owner VIEW other.nested AS SELECT n FROM other.owned",
	"CREATE TABLE other.child (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES app.counted (id))",
	"SET sql_mode = 'NO_BACKSLASH_ESCAPES'", `CREATE EVENT slash ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' COMMENT 'C:\new' DO DO '\n'`,
	"CREATE FUNCTION slash(a ENUM('\\')) RETURNS TEXT DETERMINISTIC COMMENT 'it''s\n\\' RETURN '\\n'",
	"SET sql_mode = 'HIGH_NOT_PRECEDENCE'", "CREATE EVENT tidy ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DELETE FROM counted", "SET sql_mode = DEFAULT",
	"SET NAMES latin1", "CREATE TABLE other.`\xe9` (id INT PRIMARY KEY)",
	"CREATE TRIGGER other.`t\xe9` BEFORE INSERT ON other.`\xe9` FOR EACH ROW SET @s = '\xe9'",
	"CREATE FUNCTION other.`f\xe9`(`\xe9` CHAR(1)) RETURNS TEXT DETERMINISTIC COMMENT '\xe9' RETURN CONCAT(`\xe9`, '\xe9')",
	"CREATE EVENT other.`e\xe9` ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' COMMENT '\xe9' DO SET @s = '\xe9'", "SET NAMES utf8mb4",
}

func TestDefinitionsAreCopiedFromOlderMySQLVersions(t *testing.T) {
	testenv.OnlyLong(t)
	t.Parallel()
	config, _ := newCluster(t)
	for _, series := range []string{"5.7", "8.0"} {
		t.Run(series, func(t *testing.T) {
			old := startSeries(t, series, "--binlog-format=ROW")
			run(t, old.db, lossy...)
			from, to := openBoth(t, old, config)
			t.Run("exact", func(t *testing.T) { checkExact(t, old, from, to) })
			t.Run("filter", func(t *testing.T) { checkFilter(t, from, to) })
			t.Run("nontransactional", func(t *testing.T) { checkNontransactional(t, old, from, to) })
			t.Run("replicated DDL", func(t *testing.T) { checkAdopt(t, old, from, to) })
			t.Run("values", func(t *testing.T) { checkValues(t, old, from, to) })
			t.Run("left out", func(t *testing.T) { checkLeftOut(t, old, from, to) })
			t.Run("prediction", func(t *testing.T) { checkPrediction(t, old, from, to) })
			if _, err := Remove(testContext(t), to); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func mustCopy(t *testing.T, from *Source, to *Cluster) {
	t.Helper()
	if _, err := Copy(testContext(t), from, to, testOptions(t)); err != nil {
		t.Fatal(err)
	}
}

func checkExact(t *testing.T, old *sourceServer, from *Source, to *Cluster) {
	findings := runCheck(t, from, to, Facts{Try: true})
	for _, name := range []string{"tables_rejected", AcceptLeftOut, "definitions_unreadable"} {
		if f, found := findings[name]; found {
			t.Errorf("%+v", f)
		}
	}
	mustCopy(t, from, to)
	run(t, old.db, "INSERT INTO app.counted VALUES (90, 1)", "DELETE FROM app.counted WHERE id = 90")
	mustCopy(t, from, to)
	inserts := []string{"INSERT INTO app.defaults () VALUES ()", "INSERT INTO app.defaults (vote, moods) VALUES (1, 7), (2, 2)",
		"INSERT INTO app.counted () VALUES ()"}
	run(t, old.db, inserts...)
	run(t, to.db, inserts...)
	checkEqualRows(t, old.db, to.db)
	if got := scanText(t, to.db, "SELECT MAX(n) FROM app.a"); got != "6" {
		t.Errorf("the view returns %q", got)
	}
	const slashes = `SELECT CONCAT_WS('|', event_comment, event_definition, routine_comment, app.slash(1))
		FROM information_schema.events JOIN information_schema.routines ON event_name = 'slash' AND routine_name = 'slash'`
	if got, want := scanText(t, to.db, slashes), scanText(t, old.db, slashes); got != want {
		t.Errorf("programs of NO_BACKSLASH_ESCAPES have %q, want %q", got, want)
	}
	const latin1 = `SELECT CONCAT_WS('|', trigger_name, event_object_table, action_statement, routine_name, routine_comment, routine_definition,
		event_name, event_comment, event_definition) FROM information_schema.triggers, information_schema.routines, information_schema.events
		WHERE trigger_schema = 'other' AND routine_schema = 'other' AND event_schema = 'other'`
	if got, want := scanText(t, to.db, latin1), scanText(t, old.db, latin1); got != want {
		t.Errorf("programs of a latin1 client have %q, want %q", got, want)
	}
	limited := openAs(t, old, "limited", "LOCK TABLES")
	if _, err := Copy(testContext(t), limited, to, testOptions(t)); err == nil || !strings.Contains(err.Error(), "app.defaults") {
		t.Errorf("ENUM members that the account cannot read: %v", err)
	}
	if f := runCheck(t, limited, nil, Facts{})["definitions_unreadable"]; len(f.Objects) != 1 {
		t.Errorf("%+v", f)
	}
	run(t, old.db, "DROP USER limited")
}

func checkFilter(t *testing.T, from *Source, to *Cluster) {
	defer from.Select(filter.Filter{})
	from.Select(filter.Filter{Exclude: []string{"app.count*", "typo"}})
	findings := runCheck(t, from, nil, Facts{})
	for name, want := range map[string][]string{
		"filter_unmatched":    {"typo"},
		"filter_foreign_keys": {"table other.child refers to app.counted"},
		"filter_references":   {"function app.total refers to app.counted", "view other.v refers to app.counted", "event app.tidy refers to app.counted"},
	} {
		if got := findings[name].Objects; !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	from.Select(filter.Filter{Include: []string{"app"}, Exclude: []string{"*.a", "app.count*"}})
	mustCopy(t, from, to) // resumes an earlier, unfiltered copy
	places, err := listObjects(testContext(t), to.db, func(string, string) bool { return true })
	want := []catalog.ID{
		{Kind: catalog.Table, Schema: "app", Name: "defaults"}, {Kind: catalog.Table, Schema: "app", Name: "heap"},
		{Kind: catalog.Function, Schema: "app", Name: "slash"}, {Kind: catalog.Function, Schema: "app", Name: "total"},
		{Kind: catalog.Event, Schema: "app", Name: "slash"}, {Kind: catalog.Event, Schema: "app", Name: "tidy"},
	}
	if err != nil || !slices.Equal(places, want) {
		t.Errorf("the cluster has %v (%v)", places, err)
	}
}

// checkNontransactional verifies that the copy detects a change to a MEMORY table, which snapshots do
// not cover.
func checkNontransactional(t *testing.T, old *sourceServer, from *Source, to *Cluster) {
	ctx := testContext(t)
	c := &copier{o: testOptions(t), source: from, to: to, main: to.session("test"), unstable: maxUnstableRounds}
	defer c.main.Close()
	before, err := c.readNontransactional(ctx)
	if err != nil {
		t.Fatal(err)
	}
	run(t, old.db, "UPDATE app.heap SET c = 'b'")
	mustCopy(t, from, to)
	if c.tables, err = from.sizes(ctx, from.db); err != nil {
		t.Fatal(err)
	}
	if err := c.verifyNontransactional(ctx, before); err == nil || isSnapshotLost(err) || !strings.Contains(err.Error(), "app.heap") {
		t.Errorf("got %v", err)
	}
}

// checkAdopt verifies that an import can be repeated after replicated DDL has created and dropped
// objects in the cluster; see Adopt.
func checkAdopt(t *testing.T, old *sourceServer, from *Source, to *Cluster) {
	run(t, to.db, "CREATE TABLE app.own (id INT PRIMARY KEY)")
	mustCopy(t, from, to)
	for _, db := range []*sql.DB{old.db, to.db} {
		run(t, db, "CREATE DATABASE later", "CREATE TABLE later.t (id INT PRIMARY KEY)", "DROP TABLE app.heap")
	}
	if err := Adopt(testContext(t), to); err != nil {
		t.Fatal(err)
	}
	run(t, old.db, "CREATE TABLE app.heap (id INT PRIMARY KEY, c CHAR(4), f FLOAT) ENGINE = MEMORY", "INSERT INTO later.t VALUES (1)",
		"ALTER DATABASE later COLLATE latin1_german2_ci")
	mustCopy(t, from, to)
	if got := scanText(t, to.db, "SELECT default_collation_name FROM information_schema.schemata WHERE schema_name = 'later'"); got != "latin1_german2_ci" {
		t.Errorf("the altered database has the collation %s", got)
	}
	checkEqualRows(t, old.db, to.db)
	run(t, to.db, "DROP TABLE app.own")
}

// checkValues verifies that Check reports values that cannot be migrated unchanged. It inserts such
// values, and also similar values that migrate correctly.
func checkValues(t *testing.T, old *sourceServer, from *Source, to *Cluster) {
	run(t, old.db, "CREATE DATABASE v", "USE v", "CREATE TABLE zoned (id INT PRIMARY KEY, at TIMESTAMP NULL, day DATE AS (DATE(at)) STORED)",
		"CREATE TABLE fine LIKE zoned", "CREATE TABLE parent (a INT, b INT, PRIMARY KEY (b, a))",
		"CREATE TABLE child (a INT, b INT, FOREIGN KEY (b, a) REFERENCES parent (b, a), CONSTRAINT part FOREIGN KEY (a) REFERENCES parent (b))",
		"CREATE TABLE bytes (good CHAR(2) CHARSET ascii, bad TEXT CHARSET ascii, doc JSON)", "INSERT IGNORE INTO bytes VALUES ('a?', x'41e9', '1')",
		"INSERT INTO fine (id, at) VALUES (1, '2026-01-02 12:00')", "SET time_zone = '+13:00'",
		"INSERT INTO zoned (id, at) VALUES (1, '2026-01-02 00:01')", "SET time_zone = DEFAULT")
	defer run(t, old.db, "DROP DATABASE v")
	want := map[string]string{"generated_values": "v.zoned", "invalid_ascii": "", "failback_json": "", "loose_foreign_keys": "v.child: part"}
	if from.Version.Before(8, 0, 0) {
		want["invalid_ascii"], want["failback_json"] = "v.bytes.bad", "v.bytes"
	}
	findings := runCheck(t, from, to, Facts{Try: true})
	for name, objects := range want {
		if got := strings.Join(findings[name].Objects, " "); got != objects {
			t.Errorf("%s names %q, want %q", name, got, objects)
		}
	}
}

// checkLeftOut verifies that a trigger that the cluster rejects is reported once, although the copy
// tries to create it twice.
func checkLeftOut(t *testing.T, old *sourceServer, from *Source, to *Cluster) {
	run(t, old.db, "CREATE TRIGGER later.outdated BEFORE INSERT ON later.t FOR EACH ROW SET NEW.id = 1", "ALTER TABLE later.t CHANGE id renamed INT")
	defer run(t, old.db, "DROP TRIGGER later.outdated")
	o := testOptions(t)
	o.LeaveOut = true
	if res, err := Copy(testContext(t), from, to, o); err != nil || len(res.LeftOut) != 1 {
		t.Errorf("left out: %q (%v)", res.LeftOut, err)
	}
}

// checkPrediction verifies that Check predicts exactly which definitions the cluster rejects during
// the import.
func checkPrediction(t *testing.T, old *sourceServer, from *Source, to *Cluster) {
	run(t, old.db, "CREATE TABLE app.wide (a INT, id INT AUTO_INCREMENT, PRIMARY KEY (a, id)) ENGINE = MyISAM",
		"CREATE VIEW other.on_wide AS SELECT a FROM app.wide",
		"CREATE TABLE app.page (id INT PRIMARY KEY, url TEXT, hash CHAR(32) AS (MD5(url)) STORED)", "CREATE PROCEDURE app.status() SHOW MASTER STATUS")
	run(t, to.db, "CREATE DATABASE "+scratchPrefix+"7") // left over from a check that was killed
	findings := runCheck(t, from, to, Facts{Try: true})
	if n := scanText(t, to.db, "SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name LIKE '"+scratchPrefix+"%'"); n != "0" {
		t.Errorf("%s scratch schemas remain", n)
	}
	tables, others := findings["tables_rejected"].Objects, strings.Join(findings[AcceptLeftOut].Objects, "\n")
	_, err := Copy(testContext(t), from, to, testOptions(t))
	if err == nil || len(tables) == 0 || !strings.HasSuffix(err.Error(), ":\n  "+strings.Join(tables, "\n  ")) {
		t.Errorf("the check predicts %q, the import fails with %v", tables, err)
	}
	if !strings.Contains(others, "app.status") || !strings.Contains(others, "Table 'app.wide' doesn't exist") {
		t.Errorf("rejected: %s", others)
	}
	if r, err := Check(testContext(t), from, nil, Facts{}); err != nil || r.Series != compatibleSeries {
		t.Errorf("MySQL %q is recommended for MD5() (%v)", r.Series, err)
	}
}

func TestLowerCaseTableNamesMismatchIsReported(t *testing.T) {
	for _, c := range []struct {
		source, cluster string
		copyOnly        bool
		want            Severity
	}{{"1", "0", false, Blocker}, {"0", "1", false, Blocker}, {"2", "0", false, Blocker}, {"2", "1", false, ""}, {"1", "0", true, Warning}, {"1", "", false,
		Warning}, {"0", "", false, ""}} {
		const name = "lower_case_table_names"
		check := assessment{source: &Source{variables: map[string]string{name: c.source}}, variables: map[string]string{name: c.cluster},
			facts: Facts{CopyOnly: c.copyOnly}, report: &Report{}}
		check.letterCase()
		if append(check.report.Findings, Finding{})[0].Severity != c.want {
			t.Errorf("%+v: %+v", c, check.report.Findings)
		}
	}
}
