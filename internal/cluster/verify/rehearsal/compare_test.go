package rehearsal

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
)

type expectedOutcome struct {
	sample proxy.Sample
	kinds  string
	depth  api.RehearsalDepth
	reason string // checked if it is not empty
}

func checkOutcomes(t *testing.T, p *stockPair, limits Limits, cases []expectedOutcome) (api.RehearsalReport, []api.RehearsedStatement) {
	t.Helper()
	var samples []proxy.Sample
	for _, c := range cases {
		samples = append(samples, c.sample)
	}
	report, got := finishComparison(t, queueSamples(limits, samples...), p)
	for i, c := range cases {
		kinds := kindsOf(got[i])
		if !strings.Contains(c.kinds, "time") && strings.Contains(c.kinds, "plan") { // a lost index may or may not cost enough time
			kinds = strings.TrimSuffix(kinds, " time")
		}
		if kinds != c.kinds || got[i].Depth != c.depth || (c.reason != "" && got[i].Reason != c.reason) {
			t.Errorf("%s:\n got %+v\nwant %q, %s, %q", c.sample.Text, got[i], c.kinds, c.depth, c.reason)
		}
	}
	return report, got
}

const createItems = `CREATE TABLE app.items (id INT PRIMARY KEY, owner INT, code VARCHAR(20), name VARCHAR(20), price DOUBLE, KEY (owner), KEY (code))
	SELECT n AS id, n % 1000 AS owner, CONCAT('c', n) AS code, ELT(1 + n % 4, 'apple', 'Banana', 'cherry', 'Date') AS name, n / 8 AS price FROM app.numbers`

