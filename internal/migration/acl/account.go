package acl

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Name identifies an account or a role.
type Name struct{ User, Host string }

// String returns user@host.
func (n Name) String() string { return n.User + "@" + n.Host }

// quoted returns the name quoted for use in a statement, in any SQL mode.
func (n Name) quoted() string { return sqltext.Name(n.User) + "@" + sqltext.Name(n.Host) }

func (n Name) compare(o Name) int {
	return cmp.Or(cmp.Compare(n.User, o.User), cmp.Compare(n.Host, o.Host))
}

// ImportUser is the name of the temporary administrator account with which the import command logs
// in to the cluster.
const ImportUser = "cluster-import"

// reservedUsers are the user names that belong to the MySQL server itself, to its operating system
// package or to the import.
var reservedUsers = []string{"mysql.sys", "mysql.session", "mysql.infoschema", "debian-sys-maint", ImportUser}

func (n Name) reserved() bool {
	return slices.Contains(reservedUsers, n.User) || hosting.OwnsUser(n.User) || strings.HasPrefix(n.User, "phxsql_")
}

// root reports whether the user name is root. The source server's root account is imported only on
// request, because a cluster has its own root account. The cluster's root is locked, and serves as
// the DEFINER of views and stored programs.
func (n Name) root() bool { return n.User == "root" }

// local reports whether only the server's own machine can use the account.
func (n Name) local() bool { return slices.Contains([]string{"localhost", "127.0.0.1", "::1"}, n.Host) }

// Credentials are the authentication data that a server verifies a login against.
type Credentials struct {
	Plugin string
	Hash   string // the authentication string
	// Secondary is the hash that RETAIN CURRENT PASSWORD has kept, or empty.
	Secondary string
}

// Account is one row of mysql.user with the privileges that belong to it.
type Account struct {
	Name
	Credentials
	// Expired is also set if the password is older than its lifetime.
	Locked, Expired bool
	// Expires is true if the password has a limited lifetime.
	Expires bool `json:",omitempty"`
	// Options are clauses of ALTER USER, such as REQUIRE SSL and PASSWORD HISTORY 3. Every account
	// has the same kinds of clauses in the same order, so two accounts can be compared element by
	// element.
	Options []string
	// Attribute is the JSON object of the ATTRIBUTE clause, or empty.
	Attribute string
	// Grants are sorted and unique.
	Grants []Grant
	// Patterns is true if the account's server treats % and _ in the schema name of a grant as
	// wildcards, which it does unless partial_revokes is on.
	Patterns bool
	// Lost lists the properties of a MariaDB account that MySQL cannot express.
	Lost []string `json:",omitempty"`
}

// Level is the level at which a Grant applies, such as global, schema or table. The constants are
// declared in the order in which the grants must be made.
type Level int

// The levels of grants.
const (
	Global Level = iota
	Dynamic
	Schema
	PartialRevoke
	Table // includes column privileges
	Function
	Procedure
	Role
	DefaultRole
	Library
)

// grantOption is the privilege that lets an account grant its static privileges to others.
const grantOption = "GRANT OPTION"

// Grant is one privilege on one object, or the membership in one role.
type Grant struct {
	Level          Level
	Schema, Object string
	Role           Name
	// Grantable is true for a dynamic privilege WITH GRANT OPTION, or a role WITH ADMIN OPTION.
	Grantable         bool
	Privilege, Column string
}

// scope returns a copy of the grant with the privilege and column cleared. Grants with the same
// scope can be combined into one GRANT or REVOKE statement.
func (g Grant) scope() Grant {
	g.Privilege, g.Column = "", ""
	return g
}

// onPattern reports whether the grant is a schema-level grant whose schema name contains the
// wildcard % or a backslash escape. Earlier PhxSQL releases expand a grant on `shop%`.* into one
// grant for each matching schema.
func (g Grant) onPattern() bool { return g.Level == Schema && strings.ContainsAny(g.Schema, `%\`) }

func (g Grant) compare(o Grant) int {
	grantable := func(g Grant) int {
		if g.Grantable {
			return 1
		}
		return 0
	}
	return cmp.Or(cmp.Compare(g.Level, o.Level), cmp.Compare(g.Schema, o.Schema), cmp.Compare(g.Object, o.Object), g.Role.compare(o.Role),
		grantable(g)-grantable(o), cmp.Compare(g.Privilege, o.Privilege), cmp.Compare(g.Column, o.Column))
}

func sorted(grants []Grant) []Grant {
	slices.SortFunc(grants, Grant.compare)
	return slices.Compact(grants)
}

func (a *Account) has(g Grant) bool {
	_, found := slices.BinarySearchFunc(a.Grants, g, Grant.compare)
	return found
}

// HasGlobal reports whether the account holds any of the given static privileges on all schemas.
func (a *Account) HasGlobal(privileges ...string) bool {
	return slices.ContainsFunc(privileges, func(p string) bool { return a.has(Grant{Privilege: p}) })
}

// grantsAt returns the grants of one level.
func (a *Account) grantsAt(level Level) []Grant {
	return slices.DeleteFunc(slices.Clone(a.Grants), func(g Grant) bool { return g.Level != level })
}

// without returns the grants that this account has and the other account lacks.
func (a *Account) without(other *Account) []Grant {
	return slices.DeleteFunc(slices.Clone(a.Grants), other.has)
}

// Equivalent reports whether the named accounts all exist, and differ in nothing but their hosts
// and attributes.
func Equivalent(accounts []Account, names []Name) bool {
	var first *Account
	for _, name := range names {
		i := slices.IndexFunc(accounts, func(a Account) bool { return a.Name == name })
		if i < 0 {
			return false
		}
		if first = cmp.Or(first, &accounts[i]); !first.isEquivalent(&accounts[i]) {
			return false
		}
	}
	return true
}

func (a *Account) isEquivalent(b *Account) bool {
	return a.User == b.User && a.Credentials == b.Credentials && a.Locked == b.Locked && a.Expired == b.Expired &&
		slices.Equal(a.Options, b.Options) && slices.Equal(a.Grants, b.Grants)
}
