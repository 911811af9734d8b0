package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// phase determines the order of statements across all accounts. A role must be created before it is
// granted, and old role grants must be revoked before new ones are made.
type phase int

const (
	creating phase = iota
	revoking
	granting
	altering
	dropping
)

// step is one statement. Its text can contain a password hash.
type step struct {
	phase   phase
	account Name
	text    string
}

// restricted is the account root@localhost, which every cluster has for use as a definer. While
// partial_revokes is on, this account has partial revokes on the mysql schema. An account that gets
// a global privilege through GRANT ... AS root@localhost inherits those partial revokes.
var restricted = Name{"root", "localhost"}

var routineTypes = map[Level]string{Function: "FUNCTION", Procedure: "PROCEDURE", Library: "LIBRARY"}

// plan returns statements that move an account from its current state (have) toward its desired
// state (want). The current state is nil if the account does not exist. Some statements also change
// other grants, so the caller must read the account again and repeat the call until no statements
// remain.
func (t *target) plan(have, want *Account) []step {
	var steps []step
	add := func(p phase, texts ...string) {
		for _, text := range texts {
			steps = append(steps, step{p, want.Name, text})
		}
	}
	if have == nil {
		have = &Account{Name: want.Name, Credentials: noPassword, Locked: true, Options: row{}.options(attributes{})}
		text := "CREATE USER IF NOT EXISTS " + want.quoted() + identified(noPassword) + " ACCOUNT LOCK"
		if m := (mark{Source: want.mark().Source}); m.Source != "" {
			have.Attribute = withMark("", m)
			text += " ATTRIBUTE " + sqltext.Text(have.Attribute)
		}
		add(creating, text)
	}
	// If the account gains or loses the global GRANT OPTION, revoke its dynamic privileges first.
	// Otherwise, granting or revoking GRANT OPTION would also change the grant option of the
	// dynamic privileges. The statement would also leave duplicate entries in the server's
	// privilege cache, which a later REVOKE does not remove.
	if have.HasGlobal(grantOption) != want.HasGlobal(grantOption) {
		dynamic, static := &Account{Grants: have.grantsAt(Dynamic)}, *have
		for _, group := range byScope(dynamic.Grants) {
			add(revoking, removal(group, want)...)
		}
		static.Grants = have.without(dynamic)
		have = &static
	}
	// Earlier releases expand a wildcard grant into grants on the matching schemas, and list these
	// expansions in an account attribute. Remove that attribute before revoking a wildcard grant.
	// Otherwise, the next master would repeat the REVOKE on all matching schemas, including schemas
	// on which the privilege was granted directly.
	if decode(have.Attribute)[patternsKey] != nil && slices.ContainsFunc(have.without(want), Grant.onPattern) {
		add(revoking, removeAttribute(want.Name, patternsKey))
	}
	for _, group := range byScope(have.without(want)) {
		add(revoking, removal(group, want)...)
	}
	for _, group := range byScope(want.without(have)) {
		add(granting, t.addition(group, have)...)
	}
	if roles := want.grantsAt(DefaultRole); !slices.Equal(roles, have.grantsAt(DefaultRole)) {
		add(altering, defaultRoles(want.Name, roles))
	}
	add(altering, alter(have, want)...)
	return steps
}

// byScope splits sorted grants into groups that each fit into one statement.
func byScope(grants []Grant) [][]Grant {
	var groups [][]Grant
	for i, g := range grants {
		if i == 0 || g.scope() != grants[i-1].scope() {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], g)
	}
	return groups
}

// subject returns the part of a GRANT statement between the keywords GRANT and TO.
func subject(group []Grant) string {
	var list []string
	for _, g := range group {
		if g.Column != "" {
			g.Privilege += " (" + sqltext.Name(g.Column) + ")"
		}
		list = append(list, g.Privilege)
	}
	g, on := group[0], "*.*"
	switch g.Level {
	case Role:
		return g.Role.quoted()
	case Schema, PartialRevoke:
		on = sqltext.Name(g.Schema) + ".*"
	case Table, Function, Procedure, Library:
		on = strings.TrimSpace(routineTypes[g.Level] + " " + sqltext.Name(g.Schema) + "." + sqltext.Name(g.Object))
	}
	return strings.Join(list, ", ") + " ON " + on
}

// removal returns the statement, if any, that removes a group of grants on the same object.
func removal(group []Grant, want *Account) []string {
	switch group[0].Level {
	case DefaultRole:
		return nil
	case PartialRevoke: // revoking the global privilege also removes the partial revoke
		if group = slices.DeleteFunc(group, func(g Grant) bool { return !want.HasGlobal(g.Privilege) }); len(group) == 0 {
			return nil
		}
		return []string{"GRANT " + subject(group) + " TO " + want.quoted()}
	}
	return []string{"REVOKE IF EXISTS " + subject(group) + " FROM " + want.quoted()}
}