// Every value of these samples and rows that a report can show contains "secret".
func TestComparisonFindsDifferencesBetweenSeries(t *testing.T) {
	testenv.OnlyFull(t)
	p := startPair(t, "5.7", "")
	p.exec(t, createItems, "CREATE TABLE app.scores (id INT PRIMARY KEY, `rank` INT, note VARCHAR(20))", "INSERT INTO app.scores VALUES (1, 1, 'secret')",
		"CREATE TABLE app.words (id INT PRIMARY KEY, word VARCHAR(20))",
		"INSERT INTO app.words VALUES (1, 'secret b'), (2, 'secret C'), (3, 'secret a'), (4, 'secret a')",
		"ANALYZE TABLE app.items")
	p.candidate.Exec(t, "ALTER TABLE app.words MODIFY word VARCHAR(20) COLLATE utf8mb4_bin", "ALTER TABLE app.items ALTER INDEX owner INVISIBLE")
	const run, compared = proxy.Run, api.DepthCompared
	date := wire.Parameter{Type: wire.TypeDateTime, Value: []byte{7, 0xe8, 7, 2, 29, 23, 59, 58}}
	report, got := checkOutcomes(t, p, Limits{}, []expectedOutcome{
		{sampleOf(run, "SELECT rank FROM scores WHERE note = 'secret'"), "error", api.DepthRun, whyNewError},
		{sampleOf(run, "SELECT PASSWORD(?)", "secret"), "error", api.DepthRun, ""},
		{sampleOf(proxy.Explain, "UPDATE scores SET rank = ? WHERE note = ?", 2, "secret"), "error", api.DepthPrepared, ""},
		{sampleOf(proxy.Explain, "INSERT INTO scores (id, note) VALUES (2, ENCRYPT('secret'))"), "error", api.DepthPrepared, ""},
		{sampleOf(proxy.Prepare, "SET tx_isolation = 'READ-COMMITTED'"), "error", api.DepthPrepared, ""},
		{sampleOf(proxy.Prepare, "CREATE TABLE groups (id INT)"), "error", api.DepthPrepared, ""},
		{withSettings(sampleOf(run, "SELECT 1"), "SET sql_mode = 'POSTGRESQL'"), "error", api.DepthRun, ""},
		{sampleOf(run, "SELECT SQL_CALC_FOUND_ROWS id FROM scores"), "warning", compared, ""},
		{sampleOf(proxy.Explain, "INSERT INTO scores (id) VALUES (?) ON DUPLICATE KEY UPDATE id = VALUES(id)", 1), "warning", api.DepthPrepared, ""},
		{sampleOf(run, "SELECT word FROM words ORDER BY word"), "result", compared, ""},
		{sampleOf(run, "SELECT id, word FROM words ORDER BY word DESC LIMIT ?", 1), "result", compared, ""},
		{sampleOf(run, "SELECT id FROM words WHERE word = ? LIMIT 21", "SECRET A"), "result", compared, ""},
		{sampleOf(run, "SELECT COUNT(*), SUM(id) FROM words WHERE word > 'secret a' -- last"), "result", compared, ""},
		{sampleOf(run, "SELECT CONCAT(MAX(word), ';')\nFROM words;"), "result", compared, ""},
		{sampleOf(run, "SELECT 'é\\t\x1b' REGEXP '^.{3}$' FROM scores"), "result", compared, ""},
		{sampleOf(run, "SELECT name FROM items WHERE owner = ?", 7), "plan", compared, ""},
		{sampleOf(proxy.Explain, "UPDATE items SET name = ? WHERE owner = ?", "secret", 7), "plan", compared, ""},
		{sampleOf(proxy.Explain, "SELECT * FROM items WHERE owner = 7 FOR UPDATE"), "plan", compared, ""},
		{sampleOf(run, "SELECT (SELECT MAX(price) FROM items WHERE owner = d) FROM digits"), "plan time", compared, ""},
		// These are not differences.
		{sampleOf(run, "SELECT name, COUNT(*) FROM items WHERE id < 9 GROUP BY name"), "", compared, ""},
		{sampleOf(run, "SELECT ?, ?, ?, ?, id + 1, price, CAST('1:2:3.5' AS TIME(1)), DATE(?) FROM items WHERE id = ?", -1, "é",
			wire.Parameter{Type: wire.TypeNull, Null: true}, "", date, 3), "", compared, ""},
		{withSettings(sampleOf(run, `SELECT "id" FROM scores`), "SET sql_mode = 'NO_AUTO_CREATE_USER,ANSI_QUOTES'", "SET @@SESSION.time_zone = '+03:00'"),
			"", compared, ""},
		{sampleOf(run, `SELECT "nosuch" FROM scores`), "", compared, ""},
		{sampleOf(proxy.RunOnly, "SELECT RAND(), UUID(), VERSION()"), "", api.DepthRun, ""},
		{sampleOf(run, "SELECT nosuch FROM scores"), "", api.DepthUnchecked, "both servers refuse it with error 1054"},
		{sampleOf(proxy.Prepare, "LOCK TABLES items WRITE"), "", api.DepthPrepared, ""},
	})
	if report.Verdict != api.RehearsalDiffers || report.Different.Statements != 19 {
		t.Errorf("verdict %s for %+v", report.Verdict, report.Different)
	}

	t.Run("only fields of rowdata have values", func(t *testing.T) {
		for _, s := range report.Statements {
			for i := range s.Differences {
				d := &s.Differences[i]
				d.Baseline = ""
				d.Candidate = ""
				d.Sample = ""
			}
		}
		if text, _ := json.Marshal(report); strings.Contains(strings.ToLower(string(text)), "secret") {
			t.Errorf("the report has values: %s", text)
		}
	})

	t.Run("the samples reproduce the differences in the mysql client", func(t *testing.T) {
		engines := map[*mysqltest.Server]install.Install{p.baseline: mysqltest.Series(t, "5.7"), p.candidate: mysqltest.Engine(t)}
		paste := func(s *mysqltest.Server, script string) (string, error) {
			cmd := engines[s].Command(t.Context(), "mysql", "--no-defaults", "--show-warnings", "-N", "-uroot", "-S", s.Socket)
			cmd.Stdin = strings.NewReader("     " + strings.ReplaceAll(script, "\n", "\n     "))
			out, err := cmd.CombinedOutput()
			return string(out), err
		}
		for _, s := range got {
			for _, d := range s.Differences {
				old, err := paste(p.baseline, string(d.Sample))
				now, _ := paste(p.candidate, string(d.Sample))
				if visible := d.Kind != api.DiffersInPlan && d.Kind != api.DiffersInTime; err != nil || (visible && old == now) {
					t.Errorf("%s\nbaseline: %s (%v)\ncandidate: %s", d.Sample, old, err, now)
				}
			}
		}
	})
}

