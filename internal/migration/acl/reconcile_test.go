package acl

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/mysqltest/managed"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// fixture holds a source server and a cluster server. The tests use the cluster server's agent
// account, which has all privileges, as the replication applier does.
type fixture struct {
	t        *testing.T
	series   string
	source   *mysqltest.Server
	cluster  *sql.DB
	server   *mysqld.Server
	r        Reconciler
	executed []string
}

var objects = []string{
	"CREATE DATABASE IF NOT EXISTS shop", "CREATE DATABASE IF NOT EXISTS blog",
	"CREATE TABLE IF NOT EXISTS shop.t (id INT PRIMARY KEY, Note TEXT)", "CREATE TABLE IF NOT EXISTS blog.`a b` (id INT PRIMARY KEY, Note TEXT)",
	"DROP PROCEDURE IF EXISTS shop.p", "CREATE PROCEDURE shop.p() DO 1", "DROP FUNCTION IF EXISTS shop.p",
	"CREATE FUNCTION shop.p() RETURNS INT DETERMINISTIC RETURN 1",
}

func open(t *testing.T, socket, user, password string) *sql.DB {
	c := mysql.NewConfig()
	c.Net = "unix"
	c.Addr = socket
	c.User = user
	c.Passwd = password
	c.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(connector)
	t.Cleanup(func() { db.Close() })
	return db
}

func TestReconciledAccountsMatchSource(t *testing.T) {
	testenv.OnlyFull(t)
	reconcileInto(t, mysqld.Config{})
}

// A cluster that runs MySQL 8.4 keeps mysql_native_password hashes instead of converting them.
func TestClusterAccountsMatchSourceOnMySQL84(t *testing.T) {
	testenv.OnlyLong(t)
	reconcileInto(t, mysqld.Config{Install: mysqltest.Series(t, "8.4")})
}

func reconcileInto(t *testing.T, cfg mysqld.Config) {
	server := managed.StartWritable(t, cfg)
	if c, err := server.Accounts.Convert(t.Context()); err != nil || !c.Done {
		t.Fatal(c, err)
	}
	user, password := server.Agent()
	cluster := open(t, server.Socket(), user, password)
	all := []string{"5.7", "8.0"}
	if testenv.Long() {
		all = append(all, "8.4")
	}
	for _, series := range all {
		t.Run(series, func(t *testing.T) {
			source := mysqltest.Start(t,
				mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, series)}, Args: []string{"--loose-mysql-native-password=ON"}})
			source.Exec(t, objects...)
			for name, test := range map[string]func(*fixture){
				"random":       (*fixture).random,
				"passwords":    (*fixture).passwords,
				"expiry":       (*fixture).expiry,
				"privileges":   (*fixture).privileges,
				"own accounts": (*fixture).existingAccounts,
			} {
				t.Run(name, func(t *testing.T) {
					p := &fixture{t: t, series: series, source: source, cluster: cluster, server: server}
					p.exec(objects...)
					defer p.clear()
					test(p)
				})
			}
		})
	}
}

func (p *fixture) clear() {
	for _, a := range p.job().Source {
		if a.Name != restricted {
			p.source.Exec(p.t, "DROP USER "+a.quoted())
		}
	}
	p.sync()
}

func (p *fixture) exec(statements ...string) {
	p.t.Helper()
	for _, s := range statements {
		if _, err := p.cluster.ExecContext(p.t.Context(), s); err != nil {
			p.t.Fatalf("%s: %v", s, err)
		}
	}
}

func (p *fixture) job() Job {
	p.t.Helper()
	source, err := Read(p.t.Context(), p.source.DB)
	if err != nil {
		p.t.Fatal(err)
	}
	p.executed = nil
	return Job{Source: source, Cluster: p.cluster, ID: "test", Password: "of the import", Execute: func(ctx context.Context, s string) error {
		p.executed = append(p.executed, s)
		if _, err := p.cluster.ExecContext(ctx, s); err != nil {
			p.t.Errorf("%s: %v", s, err)
			return Refusal{err}
		}
		return nil
	}}
}

