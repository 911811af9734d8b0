package acl

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Unlike super_read_only, read_only does not stop an account with SUPER or CONNECTION_ADMIN. Nor
// does it stop a stored routine or a scheduled event that runs with the privileges of such an
// account, even if that account is locked, nor one that calls such a routine.

// Writer is something that can write to a server whose read_only is on.
type Writer struct {
	// Name is an account as user@host, or a scheduled event as schema.name.
	Name string
	// Text describes the writer, and begins with its name.
	Text string
	// LocalRoot is true for a root account that only the server's own machine can use.
	LocalRoot bool
	// Running is true for a session that is executing a stored program. Its Name is "session:" and its ID.
	Running bool
}

// Exemptions holds the facts that determine who can write to a server in spite of read_only.
type Exemptions struct {
	accounts  []Account
	mandatory []Name          // the roles that every account has
	routines  []storedProgram // outside the system schemas
	events    []storedProgram // enabled, while the scheduler runs
	sessions  []clientSession
}

type storedProgram struct {
	table.Name
	definer string // empty for a routine with SQL SECURITY INVOKER
	body    string
}

// clientSession is a row of the process list. The host is the client's, not the account's. While the session executes a
// stored program, the name is that of the program's definer instead.
type clientSession struct {
	id      string
	command string
	Name
}

// ReadExemptions reads the facts from a server, whose accounts are the result of Read.
func ReadExemptions(ctx context.Context, q Queryer, accounts []Account) (Exemptions, error) {
	e := Exemptions{accounts: slices.Clone(accounts)}
	program := func(r row) storedProgram {
		return storedProgram{table.Name{Schema: r["s"], Name: r["n"]}, r["d"], r["b"]}
	}
	for _, source := range []struct {
		query string
		take  func(row)
	}{
		{"SHOW GLOBAL VARIABLES LIKE 'mandatory_roles'", func(r row) { e.mandatory = parseRoles(r["value"]) }},
		{"SELECT user, host, proxied_user, proxied_host FROM mysql.proxies_priv", func(r row) { e.addProxy(r.name(""), r.name("proxied_")) }},
		{`SELECT routine_schema s, routine_name n, IF(security_type = 'DEFINER', definer, '') d, routine_definition b
			FROM information_schema.routines WHERE routine_schema NOT IN ('mysql', 'sys') ORDER BY 1, 2`,
			func(r row) { e.routines = append(e.routines, program(r)) }},
		{`SELECT event_schema s, event_name n, definer d, event_definition b FROM information_schema.events
			WHERE status = 'ENABLED' AND @@GLOBAL.event_scheduler = 'ON' AND event_schema NOT IN ('mysql', 'sys') ORDER BY 1, 2`,
			func(r row) { e.events = append(e.events, program(r)) }},
		{`SELECT id, command, user, TRIM(TRAILING CONCAT(':', SUBSTRING_INDEX(host, ':', -1)) FROM host) host
			FROM information_schema.processlist WHERE id <> CONNECTION_ID() AND command NOT IN ('Daemon', 'Binlog Dump', 'Binlog Dump GTID')
			AND user NOT IN ('system user', 'unauthenticated user', 'event_scheduler') AND (command <> 'Connect' OR host NOT LIKE '%:%') ORDER BY id`,
			func(r row) { e.sessions = append(e.sessions, clientSession{r["id"], r["command"], r.name("")}) }},
	} {
		rows, err := query(ctx, q, source.query)
		if err != nil {
			return e, fmt.Errorf("look for writers that read_only does not stop: %w", err)
		}
		for _, r := range rows {
			source.take(r)
		}
	}
	return e, nil
}

// addProxy treats a proxied account as a role of the proxy account, whose sessions get its privileges.
func (e Exemptions) addProxy(proxy, proxied Name) {
	if i := slices.IndexFunc(e.accounts, func(a Account) bool { return a.Name == proxy }); i >= 0 {
		e.accounts[i].Grants = sorted(append(slices.Clone(e.accounts[i].Grants), Grant{Level: Role, Role: proxied}))
	}
}

// parseRoles parses the value of mandatory_roles.
func parseRoles(list string) (roles []Name) {
	const quotes = " `'\""
	for role := range strings.SplitSeq(list, ",") {
		user, host, _ := strings.Cut(role, "@")
		roles = append(roles, Name{strings.Trim(user, quotes), cmp.Or(strings.Trim(host, quotes), "%")})
	}
	return roles
}

// holders returns the accounts that have a grant, directly or through any role that they can activate.
func (e Exemptions) holders(matches func(*Account, Grant) bool) map[Name]bool {
	found := withGrantees(e.accounts, func(a *Account) bool {
		return slices.ContainsFunc(a.Grants, func(g Grant) bool { return matches(a, g) })
	})
	if slices.ContainsFunc(e.mandatory, func(role Name) bool { return found[role] }) {
		for _, a := range e.accounts {
			found[a.Name] = true
		}
	}
	return found
}

func bypassesReadOnly(_ *Account, g Grant) bool {
	return g.Level <= Dynamic && (g.Privilege == "SUPER" || g.Privilege == "CONNECTION_ADMIN")
}

