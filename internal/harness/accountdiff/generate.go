package accountdiff

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

var (
	patterns         = []string{`ad_a`, `ad\_a`, `adxa`, `ad\_b`, `ad%`, `ad\_%`, `ad_%`, `ad\_a%`, `ad_a%`, `ad__`, `ad\__`, `%a`}
	columnPrivileges = []string{"SELECT (a)", "SELECT (a, b)", "UPDATE (b)", "INSERT (a)", "REFERENCES (b)"}
	tablePrivileges  = []string{"SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER", "INDEX", "TRIGGER", "SHOW VIEW"}
	schemaPrivileges = slices.Concat(tablePrivileges[:6], tablePrivileges, []string{"EXECUTE", "EVENT", "LOCK TABLES", "CREATE TEMPORARY TABLES"})
	globalPrivileges = slices.Concat(tablePrivileges, []string{
		"EXECUTE", "PROCESS", "CREATE USER", "CREATE ROLE", "SHOW DATABASES", "REPLICATION CLIENT", "USAGE",
		"CONNECTION_ADMIN", "ROLE_ADMIN", "SHOW_ROUTINE", "FLUSH_TABLES", "APPLICATION_PASSWORD_ADMIN",
	})
	// probes are statements that test an account's privileges on a schema, whose name replaces %s.
	// They change no data.
	probes = []string{
		"SELECT a FROM %s.t", "SELECT * FROM %s.t", "UPDATE %s.t SET b = 1", "DELETE FROM %s.t",
		"INSERT INTO %s.t (a) SELECT 1 FROM DUAL WHERE FALSE", "CALL %s.p()",
	}
)

type generator struct {
	*rand.Rand
	Sequence
	users, roles []account
	granted      []grant
	// The field passwords is true if this test sequence's accounts have passwords. Only some
	// sequences use passwords, because password hashing would take most of the run time.
	passwords bool
	// The field tracked is true if the accounts track failed logins (FAILED_LOGIN_ATTEMPTS 1). One
	// failed login would lock an account, so the sequence then never uses a wrong password.
	tracked bool
}

// grant holds the parts of a GRANT statement, so that later statements can refer to them.
type grant struct {
	privileges, level string
	to                account
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) percent(p int) bool { return g.IntN(100) < p }

// maybe returns the text with a probability of p percent, and otherwise an empty string.
func (g *generator) maybe(p int, text string) string {
	if g.percent(p) {
		return text
	}
	return ""
}

// Generate returns the sequence that a seed determines.
func Generate(seed uint64) Sequence {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0))}
	g.seed = seed
	g.node = g.IntN(60)
	g.passwords = g.percent(25)
	g.tracked = g.passwords && g.percent(30)
	name := func(prefix string) string { return fmt.Sprint(prefix, seed) }
	g.users = []account{{name("a_"), "%"}, {name("b_"), pick(g, "%", "127.%", "localhost")}, {name(pick(g, "a_", "c_")), "127.%"}}
	g.roles = []account{{name("r_"), "%"}, {name("s_"), "%"}}
	g.accounts, g.databases = slices.Concat(g.users, g.roles), []string{name("ad_a"), name("adxa")}

	g.before = []step{g.createUsers(g.users[:2]...)}
	if g.percent(40) {
		g.before = append(g.before, g.createRoles(),
			g.asAdmin(fmt.Sprintf("GRANT %v TO %v", g.roles[0], g.users[0])))
	} else {
		g.roles = g.users[1:2] // any account can be granted as a role
	}
	g.before = slices.Concat(g.before, []step{g.grant(), g.probe()}, g.steps(2+g.IntN(6)))
	g.during = statement{text: fmt.Sprintf(pick(g, "GRANT %s ON `%s`.* TO %v", "REVOKE %s ON `%s`.* FROM %v"),
		g.list(schemaPrivileges), pick(g, patterns...), g.user())}
	g.after = append(g.steps(2+g.IntN(4)), g.probe())
	if g.percent(25) {
		g.after = slices.Insert(g.after, 0, step(g.kill()))
	}
	if g.percent(40) {
		g.after = append(g.after, g.roundTrip())
	}
	return g.Sequence
}

func (g *generator) steps(n int) (steps []step) {
	for range n {
		switch p := g.IntN(100); {
		case p < 22:
			steps = append(steps, g.grant())
		case p < 36:
			steps = append(steps, g.revoke())
		case p < 46:
			steps = append(steps, g.role())
		case p < 54:
			steps = append(steps, g.changeAccount())
		case p < 62:
			steps = append(steps, g.database())
		case p < 70:
			steps = append(steps, g.kill())
		case p < 72:
			steps = append(steps, g.exception())
		case p < 90 && g.passwords:
			s := g.changePassword()
			steps = append(steps, s, login{user: s.accounts[0].user, previous: !g.tracked && g.percent(40), discard: g.percent(50)})
		default:
			steps = append(steps, g.probe())
		}
	}
	return steps
}