// MySQL 9.7 refuses MD5() of a number only when it optimizes a statement, and has another LPAD() than 8.4.
func TestComparisonOfWritesAndOrderedResults(t *testing.T) {
	testenv.OnlyFull(t)
	p := startPair(t, "8.4", "")
	p.candidate.Exec(t, "INSTALL COMPONENT 'file://component_classic_hashing'")
	p.exec(t, createItems, "ANALYZE TABLE app.items")
	const write, compared = proxy.Explain, api.DepthCompared
	var cases []expectedOutcome
	expect := func(use proxy.Use, kinds string, depth api.RehearsalDepth, texts ...string) {
		for _, text := range texts {
			cases = append(cases, expectedOutcome{sampleOf(use, text), kinds, depth, ""})
		}
	}
	expect(write, "error", api.DepthRun,
		"UPDATE LOW_PRIORITY IGNORE items SET name = DEFAULT, code = MD5(id) -- why\nWHERE id = 1;",
		"WITH w AS (SELECT 1 d) UPDATE items i JOIN w ON d = id SET i.code = 'a' WHERE code = MD5(owner)",
		"DELETE FROM items WHERE code = SHA1(owner) ORDER BY id LIMIT 1",
		"DELETE FROM i USING items i JOIN items j USING (id) WHERE i.code = SHA1(j.owner)",
		"INSERT INTO items (id, code) SELECT -d, MD5(d) FROM digits",
		"INSERT items (SELECT id, owner, MD5(id), name, price FROM items FOR SHARE) ON DUPLICATE KEY UPDATE owner = 1",
		"INSERT INTO items (id, code) VALUES (-1, 'a'), (-2, MD5(1 + 1))",
		"UPDATE /*+ NO_ICP(items) */ items SET code = MD5(id) # all rows",
		"REPLACE items SET id = 1, code = MD5(1 + 1)",
		"SELECT MD5(id) FROM items WHERE id = 2 FOR UPDATE OF items SKIP LOCKED",
		"SELECT MD5(id), id INTO @a, @b FROM items WHERE id = 2 LOCK IN SHARE MODE")
	expect(write, "plan", compared, "UPDATE items /*!90000 IGNORE INDEX (code) */ SET owner = 5 WHERE code = 'c5'")
	expect(write, "result", compared, "UPDATE items SET code = LPAD(name, 15, '') WHERE id = 1")
	expect(write, "", compared, "UPDATE items SET code = NOW(6) WHERE owner = 1 LIMIT 2")
	expect(write, "", api.DepthRun, "INSERT INTO items (id, code) VALUES (-1, UUID())")
	expect(proxy.Run, "result", compared,
		"SELECT SUM(LENGTH(LPAD(name, 30, ''))) FROM items WHERE id < 9",
		"SELECT owner, GROUP_CONCAT(LPAD(name, 30, '') ORDER BY id SEPARATOR ';') FROM items WHERE id < 4 GROUP BY owner",
		"SELECT LPAD(name, 30, ''), ROW_NUMBER() OVER (ORDER BY owner, i.id DESC) FROM app.items AS i WHERE id < 4")
	expect(write, "error", api.DepthRun, "SET @x = MD5(5)", "DO MD5(5)")
	expect(write, "defect", api.DepthExplained, "UPDATE IGNORE items SET owner = (SELECT d FROM digits) WHERE id = 1")
	expect(proxy.Run, "error", api.DepthRun, "SELECT a.id AS external FROM items a, items b")
	expect(proxy.RunOnly, "result", api.DepthRun, "EXPLAIN SELECT 1", "SHOW VARIABLES LIKE 'explain_format'", "SHOW VARIABLES LIKE 'innodb_log_file_size'")
	expect(proxy.RunOnly, "", api.DepthRun, "SHOW VARIABLES", "SHOW VARIABLES LIKE 'version'", "SHOW FULL COLUMNS FROM items", "DESC items")
	expect(proxy.Prepare, "error", api.DepthPrepared, "SELECT external FROM items JOIN a_temporary_table")
	expect(proxy.Prepare, "defect", api.DepthPrepared, "SELECT MD5(id), SLEEP(0) FROM items", "CREATE TABLE b (a INT REFERENCES items (id))")
	expect(proxy.Prepare, "", api.DepthPrepared, "SELECT MD5(name), SLEEP(0) FROM items")
	checkOutcomes(t, p, Limits{Rows: 10_000}, append(cases,
		expectedOutcome{sampleOf(write, "UPDATE items SET owner = ?, code = MD5(?) WHERE id = ?", 1, "a", 3), "", compared, whySelect},
		expectedOutcome{sampleOf(write, "INSERT INTO items (id) VALUES (-1) ON DUPLICATE KEY UPDATE code = MD5(id)"), "defect", api.DepthRun, whyOnDuplicate},
		expectedOutcome{sampleOf(write, "INSERT INTO items SET id = -1, owner = id + 1"), "", api.DepthPrepared, whySelectFails},
		expectedOutcome{sampleOf(write, "DELETE FROM items WHERE id = @a"), "", api.DepthRun, "it uses a user variable"}))

	p.exec(t, "CREATE PROCEDURE app.dynamic(q TEXT) BEGIN SET @q = q; PREPARE s FROM @q; EXECUTE s; END")
	doubtful, _ := checkOutcomes(t, p, Limits{}, []expectedOutcome{
		{sampleOf(proxy.RunOnly, "SELECT MD5(@v)"), "", api.DepthRun, ""},
		{sampleOf(write, "UPDATE items SET code = MD5(@v) WHERE id = 1"), "", api.DepthRun, ""},
		{sampleOf(proxy.Prepare, "SELECT MD5(?)"), "", api.DepthPrepared, ""},
		{sampleOf(write, "UPDATE IGNORE items SET owner = (SELECT d FROM digits WHERE d > 8) WHERE id = 1"), "", compared, ""},
		{sampleOf(proxy.Prepare, "CALL dynamic('SELECT 1 AS external')"), "", api.DepthPrepared, ""},
	})
	for _, s := range doubtful.Statements {
		if !isOpen(s) {
			t.Errorf("not open: %+v", s)
		}
	}

	report, _ := checkOutcomes(t, p, Limits{}, []expectedOutcome{
		{sampleOf(proxy.Run, "SELECT 1"), "", compared, ""},
		{sampleOf(proxy.Run, "SELECT GROUP_CONCAT(LPAD(name, 30, '') ORDER BY owner) FROM items WHERE id < 4"), "", api.DepthRun, whyAggregation},
	})
	if report.Verdict != api.RehearsalInconclusive {
		t.Errorf("verdict %s, although results differ between two builds", report.Verdict)
	}
	if !slices.Contains(report.Variables, api.RehearsalVariable{Name: "explain_format", Baseline: "TRADITIONAL", Candidate: "TREE"}) {
		t.Errorf("variables: %+v", report.Variables)
	}
}

