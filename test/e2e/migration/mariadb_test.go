package migration

import (
	"cmp"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var migrationMariaDB = flag.Bool("migration-mariadb", false, "import from MariaDB; see 'make migration-mariadb'")

// mariaDBImport is an import from a MariaDB server into a cluster.
type mariaDBImport struct {
	t     *testing.T
	from  *mariaDBServer
	to    *drill.Cluster
	admin *sql.DB
}

func newMariaDBImport(t *testing.T, from *mariaDBServer, series string) *mariaDBImport {
	to := startMigrationTarget(t, series, 1)
	return &mariaDBImport{t, from, to, fixture.OpenAs(t, to.Nodes[0].RW, to.User, to.Password)}
}

func (m *mariaDBImport) command(more ...string) []string {
	return append([]string{"import", "--source", moverUser + "@" + m.from.addr, withoutTLS}, more...)
}

// check runs 'phxsql import --check' and returns its report. The command must fail, because the
// caller expects a finding that blocks the import.
func (m *mariaDBImport) check(more ...string) (r importer.Report) {
	out, err := m.to.Run(m.t.Context(), m.command(append(more, "--check", "-o", "json")...)...)
	if invalid := json.Unmarshal([]byte(out), &r); err == nil || invalid != nil {
		m.t.Fatalf("the check returned %s, %v", out, err)
	}
	return r
}

// adoptOptions sets the cluster's server options, such as sql_mode, to the source server's values.
// It runs the command that the report of 'import --check' recommends.
func (m *mariaDBImport) adoptOptions(r importer.Report) {
	for _, f := range r.Findings {
		if _, command, found := strings.Cut(f.Do, "phxsql "); found && f.Name == "options" {
			m.t.Log(fixture.MustRun(m.t, m.t.Context(), m.to, strings.Fields(strings.ReplaceAll(command, "'", ""))...))
		}
	}
	testenv.EventuallyNil(m.t, "the options to take effect", func() error {
		var adopted bool
		err := m.admin.QueryRow("SELECT @@GLOBAL.sql_mode LIKE '%TIME_TRUNCATE_FRACTIONAL%'").Scan(&adopted)
		if err == nil && !adopted {
			err = errors.New("sql_mode is unchanged")
		}
		return err
	})
}

func mustExec(t *testing.T, db *sql.DB, statements ...string) {
	t.Helper()
	for _, s := range statements {
		if _, err := db.ExecContext(t.Context(), s); err != nil {
			t.Fatalf("%s: %v", s, err)
		}
	}
}

// requireSameResults compares the results of queries on both servers, in any order of rows.
func (m *mariaDBImport) requireSameResults(queries ...string) {
	m.t.Helper()
	for _, q := range queries {
		var results [2][]string
		for i, db := range []*sql.DB{m.from.db, m.admin} {
			rows, err := table.Strings(m.t.Context(), db, q)
			if err != nil || len(rows) == 0 {
				m.t.Fatalf("%s returned %d rows, %v", q, len(rows), err)
			}
			for _, r := range rows {
				results[i] = append(results[i], strings.Join(r, "|"))
			}
			slices.Sort(results[i])
		}
		for i := range max(len(results[0]), len(results[1])) {
			if i >= min(len(results[0]), len(results[1])) || results[0][i] != results[1][i] {
				m.t.Errorf("%s:\nsource  %.600q\ncluster %.600q", q, strings.Join(results[0][i:], "\n"), strings.Join(results[1][i:], "\n"))
				break
			}
		}
	}
}

// mariaDBFindings lists the findings that 'import --check' must report for testdata/mariadb.sql. It
// maps the name of each finding to texts that the finding must contain.
var mariaDBFindings = map[string][]string{
	"mariadb":           {"--copy-only"},
	"source_writable":   {"read_only"},
	"read_only_exempt":  {"account author@%", "event shop.cleanup"},
	"data_types":        {"column u: uuid", "column i6: inet6", "column i4: inet4", "column p:"},
	"json_text":         {"shop.special: column j"},
	"collations":        {"shop.words: utf8mb4_uca1400_ai_ci", "latin1_nopad_bin"},
	"system_versioning": {"shop.versioned"},
	"table_attributes":  {"column packed: COMPRESSED", "column short: COMPRESSED", "PAGE_COMPRESSED", "CONSTRAINT_1"},
	"expressions":       {"column n: DEFAULT", "column n: CHECK", "column next: generated", "view shop.summary", "trigger shop.first_step"},
	"mariadb_features":  {"shop.fallback: MySQL has no NVL()", "shop.nothing: sql_mode", "shop.oracle_style: sql_mode"},
	"sequences":         {"shop.tickets"},
	"packages":          {"shop.tools"},
	"database_comments": {"shop"},
	"not_innodb":        {"shop.aria"},
	"tables_rejected":   {"shop.periods"},
	"left_out":          {"shop.nothing", "shop.oracle_style"},
	"password_needed":   {"curve@% (ed25519)"},
	"localhost":         {"backup@localhost"},
	"account_features":  {"shopper@%: MAX_STATEMENT_TIME", "the alternative login with unix_socket", "PUBLIC@%", "closed@%: the age"},
	"mariadb_settings":  {"max_statement_time = 600", "SIMULTANEOUS_ASSIGNMENT"},
	"options":           {"TIME_TRUNCATE_FRACTIONAL"},
}

// losslessFindings are those of mariaDBFindings that need no --accept.
var losslessFindings = strings.Fields("json_text table_attributes expressions not_innodb password_needed localhost options")

// TestImportFromMariaDB imports objects and accounts that use MariaDB-specific features.
func TestImportFromMariaDB(t *testing.T) {
	if !*migrationMariaDB {
		testenv.RunBy(t, "migration-mariadb")
	}
	t.Run("stable", func(t *testing.T) {
		release, _ := stableMariaDB(t)
		newMariaDBImport(t, release.start(t, "--event-scheduler=ON"), "").importObjects(false)
	})
	t.Run("unstable", func(t *testing.T) {
		newMariaDBImport(t, unstableMariaDB(t).start(t, "--event-scheduler=ON", "--log-bin=source", "--log-bin-trust-function-creators"), "8.4").
			importObjects(true)
	})
}

func (m *mariaDBImport) importObjects(nativePasswords bool) {
	t := m.t
	script, err := os.ReadFile(filepath.Join("testdata", "mariadb.sql"))
	fixture.NoError(t, err)
	setup, err := fixture.OpenAs(t, m.from.addr, authorUser, sourcePassword).Conn(t.Context())
	fixture.NoError(t, err)
	defer setup.Close()
	for statement := range strings.SplitSeq(strings.TrimSuffix(string(script), ";\n"), ";\n") {
		if _, err := setup.ExecContext(t.Context(), statement); err != nil {
			t.Fatalf("%s: %v", statement, err)
		}
	}
	mustExec(t, m.from.db, "SET GLOBAL max_statement_time = 600, GLOBAL sql_mode = CONCAT(@@GLOBAL.sql_mode, ',SIMULTANEOUS_ASSIGNMENT')")

	mustExec(t, m.from.db, "CREATE USER aged IDENTIFIED BY 'x' PASSWORD EXPIRE INTERVAL 9 DAY",
		"UPDATE mysql.global_priv SET priv = JSON_SET(priv, '$.password_last_changed', UNIX_TIMESTAMP() - 10 * 86400) WHERE user = 'aged'")

	report := m.check()
	for name, texts := range mariaDBFindings {
		severity := importer.Blocker
		if slices.Contains(losslessFindings, name) {
			severity = importer.Warning
		}
		i := slices.IndexFunc(report.Findings, func(f importer.Finding) bool { return f.Name == name && f.Severity == severity })
		for _, text := range texts {
			if i < 0 || !strings.Contains(report.Findings[i].Do+strings.Join(report.Findings[i].Objects, "\n"), text) {
				t.Errorf("no finding %s: %s with %q", severity, name, text)
			}
		}
	}
	if t.Failed() {
		t.Fatalf("the report is %+v", report)
	}
	fixture.CheckRefused(t, m.to, "cannot replicate from MariaDB", m.command("--accept", strings.Join(report.Blockers(nil), ","))...)
	m.adoptOptions(report)

	selection := []string{"--copy-only", "--exclude", "shop.periods"}
	report = m.check(selection...)
	accepted := report.Blockers([]string{"source_writable"})
	accepted = append(accepted, importer.AcceptEvents)
	if slices.ContainsFunc(report.Findings, func(f importer.Finding) bool { return f.Name == "options" }) || slices.Contains(accepted, "tables_rejected") {
		t.Fatalf("the report is %+v", report)
	}
	command := m.command(append(selection, "--accept", strings.Join(accepted, ","))...)
	if _, err := m.to.Run(t.Context(), command...); err == nil || !strings.Contains(err.Error(), "nothing was copied: source_writable\n") {
		t.Fatalf("the import of a writable server returned %v", err)
	}
	m.copiesWritableSource()
	mustExec(t, m.from.db, "SET GLOBAL read_only = ON")
	m.refusesWritesDuringCopy()
	fixture.MustRun(t, t.Context(), m.to, command...)

	// Insert new rows on both servers, to check that the column defaults and the order of the
	// triggers are the same.
	for _, db := range []*sql.DB{m.from.db, m.admin} {
		mustExec(t, db, "INSERT INTO shop.plain (id) VALUES (1)", "INSERT INTO shop.special (u) VALUES ('00000000-0000-0000-0000-000000000001')",
			"INSERT INTO shop.parts VALUES (2, 10)", "INSERT INTO shop.`Odd 表` (`k?`, g, d, day) VALUES ('a', POINT(1, 1), 3, NULL)")
	}
	m.requireSameResults(
		"SELECT id, ti, z, de, CAST(f AS DOUBLE) + 0e0, CAST(fn AS DOUBLE) + 0e0, f2, db, HEX(b), "+
			"y, d, tm, dt, ts, vc, l1, gbk, HEX(vb), e, s, tx, tp, te, tl, HEX(bl) FROM shop.plain",
		"SELECT u, i6, i4, j, HEX(p), n, c, hidden, packed, short, twice, next FROM shop.special",
		"SELECT * FROM shop.words", "SELECT * FROM shop.numbers", "SELECT * FROM shop.aria", "SELECT * FROM shop.parts", "SELECT * FROM shop.versioned",
		"SELECT `k?`, `default`, HEX(g), d, tiny, day, zero, bin, third FROM shop.`Odd 表`", "SELECT * FROM shop.heap",
		"SELECT table_comment FROM information_schema.tables WHERE table_name = 'Odd 表'",
		"SELECT * FROM shop.summary", "SELECT * FROM shop.western", "SELECT shop.fraction(), shop.commented(), shop.western()",
		"SELECT routine_comment FROM information_schema.routines WHERE routine_name = 'western'",
		"SELECT event_name, status FROM information_schema.events WHERE event_schema = 'shop'")
	m.checkAccounts(nativePasswords)
	fixture.NoError(t, fixture.CheckValue(m.to, m.to.Nodes[0], "SELECT password_expired FROM mysql.user WHERE user = 'aged'", "Y"))
	m.namesWrongValues()
}

// namesWrongValues copies values that MySQL rejects or computes differently into the cluster, which
// is now in use.
func (m *mariaDBImport) namesWrongValues() {
	mustExec(m.t, m.from.db, "CREATE DATABASE more", "CREATE TABLE more.t (id INT PRIMARY KEY, j JSON, a TEXT AS (JSON_EXTRACT(j, '$.a')))",
		`INSERT INTO more.t (id, j) VALUES (1, '{"a": {"z": 1, "b": 2}}'), (2, '[1.]')`)
	command := m.command("--copy-only", "--include", "more", "--accept", "account_features,mariadb_settings")
	const row = "more.t.j: id = 2"
	fixture.CheckRefused(m.t, m.to, row, command...)
	fixture.CheckRefused(m.t, m.to, "MySQL rejects the JSON in:", append(command, "--accept", "invalid_json")...)
	mustExec(m.t, m.from.db, "DELETE FROM more.t WHERE id = 2")
	fixture.CheckRefused(m.t, m.to, "the virtual column a", command...)
	mustExec(m.t, m.from.db, "DELETE FROM more.t")
	fixture.MustRun(m.t, m.t.Context(), m.to, command...)
}

// copy calls the importer directly, and passes its messages to the given function.
func (m *mariaDBImport) copy(onMessage func(string)) error {
	login := func(addr, user, password string) *mysql.Config {
		c := mysql.NewConfig()
		c.Net = "tcp"
		c.Addr = addr
		c.User = user
		c.Passwd = password
		return c
	}
	to, err := importer.OpenCluster(login(m.to.Nodes[0].RW, m.to.User, m.to.Password))
	fixture.NoError(m.t, err)
	defer to.Close()
	source, err := importer.OpenSource(m.t.Context(), login(m.from.addr, moverUser, sourcePassword))
	fixture.NoError(m.t, err)
	defer source.Close()
	source.Filter.Exclude = []string{"shop.periods"}
	_, err = importer.Copy(m.t.Context(), source, to, importer.Options{
		Workers: 2, LeaveOut: true, OnProgress: func(importer.Progress) {}, OnMessage: onMessage,
	})
	return err
}

// copiesWritableSource copies a source server that still accepts writes. The output must warn that
// later writes are missing from the copy, and must list what was not compared.
func (m *mariaDBImport) copiesWritableSource() {
	var messages string
	if err := m.copy(func(text string) { messages += text }); err != nil || !strings.Contains(messages, "accepts writes") ||
		!strings.Contains(messages, "not compared: column defaults") {
		m.t.Fatalf("the trial copy printed %q, %v", messages, err)
	}
}

// refusesWritesDuringCopy checks that the import fails if the source server changes after its rows
// were copied. The changes come from an administrator, who can write despite read_only.
func (m *mariaDBImport) refusesWritesDuringCopy() {
	t := m.t
	for _, c := range []struct{ write, want string }{
		{"SET STATEMENT sql_log_bin = 0 FOR UPDATE shop.numbers SET plain_id = NULL WHERE id = 4400; UPDATE shop.words SET n = 7 WHERE n = 8",
			"rows of shop.numbers, rows of shop.words"},
		{"CREATE TABLE shop.late (a INT PRIMARY KEY); GRANT INDEX ON shop.* TO shopper", "account shopper@%, table shop.late"},
		{"SET GLOBAL read_only = OFF", "no longer read-only"},
	} {
		err := m.copy(func(text string) {
			if strings.HasPrefix(text, "comparing") {
				mustExec(t, m.from.db, c.write)
			}
		})
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Fatalf("after %s, the copy returned %v, want %q", c.write, err, c.want)
		}
	}
	mustExec(t, m.from.db, "SET GLOBAL read_only = ON")
}