// sync reconciles the accounts and returns the findings. It also checks that a second run executes
// no statement. The second run uses a fresh Reconciler, as a new leader would.
func (p *fixture) sync() map[string]string {
	p.t.Helper()
	findings, err := p.r.Run(p.t.Context(), p.job())
	if err != nil {
		p.t.Fatal(err)
	}
	p.r = Reconciler{}
	if _, err := p.r.Run(p.t.Context(), p.job()); err != nil || len(p.executed) > 0 {
		p.t.Fatalf("the second run executed %q: %v", p.executed, err)
	}
	found := map[string]string{}
	for _, f := range findings {
		found[f.Name] = strings.Join(f.Accounts, ", ")
	}
	return found
}

func (p *fixture) expect(name, accounts string) {
	p.t.Helper()
	if found := p.sync(); found[name] != accounts {
		p.t.Errorf("%s should name %q; the findings are %q", name, accounts, found)
	}
}

func (p *fixture) checkAccess(want bool, user, password, statement string) {
	p.t.Helper()
	db := open(p.t, p.server.Socket(), user, password)
	defer db.Close()
	if _, err := db.ExecContext(p.t.Context(), statement); (err == nil) != want {
		p.t.Errorf("%s with password %q: %s: %v", user, password, statement, err)
	}
}

func (p *fixture) setPassword(name Name, password string, want error) {
	p.t.Helper()
	if _, err := p.r.SetPassword(p.t.Context(), p.job(), name, password); !errors.Is(err, want) {
		p.t.Errorf("set the password of %v to %q: %v, want %v", name, password, err, want)
	}
}

var (
	words = regexp.MustCompile(`\w+`)
	// clusterOnly matches the parts of SHOW GRANTS and SHOW CREATE USER output that appear only on
	// a cluster, or only in later MySQL versions.
	clusterOnly = regexp.MustCompile(`"phxsql_import": \{[^}]*\}|ATTRIBUTE|PASSWORD (HISTORY|REUSE INTERVAL|REQUIRE CURRENT) DEFAULT`)
	credentials = regexp.MustCompile(`IDENTIFIED WITH '\w+'( AS '(\\.|[^'\\])*')?`)
)

