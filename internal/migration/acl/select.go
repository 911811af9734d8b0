package acl

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/credential"
)

// Selection chooses the accounts that belong to some databases of the source server, for a copy
// into a cluster whose own accounts must keep working.
type Selection struct {
	Schemas  []string
	Definers []Name // of the views and stored programs in Schemas
	Existing []Name // the cluster's own accounts
}

// Split returns the accounts that belong to the databases: the definers, those with a privilege on
// one of the databases, directly or through a role, and the roles of these accounts.
//
// The server picks the most specific host for a login, so a new account could take over the clients
// of an existing one. That is possible if it has the same user name, or none. Split returns such
// accounts as shadowing. It also returns the accounts that reach the databases only through global
// privileges, which would extend to the cluster's other data.
func (s Selection) Split(all []Account) (selected []Account, shadowing, global []Name) {
	belongs := s.members(all)
	readsAll := withGrantees(all, func(a *Account) bool { return a.HasGlobal("SELECT", "INSERT", "UPDATE", "DELETE") })
	for _, a := range all {
		exists := slices.Contains(s.Existing, a.Name)
		sameUser := slices.ContainsFunc(s.Existing, func(n Name) bool { return n.User == a.User })
		switch {
		case !belongs[a.Name]:
			if readsAll[a.Name] && a.Imports() && !a.Locked && !exists {
				global = append(global, a.Name)
			}
		case a.Imports() && !exists && (sameUser || a.User == ""):
			shadowing = append(shadowing, a.Name)
		default:
			selected = append(selected, a)
		}
	}
	return selected, shadowing, global
}

// Reaching returns the new accounts among the selected ones that could use other databases of the
// cluster: through global privileges, privileges on those databases, or a role that the cluster
// already has, whose privileges there are not those of the source's role.
func (s Selection) Reaching(selected []Account, databases []string) (names []Name) {
	others := Selection{Schemas: databases}
	reaches := withGrantees(selected, func(a *Account) bool {
		return slices.Contains(s.Existing, a.Name) || a.HasGlobal(dataPrivileges...) ||
			slices.ContainsFunc(a.Grants, func(g Grant) bool { return others.covers(g, a.Patterns) })
	})
	for _, a := range selected {
		if reaches[a.Name] && a.Imports() && !a.Locked && !slices.Contains(s.Existing, a.Name) {
			names = append(names, a.Name)
		}
	}
	return names
}

// dataPrivileges are the privileges with which an account can read or destroy rows.
var dataPrivileges = []string{"SELECT", "INSERT", "UPDATE", "DELETE", "DROP", "ALTER"}

func (s Selection) members(all []Account) map[Name]bool {
	belongs := withGrantees(all, func(a *Account) bool {
		return slices.ContainsFunc(a.Grants, func(g Grant) bool { return s.covers(g, a.Patterns) })
	})
	for _, name := range s.Definers {
		belongs[name] = true
	}
	for changed := true; changed; {
		changed = false
		for _, a := range all {
			for _, g := range a.grantsAt(Role) {
				if belongs[a.Name] && !belongs[g.Role] {
					belongs[g.Role] = true
					changed = true
				}
			}
		}
	}
	return belongs
}

// covers reports whether a grant gives a privilege in one of the databases.
func (s Selection) covers(g Grant, patterns bool) bool {
	return g.Level != PartialRevoke && slices.ContainsFunc(s.Schemas, func(schema string) bool {
		return g.Schema == schema || (g.Level == Schema && patterns && credential.Like(schema, g.Schema))
	})
}

// withGrantees returns the accounts that meet a condition themselves, or have a role that does.
func withGrantees(all []Account, meets func(*Account) bool) map[Name]bool {
	found := map[Name]bool{}
	for changed := true; changed; {
		changed = false
		for _, a := range all {
			inherits := slices.ContainsFunc(a.grantsAt(Role), func(g Grant) bool { return found[g.Role] })
			if !found[a.Name] && (inherits || meets(&a)) {
				found[a.Name] = true
				changed = true
			}
		}
	}
	return found
}