func (m *mariaDBImport) resetPassword(account, password string) {
	file := filepath.Join(m.t.TempDir(), "password")
	fixture.NoError(m.t, os.WriteFile(file, []byte(password), 0o600))
	fixture.MustRun(m.t, m.t.Context(), m.to, "account", "reset", account, "--password-file", file)
}

// checkAccounts checks that the cluster and the source server allow and deny the same statements
// for each imported account.
func (m *mariaDBImport) checkAccounts(nativePasswords bool) {
	const password = "App-12345"
	mustExec(m.t, m.from.db, "SET GLOBAL read_only = OFF")
	if !nativePasswords {
		m.resetPassword("shopper", password)
		m.resetPassword("either", password)
	}
	for _, c := range []struct {
		user, password, statement string
		allowed                   bool
	}{
		{"shopper", password, "SELECT * FROM shop.aria", true},
		{"shopper", password, "UPDATE shop.parts SET b = 1 WHERE a = 0", true},
		{"shopper", password, "SELECT shop.greet('a')", true},
		{"shopper", password, "UPDATE shop.parts SET a = 1 WHERE a = 0", false},
		{"shopper", password, "DELETE FROM shop.parts WHERE FALSE", false},
		{"shopper", password, "SET ROLE spare; DELETE FROM shop.parts WHERE FALSE", true},
		{"shopper", "", "DO 1", false},
		{"either", password, "DELETE FROM shop.parts WHERE FALSE", true},
		{"either", password, "SELECT * FROM mysql.db", false},
		{"closed", password, "DO 1", false},
		{"barred", password, "DO 1", false},
		{"reader", "", "DO 1", false},
		{"curve", "", "DO 1", false},
	} {
		for _, addr := range []string{m.from.addr, m.to.Nodes[0].RW} {
			if _, err := fixture.OpenAs(m.t, addr, c.user, c.password).ExecContext(m.t.Context(), c.statement); (err == nil) != c.allowed {
				m.t.Errorf("%s at %s (the source server is at %s): %s: %v", c.user, addr, m.from.addr, c.statement, err)
			}
		}
	}
}