// addition returns the statement, if any, that adds a group of grants on the same object.
func (t *target) addition(group []Grant, have *Account) []string {
	g, tail := group[0], ""
	inherits := func(g Grant) bool {
		as := t.accounts[restricted]
		return as != nil && as.has(Grant{Level: PartialRevoke, Schema: "mysql", Privilege: g.Privilege})
	}
	switch {
	case g.Level == DefaultRole:
		return nil
	case g.Level == PartialRevoke:
		// Skip a partial revoke on the mysql schema if root@localhost has the same partial revoke,
		// and the account does not have the global privilege yet. That privilege will be granted
		// with GRANT ... AS root@localhost, which adds the partial revoke automatically.
		group = slices.DeleteFunc(group, func(g Grant) bool { return g.Schema == "mysql" && inherits(g) && !have.HasGlobal(g.Privilege) })
		if len(group) == 0 {
			return nil
		}
		return []string{"REVOKE " + subject(group) + " FROM " + have.quoted()}
	case t.absent[g.scope()]: // a grant on a missing table must include CREATE; the next call of plan revokes that extra privilege
		group = sorted(append(group, perPrivilege(g.scope(), []string{"CREATE"})...))
	case g.Level == Global && slices.ContainsFunc(group, inherits):
		tail = " AS " + restricted.quoted()
	case g.Level == Dynamic && g.Grantable:
		tail = " WITH GRANT OPTION"
	case g.Level == Role && g.Grantable:
		tail = " WITH ADMIN OPTION"
	}
	return []string{"GRANT " + subject(group) + " TO " + have.quoted() + tail}
}

func defaultRoles(account Name, roles []Grant) string {
	list := []string{"NONE"}
	for i, g := range roles {
		list = append(list[:i], g.Role.quoted())
	}
	return "ALTER USER " + account.quoted() + " DEFAULT ROLE " + strings.Join(list, ", ")
}

// identified returns the IDENTIFIED clause that sets the given credentials.
//
// For an empty password, identified omits the AS part. IDENTIFIED WITH without AS expires the
// password, and MySQL removes an empty AS part when it writes the binary log. With an empty AS
// part, the password would therefore expire on the followers but not on the master. Without AS, the
// password expires on all members, and the function alter then clears the expiry if necessary.
func identified(c Credentials) string {
	clause := " IDENTIFIED WITH " + sqltext.Text(c.Plugin)
	if c.Hash != "" {
		clause += fmt.Sprintf(" AS 0x%X", c.Hash)
	}
	return clause
}

// alter returns the statements that change all properties of an account except its privileges. A
// single ALTER USER changes the credentials, the import's metadata about them (see the type mark)
// and the account lock, so these always change together.
func alter(have, want *Account) []string {
	head, clauses := "ALTER USER "+want.quoted(), ""
	var texts []string
	switch {
	case have.Credentials == want.Credentials && (want.Expired || !have.Expired):
	case want.Secondary != "":
		if have.Plugin != want.Plugin || have.Hash != want.Secondary {
			texts = append(texts, head+identified(Credentials{Plugin: want.Plugin, Hash: want.Secondary}))
		}
		clauses = identified(want.Credentials) + " RETAIN CURRENT PASSWORD"
	default:
		if have.Secondary != "" {
			texts = append(texts, head+" DISCARD OLD PASSWORD")
		}
		clauses = identified(want.Credentials)
	}
	expire := want.Expired && (clauses != "" || !have.Expired)
	renew := !want.Expired && clauses != "" && want.Hash == "" && want.verifiable()
	for i, option := range want.Options {
		if option != have.Options[i] {
			clauses += " " + option
		}
	}
	if want.Locked != have.Locked {
		clauses += map[bool]string{true: " ACCOUNT LOCK", false: " ACCOUNT UNLOCK"}[want.Locked]
	}
	patch := mergePatch(decode(have.Attribute), decode(want.Attribute))
	delete(patch, patternsKey)
	if len(patch) > 0 {
		clauses += " ATTRIBUTE " + sqltext.Text(encode(patch))
	}
	if clauses != "" {
		texts = append(texts, head+clauses)
	}
	if expire {
		texts = append(texts, head+" PASSWORD EXPIRE")
	}
	// Setting an empty password with ALTER USER has expired the password; see identified. Clear the
	// expiry with SET PASSWORD, which is the only statement that MySQL logs correctly if the
	// password is empty.
	if renew {
		texts = append(texts, "SET PASSWORD FOR "+want.quoted()+" = ''")
	}
	return texts
}