// user picks one of the sequence's three user accounts. It usually picks the first, so that this
// account accumulates overlapping grants. The third account does not exist when the sequence
// starts.
func (g *generator) user() account { return g.users[pick(g, 0, 0, 0, 0, 0, 0, 1, 1, 1, 2)] }

func (g *generator) grantee() account {
	if g.percent(25) {
		return pick(g, g.roles...)
	}
	return g.user()
}

func (g *generator) asAdmin(text string) statement {
	s := statement{text: text, form: pick(g, asText, asText, asText, asPrepared, asPrepared, asSQLPrepared, inDynamicRoutine)}
	if g.percent(3) { // creating a routine is slow
		s.form = inRoutine
	}
	return s
}

func (g *generator) asUser(a account, text string) statement {
	return statement{user: a.user, text: text, form: pick(g, asText, asText, asPrepared, asSQLPrepared)}
}

func (g *generator) asAnyone(text string) statement {
	if g.percent(15) {
		return g.asUser(g.user(), text)
	}
	return g.asAdmin(text)
}

func (g *generator) list(privileges []string) string {
	var list []string
	for range 1 + g.IntN(3) {
		list = append(list, pick(g, privileges...))
	}
	return strings.Join(list, ", ")
}

func (g *generator) newGrant() grant {
	to, schema := g.grantee(), pick(g, schemas...)
	switch p := g.IntN(100); {
	case p < 15:
		return grant{g.list(globalPrivileges), "*.*", to}
	case p < 72:
		return grant{pick(g, "ALL", g.list(schemaPrivileges), g.list(schemaPrivileges)), "`" + pick(g, patterns...) + "`.*", to}
	case p < 84:
		return grant{pick(g, "ALL PRIVILEGES", g.list(tablePrivileges), g.list(tablePrivileges)), schema + ".t", to}
	case p < 94:
		return grant{g.list(columnPrivileges), "TABLE " + schema + ".t", to}
	}
	return grant{pick(g, "EXECUTE", "ALTER ROUTINE", "ALL"), "PROCEDURE " + schema + ".p", to}
}

func (g *generator) grant() statement {
	n := g.newGrant()
	g.granted = append(g.granted, n)
	return g.asAnyone(fmt.Sprintf("GRANT %s ON %s TO %v%s%s", n.privileges, n.level, n.to,
		g.maybe(10, ", "+g.grantee().String()), g.maybe(25, " WITH GRANT OPTION")))
}

func (g *generator) revoke() statement {
	n := pick(g, g.granted...)
	switch g.IntN(10) {
	case 0:
		return g.asAnyone(fmt.Sprint("REVOKE ALL PRIVILEGES, GRANT OPTION FROM ", n.to))
	case 1:
		n.privileges, n.level = "ALL", "*.*"
	case 2:
		n.privileges = pick(g, "ALL", "GRANT OPTION")
	case 3:
		n.privileges, n.level = g.list(schemaPrivileges), "`"+pick(g, patterns...)+"`.*"
	case 4:
		n = g.newGrant()
	}
	return g.asAnyone(fmt.Sprintf("REVOKE %s%s ON %s FROM %v%s", g.maybe(20, "IF EXISTS "), n.privileges, n.level, n.to,
		g.maybe(10, " IGNORE UNKNOWN USER")))
}

// createRoles returns a CREATE ROLE statement for the sequence's roles. The statement is never sent
// as a prepared statement, because MySQL cannot prepare CREATE ROLE.
func (g *generator) createRoles() statement {
	s := g.asAdmin(fmt.Sprintf("CREATE ROLE %v, %v", g.roles[0], g.roles[1]))
	if s.form != inRoutine {
		s.form = asText
	}
	return s
}

func (g *generator) role() statement {
	role, user := pick(g, g.roles...), g.user()
	switch g.IntN(10) {
	case 0, 1, 2:
		return g.asAnyone(fmt.Sprintf("GRANT %v TO %v%s", role, g.grantee(), g.maybe(30, " WITH ADMIN OPTION")))
	case 3:
		return g.asAnyone(fmt.Sprintf("REVOKE %v FROM %v", role, user))
	case 4, 5:
		return g.asAnyone(fmt.Sprintf(pick(g, "SET DEFAULT ROLE %s TO %v", "ALTER USER %[2]v DEFAULT ROLE %[1]s"), pick(g, "ALL", "NONE", role.String()), user))
	case 6:
		return g.drop("DROP ROLE ", role)
	}
	return g.asUser(user, "SET ROLE "+pick(g, "ALL", "ALL", "NONE", "DEFAULT", role.String()))
}

func (g *generator) password() string {
	if !g.passwords {
		return ""
	}
	return pick(g, "first-1", "Second 2", "third;3", "vier-ä")
}

func (g *generator) createUsers(accounts ...account) statement {
	password := g.password()
	var list []string
	for _, a := range accounts {
		list = append(list, fmt.Sprintf("%v IDENTIFIED BY '%s'", a, password))
	}
	text := "CREATE USER " + g.maybe(30, "IF NOT EXISTS ") + strings.Join(list, ", ")
	if g.tracked {
		text += " FAILED_LOGIN_ATTEMPTS 1 PASSWORD_LOCK_TIME 1"
	}
	s := g.asAdmin(text)
	s.effect = func(c credentials) { c.create(password, accounts) }
	return s
}