// TestImportApplicationsFromMariaDB installs WordPress and MediaWiki on MariaDB, and moves them to
// a cluster while clients edit over HTTP.
func TestImportApplicationsFromMariaDB(t *testing.T) {
	if !*migrationMariaDB {
		testenv.RunBy(t, "migration-mariadb")
	}
	stable, tree := stableMariaDB(t, "wordpress", "mediawiki", "mediawiki-classes")
	for series, release := range map[string]mariaDBRelease{"8.4": stable, "": unstableMariaDB(t)} {
		t.Run(cmp.Or(series, "default"), func(t *testing.T) {
			m := newMariaDBImport(t, release.start(t), series)
			host := &migration{t: t, from: &migrationSource{addr: m.from.addr, server: &mysqltest.Server{DB: m.from.db}}}
			sites := []*site{startSite(host, tree, "wordpress", wordPress{}), startSite(host, tree, "mediawiki", mediaWiki{})}
			for _, s := range sites {
				s.awaitEdits("before the import", 5)
			}
			m.adoptOptions(m.check("--copy-only"))
			mustExec(t, m.from.db, "SET GLOBAL read_only = ON")
			// The only finding to accept is that the test's own administrator can still write.
			fixture.MustRun(t, t.Context(), m.to, m.command("--copy-only", "--accept", "read_only_exempt")...)
			m.from.kill()
			for _, s := range sites {
				if series == "" {
					m.resetPassword(s.name, sourcePassword)
				}
				s.useDatabase(m.to.Nodes[0].RW)
				s.awaitEdits("in the cluster", 5)
				s.verify()
			}
		})
	}
}
