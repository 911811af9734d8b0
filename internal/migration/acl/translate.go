package acl

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// translate returns the grants that a source account should have in the cluster.
func (t *target) translate(a *Account) []Grant {
	all := t.withoutRestricted(t.globalGrants(a), a)
	global := &Account{Grants: sorted(slices.Clone(all))}
	for _, p := range rewrite.SystemWrites {
		if t.restricts && global.HasGlobal(p) {
			all = append(all, Grant{Level: PartialRevoke, Schema: "mysql", Privilege: p})
		}
	}
	others := slices.DeleteFunc(slices.Clone(a.Grants), func(g Grant) bool { return g.Level <= Schema })
	for _, g := range append(t.schemaGrants(a), others...) {
		if t.lowercase {
			g.Schema, g.Object = strings.ToLower(g.Schema), strings.ToLower(g.Object)
		}
		switch {
		case g.Level == PartialRevoke && (!t.restricts || !global.HasGlobal(g.Privilege)):
		case g.Level != PartialRevoke && g.writesSystemSchema():
		case g.Role.reserved():
		default:
			all = append(all, g)
		}
	}
	return sorted(all)
}

// globalGrants returns the global privileges that a source account should have in the cluster.
// Privileges that clients of a cluster cannot have are replaced or omitted, by the rules that
// rewrite.AsDumpStatement applies to the GRANT statements in a dump.
func (t *target) globalGrants(a *Account) []Grant {
	var all []Grant
	for _, g := range append(a.grantsAt(Global), a.grantsAt(Dynamic)...) {
		grantable := g.Grantable || (g.Level == Global && a.HasGlobal(grantOption))
		for _, p := range allowed(g.Privilege) {
			switch {
			case t.privileges != nil && !t.privileges[p]:
			case slices.Contains(rewrite.AdminDynamic, p):
				all = append(all, Grant{Level: Dynamic, Privilege: p, Grantable: grantable})
			default:
				all = append(all, Grant{Privilege: p})
			}
		}
	}
	// Remove redundant grants, because two privileges of the source can translate to the same
	// privilege.
	return slices.DeleteFunc(slices.Clone(all), func(g Grant) bool {
		return g.Level == Dynamic && !g.Grantable && slices.Contains(all, Grant{Level: Dynamic, Privilege: g.Privilege, Grantable: true})
	})
}

// allowed returns the privileges that an account gets in a cluster in place of a global privilege
// of the source.
func allowed(privilege string) []string {
	if privilege == "SET_USER_ID" { // replaced in MySQL 8.2
		return []string{"SET_ANY_DEFINER", "ALLOW_NONEXISTENT_DEFINER"}
	}
	const head, tail = "GRANT ", " ON *.* TO u"
	list := rewrite.AsDumpStatement(head+privilege+tail, sqltext.Mode{})
	if list = strings.TrimSuffix(strings.TrimPrefix(list, head), tail); list == "USAGE" {
		return nil
	}
	return strings.Split(list, ", ")
}

// schemaGrants returns the schema-level grants that a source account should have in the cluster.
// While partial_revokes is on, the cluster's server does not evaluate wildcards in schema names.
// Each schema that a wildcard grant matches then gets a grant of its own, with the privileges of
// the most specific matching pattern. The wildcard grant is kept as well, for schemas that are
// created later.
func (t *target) schemaGrants(a *Account) []Grant {
	if !t.restricts {
		return patternGrants(a)
	}
	privileges := map[string][]string{}
	var patterns []string
	for _, g := range a.grantsAt(Schema) {
		if privileges[g.Schema] == nil {
			patterns = append(patterns, g.Schema)
		}
		privileges[g.Schema] = append(privileges[g.Schema], g.Privilege)
	}
	granted := map[string][]string{}
	if !a.Patterns {
		granted, patterns = privileges, nil
	}
	slices.SortStableFunc(patterns, func(p, q string) int { return specificity(q) - specificity(p) })
	for _, p := range patterns {
		names := []string{p}
		if literal := strings.ReplaceAll(p, `\_`, "_"); !strings.ContainsAny(literal, `%\`) {
			names[0] = literal
		}
		for _, s := range t.schemas {
			if credential.Like(s, p) {
				names = append(names, s)
			}
		}
		for _, s := range names {
			if granted[s] == nil {
				granted[s] = privileges[p]
			}
		}
	}
	var all []Grant
	for s, list := range granted {
		all = append(all, perPrivilege(Grant{Level: Schema, Schema: s}, list)...)
	}
	return all
}

// specificity returns the position of the first wildcard in a pattern, or a large number if the
// pattern has no wildcard. If several patterns match a schema, the server prefers the pattern with
// the highest specificity.
func specificity(pattern string) int {
	for i := 0; i < len(pattern); i++ {
		switch pattern[i] {
		case '\\':
			i++
		case '%', '_':
			return i
		}
	}
	return 1 << 16
}