func (g *generator) drop(verb string, a account) statement {
	s := g.asAnyone(verb + g.maybe(30, "IF EXISTS ") + a.String())
	s.accounts, s.effect = []account{a}, func(c credentials) { delete(c, a) }
	return s
}

func (g *generator) changeAccount() statement {
	a, b := g.user(), g.users[2]
	switch g.IntN(8) {
	case 0, 1:
		return g.createUsers(pick(g, a, b, b))
	case 2:
		return g.drop("DROP USER ", a)
	case 3, 4:
		s := g.asAnyone(fmt.Sprintf("RENAME USER %v TO %v", a, b))
		s.accounts, s.effect = []account{a}, func(c credentials) { c[b] = c[a]; delete(c, a) }
		return s
	case 5:
		return g.asAnyone(fmt.Sprintf("ALTER USER %v %s", a, pick(g, "COMMENT 'a; b'", `ATTRIBUTE '{"team": 1}'`, "WITH MAX_USER_CONNECTIONS 20")))
	}
	s := g.asAnyone(fmt.Sprintf("ALTER USER %v %s", a, pick(g, "ACCOUNT LOCK", "ACCOUNT UNLOCK", "PASSWORD EXPIRE", "PASSWORD EXPIRE NEVER")))
	s.accounts = []account{a}
	return s
}

func (g *generator) changePassword() statement {
	a, password := g.user(), g.password()
	retain := g.maybe(25, " RETAIN CURRENT PASSWORD")
	s := g.asAdmin(fmt.Sprintf(pick(g, "ALTER USER %v IDENTIFIED BY '%s'%s", "SET PASSWORD FOR %v = '%s'%s"), a, password, retain))
	s.effect = func(c credentials) { c.change(a, password) }
	switch {
	case g.percent(10):
		s = g.asAdmin(fmt.Sprintf("ALTER USER %v DISCARD OLD PASSWORD", a))
	case !g.tracked && g.percent(35):
		own := pick(g, "ALTER USER USER() IDENTIFIED BY", "ALTER USER CURRENT_USER() IDENTIFIED BY", "SET PASSWORD =")
		s = g.asUser(a, fmt.Sprintf("%s '%s'%s", own, password, retain))
		s.effect = func(c credentials) { c.change(c.match(a.user), password) }
	}
	s.accounts = []account{a}
	return s
}

func (g *generator) database() statement {
	return g.asUser(g.user(), pick(g, "CREATE DATABASE ", "CREATE DATABASE ", "DROP DATABASE ", "DROP DATABASE IF EXISTS ")+pick(g, g.databases...))
}

func (g *generator) probe() probe {
	p := probe{user: g.user().user, reconnect: g.percent(30), queries: []string{"SELECT CURRENT_USER(), CURRENT_ROLE()"}}
	for _, schema := range schemas {
		p.queries = append(p.queries, fmt.Sprintf(pick(g, probes...), schema))
	}
	p.queries = append(p.queries, pick(g, "SHOW GRANTS", "SHOW GRANTS", "SHOW GRANTS FOR CURRENT_USER()", "SHOW DATABASES LIKE 'ad__'"))
	return p
}

func (g *generator) kill() kill {
	victim := g.user()
	k := kill{
		statement: g.asAdmin(pick(g, "KILL", "KILL CONNECTION", killQuery, killQuery)),
		victim:    victim.user, busy: g.percent(60),
		source:  pick(g, fromHandshake, fromHandshake, fromFunction, fromFunctionAtLogin, fromProcessList, fromLostSession),
		operand: pick(g, "%s", "%s", "%s", "'%s'", "(%s)"),
	}
	if g.percent(50) {
		k.statement = g.asUser(pick(g, victim, victim, g.user()), k.text)
	}
	return k
}

// exception returns a statement that the cluster is documented to refuse or to translate.
func (g *generator) exception() statement {
	if g.percent(25) {
		s := g.asAdmin(fmt.Sprintf("GRANT %s ON *.* TO %v", pick(g, forbiddenPrivileges...), g.user()))
		s.forbidden = true
		return s
	}
	if g.percent(25) {
		s := g.asAdmin(fmt.Sprintf("REVOKE %s%s ON *.* FROM %v", pick(g, forbiddenPrivileges...), g.maybe(50, ", SELECT"), g.user()))
		s.equivalent = s.text
		return s
	}
	format := pick(g, "GRANT %s ON *.* TO %v", "GRANT %s ON *.* TO %v", "REVOKE %s ON *.* FROM %v")
	privilege, user := pick(g, "RELOAD", "REPLICATION SLAVE"), g.user()
	if g.percent(40) {
		format, privilege = "GRANT %s ON *.* TO %v", "ALL"
	}
	s := g.asAdmin(fmt.Sprintf(format, privilege, user))
	s.equivalent = fmt.Sprintf(format, equivalents[privilege], user)
	return s
}