// changesData reports whether a grant lets an account change rows or tables. TRIGGER and EVENT do
// not count, because the import's account needs them to read definitions.
func changesData(_ *Account, g Grant) bool {
	return g.Level != PartialRevoke && !slices.Contains(systemSchemas, g.Schema) &&
		slices.Contains([]string{"INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "ALTER"}, g.Privilege)
}

// coveredBy reports whether a grant of an account applies to the routine.
func (p storedProgram) coveredBy(a *Account, g Grant) bool {
	switch {
	case g.Level == PartialRevoke:
		return false
	case g.Level == Global:
		return true
	case g.Level == Schema && a.Patterns:
		return credential.Like(p.Schema, g.Schema)
	}
	return g.Schema == p.Schema && (g.Level == Schema || strings.EqualFold(g.Object, p.Name.Name))
}

// definedBy reports whether the program runs with the privileges of one of the accounts.
func (p storedProgram) definedBy(accounts map[Name]bool) bool {
	at := strings.LastIndexByte(p.definer, '@')
	return at >= 0 && accounts[Name{p.definer[:at], strings.ToLower(p.definer[at+1:])}]
}

// identifiers splits a text at the characters that an unquoted identifier cannot contain, and ignores case.
func identifiers(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(c rune) bool {
		return c <= unicode.MaxASCII && c != '_' && c != '$' && !unicode.IsLetter(c) && !unicode.IsDigit(c)
	})
}

// exemptPrograms returns those of the programs that run with the privileges of one of the accounts,
// or may call a routine that does, directly or through other routines. Any mention of the first word
// of a routine's name counts as a call.
func (e Exemptions) exemptPrograms(accounts map[Name]bool, programs []storedProgram) []storedProgram {
	names := map[string]bool{}
	exempt := func(p storedProgram) bool {
		return p.definedBy(accounts) || slices.ContainsFunc(identifiers(p.body), func(word string) bool { return names[word] })
	}
	for known := -1; known < len(names); {
		known = len(names)
		for _, routine := range e.routines {
			if name := identifiers(routine.Name.Name); len(name) > 0 && !names[name[0]] && exempt(routine) {
				names[name[0]] = true
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(programs), func(p storedProgram) bool { return p.definer == "" || !exempt(p) })
}

// Accounts returns the accounts whose sessions can write, whether they are locked or not. The value
// is a routine through which the account can write, or empty if it can write directly.
func (e Exemptions) Accounts() map[Name]string {
	bypasses := e.holders(bypassesReadOnly)
	exempt := map[Name]string{}
	routines := e.exemptPrograms(bypasses, e.routines)
	callable := func(a *Account, g Grant) int {
		if g.Privilege != "EXECUTE" {
			return -1
		}
		return slices.IndexFunc(routines, func(p storedProgram) bool { return p.coveredBy(a, g) })
	}
	examples := map[int]bool{} // one routine for each grant
	for i := range e.accounts {
		for _, g := range e.accounts[i].Grants {
			examples[callable(&e.accounts[i], g)] = true
		}
	}
	delete(examples, -1)
	for _, i := range slices.Sorted(maps.Keys(examples)) {
		for name := range e.holders(func(a *Account, g Grant) bool { return g.Privilege == "EXECUTE" && routines[i].coveredBy(a, g) }) {
			exempt[name] = cmp.Or(exempt[name], routines[i].String())
		}
	}
	for name := range e.holders(changesData) {
		if bypasses[name] {
			exempt[name] = ""
		}
	}
	return exempt
}

// Writers lists the exempt accounts that are not locked or still have sessions, the sessions of
// dropped accounts, which keep SUPER, the exempt scheduled events, and the exempt programs that are running.
func (e Exemptions) Writers() (writers []Writer) {
	exempt, sessions := e.Accounts(), map[Name][]string{}
	for _, s := range e.sessions {
		candidates := e.accountsOf(s)
		for _, name := range candidates {
			sessions[name] = append(sessions[name], s.id)
		}
		if len(candidates) == 0 && !s.reserved() {
			writers = append(writers, Writer{Name: s.User, Text: s.User + " (dropped, but has session " + s.id + ")"})
		}
	}
	for _, a := range e.accounts {
		if routine, found := exempt[a.Name]; found && (a.logsIn() || len(sessions[a.Name]) > 0) {
			writers = append(writers, a.writer(routine, sessions[a.Name]))
		}
	}
	for _, event := range e.exemptPrograms(e.holders(bypassesReadOnly), e.events) {
		writers = append(writers, Writer{Name: event.String(), Text: event.String() + " (an event that runs as " + event.definer + ")"})
	}
	return append(writers, e.runningPrograms(exempt)...)
}

// accountsOf returns the accounts that a session may have, which the process list does not show.
// An account for exactly the client's host takes precedence at a login.
func (e Exemptions) accountsOf(s clientSession) (names []Name) {
	for _, a := range e.accounts {
		if a.Name == s.Name {
			return []Name{a.Name}
		}
		if a.User == s.User || a.User == "" {
			names = append(names, a.Name)
		}
	}
	return names
}

func (a *Account) logsIn() bool { return !a.Locked && a.Plugin != "mysql_no_login" }

func (a *Account) writer(routine string, sessions []string) Writer {
	const maxListed = 10
	w := Writer{Name: a.String(), Text: a.String(), LocalRoot: a.root() && a.local()}
	switch {
	case !a.logsIn() && len(sessions) > maxListed:
		w.Text += fmt.Sprintf(" (locked, but has %d sessions)", len(sessions))
	case !a.logsIn():
		w.Text += " (locked, but has session " + strings.Join(sessions, ", ") + ")"
	case routine != "":
		w.Text += " (by calling " + routine + ")"
	}
	return w
}

// keepUnlocked returns the source's accounts without the locks that only serve the cut-over, and
// the names of the accounts that have such a lock; see Job.Fenced.
func (j *Job) keepUnlocked(t *target) (accounts []Account, kept []string) {
	accounts = slices.Clone(j.Source)
	for i := range accounts {
		a, have := &accounts[i], t.accounts[accounts[i].Name]
		if _, fenced := j.Fenced[a.Name]; fenced && a.Locked && have != nil && !have.Locked && j.owns(have) {
			a.Locked = false
			kept = append(kept, a.String())
		}
	}
	return accounts, kept
}