func TestComparisonLeavesServersAlone(t *testing.T) {
	testenv.OnlyFull(t)
	p := startPair(t, "", "")
	p.exec(t, createItems, "CREATE TABLE app.calls (n INT) ENGINE = MyISAM",
		"CREATE FUNCTION app.writes() RETURNS INT DETERMINISTIC BEGIN INSERT INTO app.calls VALUES (1); RETURN 1; END",
		"CREATE FUNCTION app.configures() RETURNS INT DETERMINISTIC BEGIN SET GLOBAL max_connections = 77; RETURN 1; END",
		"CREATE DATABASE other", "CREATE VIEW other.items AS SELECT app.configures()",
		"CREATE PROCEDURE app.clear() DELETE FROM app.items",
		"CREATE VIEW app.calling AS SELECT id FROM app.items WHERE id = app.configures()", "CREATE VIEW app.above AS SELECT * FROM app.calling")
	const endless = "SELECT COUNT(*) FROM items a, items b, items c WHERE a.price + b.price < c.price"
	value := func(s *mysqltest.Server, query string) (v string) {
		if err := s.DB.QueryRow(query).Scan(&v); err != nil {
			t.Fatal(err)
		}
		return v
	}
	running := func(s *mysqltest.Server) bool {
		return value(s, "SELECT COUNT(*) FROM information_schema.processlist WHERE info = '"+endless+"'") != "0"
	}

	t.Run("a statement with an emoji", func(t *testing.T) { // MySQL 9.7 cannot show it in information_schema.processlist
		slow := sampleOf(proxy.Run, "SELECT SLEEP(0.15), '😀'")
		checkOutcomes(t, p, Limits{}, []expectedOutcome{{slow, "", api.DepthCompared, ""}})
	})

	t.Run("nothing is written", func(t *testing.T) {
		const state = "SELECT CONCAT_WS(' ', @@max_connections, COUNT(*), SUM(price), (SELECT COUNT(*) FROM app.calls)) FROM app.items"
		before := value(p.baseline, state)
		cases := []expectedOutcome{
			{sampleOf(proxy.Explain, "UPDATE items SET price = configures()"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Explain, "UPDATE items SET price = 1 /*!99999 + configures() */"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Explain, "DELETE FROM items WHERE id = 1 /*!99999 + configures() */"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Explain, "INSERT INTO items SELECT items.* FROM items JOIN above USING (id)"), "", api.DepthPrepared, whyView},
			{sampleOf(proxy.Explain, "SELECT id FROM items INTO OUTFILE 'items'"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Explain, "UPDATE items SET price = 0 WHERE id = writes()"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Explain, "SELECT * FROM (SELECT configures()) d"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Explain, "INSERT INTO calls VALUES (?)", 1), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Prepare, "CALL clear()"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Prepare, "TRUNCATE items"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Prepare, "SET GLOBAL max_connections = 77"), "", api.DepthPrepared, ""},
			{sampleOf("a later use", "DELETE FROM items"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Run, "SELECT * FROM above"), "", api.DepthPrepared, whyView},
			{sampleOf(proxy.Run, "SELECT * FROM other.items"), "", api.DepthPrepared, whyView},
			{sampleOf(proxy.Run, "SELECT * FROM calls"), "", api.DepthPrepared, whyEngine},
			// A wrong classification meets the read-only transaction.
			{sampleOf(proxy.Run, "DELETE FROM items"), "", api.DepthPrepared, ""},
			{sampleOf(proxy.Run, "SELECT writes()"), "", api.DepthPrepared, whyFails},
		}
		if report, _ := checkOutcomes(t, p, Limits{}, cases); report.Verdict != api.RehearsalInconclusive {
			t.Errorf("verdict %s without any results", report.Verdict)
		}
		cases = append(cases, expectedOutcome{sampleOf(proxy.Explain, "DELETE FROM items WHERE owner = 1"), "", api.DepthCompared, whySelect},
			expectedOutcome{sampleOf(proxy.Explain, "UPDATE items SET price = price + ? WHERE id = 1", 1), "", api.DepthCompared, whySelect})
		checkOutcomes(t, p, Limits{}, cases)
		p.exec(t, "SET GLOBAL super_read_only = ON")
		checkOutcomes(t, p, Limits{}, cases)
		p.exec(t, "SET GLOBAL read_only = OFF")
		if a, b := value(p.baseline, state), value(p.candidate, state); a != before || b != before {
			t.Errorf("the servers have changed from %s to %s and %s", before, a, b)
		}
	})

	t.Run("limits", func(t *testing.T) {
		checkOutcomes(t, p, Limits{Time: 300 * time.Millisecond}, []expectedOutcome{{sampleOf(proxy.Run, endless), "", api.DepthExplained, whyTooSlow}})
		checkOutcomes(t, p, Limits{Rows: 2000, Bytes: 1 << 20}, []expectedOutcome{
			{sampleOf(proxy.Run, "SELECT a.id FROM items a, items b"), "", api.DepthExplained, whyTooLarge},
			{sampleOf(proxy.Run, "SELECT REPEAT('x', 500000) FROM digits"), "", api.DepthRun, whyTooLarge},
			{sampleOf(proxy.Run, "SELECT id FROM items WHERE id < 2000"), "", api.DepthCompared, ""},
		})
	})

	t.Run("a query yields to DDL, and ends with the rehearsal", func(t *testing.T) {
		c := queueSamples(Limits{Time: time.Hour}, sampleOf(proxy.Run, endless))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ended := make(chan error)
		round := func() {
			go func() { ended <- c.Run(ctx, p) }()
			testenv.Eventually(t, "the query runs", func() bool { return running(p.baseline) })
		}
		round()
		p.baseline.Exec(t, "SET lock_wait_timeout = 20", "ALTER TABLE app.items COMMENT 'altered'")
		if err := <-ended; err != nil || !c.Pending() {
			t.Fatalf("error %v, pending %v", err, c.Pending())
		}
		round()
		cancel()
		if err := <-ended; err == nil {
			t.Error("a canceled round has succeeded")
		}
		testenv.Eventually(t, "the query has ended", func() bool { return !running(p.baseline) })
	})

	t.Run("DDL during rounds is not a difference", func(t *testing.T) {
		for _, alterations := range []int{1, 2, 4, maxAttempts} {
			done := 0
			alter := func(s *mysqltest.Server) {
				s.Exec(t, fmt.Sprintf("ALTER TABLE app.digits ADD c%d_%d INT", alterations, done))
			}
			ahead := false
			p.afterSnapshots = func() {
				if ahead {
					alter(p.candidate)
				}
				if ahead = done < alterations; ahead {
					done++
					alter(p.baseline)
				}
			}
			report, _ := finishComparison(t, queueSamples(Limits{}, sampleOf(proxy.Run, "SELECT * FROM digits")), p)
			want := api.RehearsalPassed
			if alterations == maxAttempts {
				want = api.RehearsalInconclusive
			}
			if report.Verdict != want {
				t.Errorf("%d alterations: %+v", alterations, report)
			}
		}
		p.afterSnapshots = nil
	})

	t.Run("a stopped or killed candidate only ends the round", func(t *testing.T) {
		c := queueSamples(Limits{}, sampleOf(proxy.Run, "SELECT name FROM items WHERE id = 1"))
		for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
			p.afterSnapshots = func() { _ = p.candidate.Signal(signal) }
			ctx, cancel := context.WithCancel(t.Context())
			timer := time.AfterFunc(300*time.Millisecond, cancel)
			if err := c.Run(ctx, p); err == nil || c.Report().Verdict != api.RehearsalInconclusive {
				t.Errorf("%v: error %v, report %+v", signal, err, c.Report())
			}
			timer.Stop()
			cancel()
			_ = p.candidate.Signal(syscall.SIGCONT)
		}
		p.afterSnapshots = nil
		if err := p.candidate.Restart(t.Context()); err != nil {
			t.Fatal(err)
		}
		if report, _ := finishComparison(t, c, p); report.Verdict != api.RehearsalPassed {
			t.Errorf("after the restart: %+v", report)
		}
	})
}