// shown returns the server's own description of all accounts, with the words of each line sorted.
func (p *fixture) shown(db *sql.DB) (lines []string) {
	list := func(text string) (values []string) {
		rows, err := query(p.t.Context(), db, text)
		if err != nil {
			p.t.Fatal(err)
		}
		for _, r := range rows {
			for _, v := range r {
				values = append(values, v)
			}
		}
		return values
	}
	list("FLUSH PRIVILEGES") // reload the privilege cache that SHOW reads, because some statements leave it out of sync with the grant tables
	for _, account := range list("SELECT CONCAT(QUOTE(user), '@', QUOTE(host)) FROM mysql.user WHERE user LIKE 'u%'") {
		hash := list("SELECT CONCAT(plugin, HEX(authentication_string)) FROM mysql.user WHERE CONCAT(QUOTE(user), '@', QUOTE(host)) = \"" +
			strings.ReplaceAll(account, `\`, `\\`) + `"`)
		for _, line := range append(list("SHOW GRANTS FOR "+account), list("SHOW CREATE USER "+account)...) {
			line = credentials.ReplaceAllString(clusterOnly.ReplaceAllString(line, ""), hash[0])
			if w := words.FindAllString(strings.ToLower(line), -1); len(w) > 0 {
				slices.Sort(w)
				lines = append(lines, account+": "+strings.Join(w, " "))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// random makes random account changes that a cluster can represent, reconciles them, and compares
// the SHOW output of both servers.
func (p *fixture) random() {
	rng := rand.New(rand.NewPCG(testenv.Seed(p.t, 1), 0))
	pick := func(list string) string { all := strings.Split(list, "|"); return all[rng.IntN(len(all))] }
	plugins, options := "sha256_password", "ACCOUNT LOCK|ACCOUNT UNLOCK|PASSWORD EXPIRE|PASSWORD EXPIRE NEVER|"+
		"PASSWORD EXPIRE INTERVAL 9 DAY|REQUIRE SSL|REQUIRE NONE|"+
		"REQUIRE SUBJECT '/CN=a' AND CIPHER 'x'|WITH MAX_USER_CONNECTIONS 7|WITH MAX_QUERIES_PER_HOUR 5 MAX_USER_CONNECTIONS 0"
	templates := "CREATE USER $u $i|CREATE USER $u $i|DROP USER $u|RENAME USER $u TO $u|ALTER USER $u $i|ALTER USER $u $o|ALTER USER $u $o" +
		strings.Repeat("|GRANT $g TO $u|GRANT $g TO $u|GRANT $g TO $u WITH GRANT OPTION|REVOKE $g FROM $u", 3) + "|REVOKE ALL, GRANT OPTION FROM $u"
	grants := "SELECT ON *.*|INSERT, PROCESS ON *.*|UPDATE, DROP ON *.*|GRANT OPTION ON *.*|" +
		"SELECT ON shop.*|ALL ON blog.*|INSERT, UPDATE ON shop.*|GRANT OPTION ON shop.*|" +
		"SELECT, UPDATE ON shop.t|SELECT (id, Note) ON shop.t|UPDATE (note) ON blog.`a b`|ALL ON blog.`a b`|" +
		"EXECUTE ON PROCEDURE shop.p|ALL ON FUNCTION shop.P|CREATE, SELECT ON shop.absent"
	if p.series != "5.7" {
		plugins += "|caching_sha2_password|caching_sha2_password"
		options += "|PASSWORD HISTORY 3|PASSWORD REUSE INTERVAL 4 DAY|PASSWORD REQUIRE CURRENT|PASSWORD REQUIRE CURRENT OPTIONAL|" +
			"FAILED_LOGIN_ATTEMPTS 3 PASSWORD_LOCK_TIME UNBOUNDED|" +
			`FAILED_LOGIN_ATTEMPTS 0 PASSWORD_LOCK_TIME 0|COMMENT 'it''s é'|ATTRIBUTE '{"a": {"b": 1}}'|ATTRIBUTE '{"a": {"c": [2]}}'|DISCARD OLD PASSWORD`
		templates += "|CREATE ROLE $u|GRANT $u TO $u|GRANT $u TO $u WITH ADMIN OPTION|REVOKE $u FROM $u|" +
			"SET DEFAULT ROLE ALL TO $u|SET DEFAULT ROLE NONE TO $u|" +
			"ALTER USER $u IDENTIFIED BY 'next$n' RETAIN CURRENT PASSWORD|REVOKE SELECT ON shop.* FROM $u|REVOKE INSERT ON blog.* FROM $u"
		grants += "|XA_RECOVER_ADMIN ON *.*|SHOW_ROUTINE, XA_RECOVER_ADMIN ON *.*"
		p.source.Exec(p.t, "SET GLOBAL partial_revokes = OFF")
	}
	expand := func(macro string) string {
		return map[string]func() string{
			"$u": func() string { return pick("u1|u1|u2|u2@'10.%'|`u'é`|u3") },
			"$i": func() string {
				return "IDENTIFIED WITH " + pick(plugins) + pick(fmt.Sprintf(" BY 'p%d'| BY 'q%[1]d'| BY ''", rng.Int()))
			},
			"$o": func() string { return pick(options) },
			"$g": func() string { return pick(grants) },
			"$n": func() string { return fmt.Sprint(rng.Int()) },
		}[macro]()
	}
	count := 12
	if testenv.Long() {
		count = 100
	}
	for range count {
		var history []string
		for range 1 + rng.IntN(20) {
			s := regexp.MustCompile(`\$.`).ReplaceAllStringFunc(pick(templates), expand)
			if strings.Contains(s, "é`") && (strings.HasPrefix(s, "RENAME") || strings.Contains(strings.ToLower(s), " shop.p ")) {
				continue // MySQL 8.0 and later store non-ASCII names wrongly in mysql.procs_priv
			}
			if _, err := p.source.DB.ExecContext(p.t.Context(), s); err == nil {
				history = append(history, s)
			}
		}
		p.expect(problem.AccountsDiffer, "")
		if there, here := p.shown(p.source.DB), p.shown(p.cluster); !slices.Equal(there, here) || p.t.Failed() {
			only := func(a, b []string) string {
				return strings.Join(slices.DeleteFunc(slices.Clone(a), func(s string) bool { return slices.Contains(b, s) }), "\n")
			}
			p.t.Fatalf("after\n%s\nonly the source has\n%s\nonly the cluster has\n%s", strings.Join(history, "\n"), only(there, here), only(here, there))
		}
	}
}

func (p *fixture) passwords() {
	const native = " IDENTIFIED WITH mysql_native_password BY "
	long := strings.Repeat("längeres ", 9)
	p.source.Exec(p.t, "CREATE USER web@'local%'"+native+"'wp'", "CREATE USER web"+native+"'"+long+"'", "CREATE USER blank"+native+"''",
		"CREATE USER mover"+native+"'of the import'", "CREATE USER former"+native+"'x' ACCOUNT LOCK")
	p.sync()
	if t, err := readTarget(p.t.Context(), p.cluster); err != nil {
		p.t.Fatal(err)
	} else if t.plugins[nativePassword] {
		p.expect(problem.PasswordNeeded, "")
		p.checkAccess(true, "web", "wp", "DO 1")
		return
	}
	p.expect(problem.PasswordNeeded, "web@% (mysql_native_password), web@local% (mysql_native_password)")
	p.checkAccess(true, "blank", "", "DO 1")
	p.checkAccess(true, "mover", "of the import", "DO 1")
	p.checkAccess(false, "web", "", "DO 1")
	p.setPassword(Name{"web", ""}, "wrong", ErrWrongPassword)
	p.setPassword(Name{"web", "%"}, "wp", ErrWrongPassword)
	p.setPassword(Name{"nobody", ""}, "wp", ErrNoAccount)
	p.setPassword(Name{"web", ""}, "wp", nil)
	p.setPassword(Name{"former", ""}, "x", nil)
	p.expect(problem.PasswordNeeded, "web@% (mysql_native_password)")
	p.checkAccess(true, "web", "wp", "DO 1")
	p.checkAccess(false, "former", "x", "DO 1")

	p.setPassword(Name{"web", "%"}, long, nil)
	p.r = Reconciler{}
	p.source.Exec(p.t, "RENAME USER web TO shop", "ALTER USER web@'local%'"+native+"'changed'")
	p.expect(problem.PasswordNeeded, "web@local% (mysql_native_password)")
	p.checkAccess(true, "shop", long, "DO 1")
	p.checkAccess(false, "web", "wp", "DO 1")
	if p.series == "5.7" {
		return
	}

	// DISCARD OLD PASSWORD invalidates a converted secondary password, but not a converted primary one.
	p.source.Exec(p.t, "CREATE USER early"+native+"'e1', late"+native+"'l1'",
		"ALTER USER early IDENTIFIED BY 'e2' RETAIN CURRENT PASSWORD, late IDENTIFIED BY 'l2' RETAIN CURRENT PASSWORD")
	p.setPassword(Name{"early", ""}, "e2", nil)
	p.setPassword(Name{"late", ""}, "l1", nil)
	p.checkAccess(true, "late", "l1", "DO 1")
	p.source.Exec(p.t, "ALTER USER early DISCARD OLD PASSWORD, late DISCARD OLD PASSWORD")
	p.expect(problem.PasswordNeeded, "late@% (mysql_native_password), web@local% (mysql_native_password)")
	p.checkAccess(true, "early", "e2", "DO 1")
	p.checkAccess(false, "late", "l1", "DO 1")
}

// MySQL does not mark a password that has outlived its lifetime, and the cluster's copy is younger.
func (p *fixture) expiry() {
	p.source.Exec(p.t, "SET timestamp = UNIX_TIMESTAMP() - 10 * 86400", "CREATE USER aged PASSWORD EXPIRE INTERVAL 9 DAY",
		"CREATE USER valid PASSWORD EXPIRE INTERVAL 11 DAY", "CREATE USER usual", "SET timestamp = DEFAULT")
	p.sync()
	p.checkAccess(false, "aged", "", "DO 1")
	p.checkAccess(true, "valid", "", "DO 1")
	p.checkAccess(true, "usual", "", "DO 1")
	p.source.Exec(p.t, "SET GLOBAL default_password_lifetime = 9", "ALTER USER aged PASSWORD EXPIRE NEVER")
	defer p.source.Exec(p.t, "SET GLOBAL default_password_lifetime = 0")
	p.sync()
	p.checkAccess(true, "aged", "", "DO 1")
	p.checkAccess(false, "usual", "", "DO 1")
}

func (p *fixture) privileges() {
	p.source.Exec(p.t, "/*!80016 SET GLOBAL partial_revokes = OFF */", "CREATE USER admin, tenant, direct@'%', host@'web1.example.com', wp@localhost",
		"GRANT ALL ON *.* TO admin WITH GRANT OPTION",
		"GRANT ALL ON mysql.* TO admin", "GRANT UPDATE ON mysql.user TO tenant", "GRANT SELECT ON `%o%`.* TO tenant", "GRANT INSERT ON `sh%`.* TO tenant",
		"CREATE TABLE shop.gone (id INT)", "GRANT SELECT, INSERT (id) ON shop.gone TO direct", "DROP TABLE shop.gone",
		"UPDATE mysql.user SET process_priv = 'Y' WHERE user = 'direct'")
	p.expect("unmatched_host", "host@web1.example.com") // no host name can match, because clients reach this server only through a Unix socket
	p.expect("dormant_grants", "direct@% (shop.gone)")
	p.checkAccess(true, "admin", "", "SELECT * FROM shop.t, mysql.user")
	p.checkAccess(true, "direct", "", "SELECT * FROM information_schema.innodb_trx")
	p.checkAccess(true, "tenant", "", "SELECT * FROM blog.`a b`")
	p.checkAccess(true, "tenant", "", "INSERT IGNORE INTO shop.t (id) VALUES (1)")
	p.checkAccess(false, "tenant", "", "SELECT * FROM shop.t")
	p.checkAccess(false, "direct", "", "CREATE TABLE shop.gone (id INT PRIMARY KEY)")
	p.exec("CREATE TABLE shop.gone (id INT PRIMARY KEY)")
	p.checkAccess(true, "direct", "", "SELECT * FROM shop.gone")
	p.exec("DROP TABLE shop.gone")
	p.checkAccess(false, "tenant", "", "UPDATE mysql.user SET super_priv = 'Y' LIMIT 0")
	for _, user := range []string{"admin", "tenant"} {
		p.checkAccess(false, user, "", "SET sql_log_bin = 0")
	}

	p.source.Exec(p.t, "GRANT INSERT ON shop.* TO tenant", "REVOKE INSERT ON `sh%`.* FROM tenant")
	p.sync()
	p.checkAccess(true, "tenant", "", "INSERT IGNORE INTO shop.t (id) VALUES (1)")
	if p.series == "5.7" {
		return
	}

	// With partial_revokes, the source reads schema names literally.
	p.source.Exec(p.t, "SET GLOBAL partial_revokes = ON", "CREATE USER most", "GRANT SELECT ON *.* TO most", "REVOKE SELECT ON shop.* FROM most")
	p.expect(problem.PartialRevokes, "most@%")
	p.checkAccess(false, "most", "", "SELECT * FROM shop.t")
	p.checkAccess(false, "tenant", "", "SELECT * FROM blog.`a b`")
}

func (p *fixture) existingAccounts() {
	p.exec("CREATE USER app IDENTIFIED BY 'of the cluster'", "CREATE USER local IDENTIFIED BY 'x'")
	defer p.exec("DROP USER app, local")
	p.source.Exec(p.t, "CREATE USER app IDENTIFIED BY 'of the source'", "GRANT SELECT ON shop.* TO app",
		"CREATE USER root IDENTIFIED WITH sha256_password BY 'of root'", "GRANT SELECT ON shop.* TO root")
	p.expect("same_name", "app@%")
	p.expect("own_privileges", "app@%")
	p.expect("root", "root@%")
	p.checkAccess(true, "app", "of the cluster", "DO 1")
	p.setPassword(Name{"app", ""}, "of the cluster", ErrWrongPassword)
	p.setPassword(Name{"app", ""}, "of the source", nil)
	p.setPassword(Name{"root", ""}, "of root", nil)
	p.expect("same_name", "")
	p.expect("root", "")
	p.source.Exec(p.t, "DROP USER app")
	p.sync()
	p.checkAccess(true, "app", "of the source", "DO 1")
	p.checkAccess(true, "local", "x", "DO 1")
}

func TestAccountsThatCannotConnectFromMembersAreReported(t *testing.T) {
	var source []Account
	for _, host := range []string{"%", "10.1.%", "10.1.0.0/255.255.0.0", "10.1.0.0/16", "10.1.2.0/24", "10.1.2._", "10.2.%", "web.example.com"} {
		source = append(source, Account{Name: Name{fmt.Sprint("u", len(source)), host}})
	}
	source = append(source, Account{Name: Name{"u0", "10.9.9.9"}})
	found := Forwarded(source, []string{"10.1.2.3", "10.1.3.4"})
	if want := []string{"u4@10.1.2.0/24", "u5@10.1.2._", "u6@10.2.%", "u7@web.example.com"}; len(found) != 1 || !slices.Equal(found[0].Accounts, want) {
		t.Errorf("found %v, want %v", found, want)
	}
}
