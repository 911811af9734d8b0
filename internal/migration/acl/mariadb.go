package acl

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// BypassReadOnly is the MariaDB privilege that allows writes while read_only is on. Before MariaDB
// 10.11, SUPER includes it.
const BypassReadOnly = "READ_ONLY ADMIN"

// superSplitVersion is the first version in which SUPER does not include BypassReadOnly. Later
// versions add that privilege when they load an account with SUPER that an earlier one has written.
const superSplitVersion = 101100

// accessBits lists the privilege that each bit of the field "access" in mysql.global_priv stands
// for, starting with the lowest bit. A privilege that MySQL also has is listed under its name in
// MySQL.
var accessBits = []string{
	"SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "RELOAD", "SHUTDOWN", "PROCESS", "FILE", grantOption, "REFERENCES", "INDEX", "ALTER",
	"SHOW DATABASES", "SUPER", "CREATE TEMPORARY TABLES", "LOCK TABLES", "EXECUTE", "REPLICATION SLAVE", "REPLICATION CLIENT", "CREATE VIEW",
	"SHOW VIEW", "CREATE ROUTINE", "ALTER ROUTINE", "CREATE USER", "EVENT", "TRIGGER", "CREATE TABLESPACE", "DELETE HISTORY", "SET_USER_ID",
	"FEDERATED ADMIN", "CONNECTION_ADMIN", BypassReadOnly, "REPLICATION SLAVE ADMIN", "REPLICATION MASTER ADMIN", "BINLOG ADMIN", "BINLOG REPLAY",
	"SLAVE MONITOR", "SHOW_ROUTINE",
}

// allAccess holds the bits that ALL PRIVILEGES sets in every version of MariaDB.
const allAccess = (1<<30 - 1) &^ (1 << 10)

// ownPrivileges are the global privileges of MariaDB that have no equivalent in a cluster.
var ownPrivileges = []string{
	"FEDERATED ADMIN", BypassReadOnly, "REPLICATION SLAVE ADMIN", "REPLICATION MASTER ADMIN", "BINLOG ADMIN", "BINLOG REPLAY", "SLAVE MONITOR",
}

const (
	socketPlugin = "auth_socket"
	// publicRole is the role whose privileges every account of MariaDB has.
	publicRole = "PUBLIC"
	// alternativeLogin precedes the name of a plugin in Account.Lost.
	alternativeLogin = "the alternative login with "
	// maxUserLength is the limit on user names in MySQL, in characters.
	maxUserLength = 32
)

// authMethod is one way in which a MariaDB account can authenticate.
type authMethod struct {
	Plugin string `json:"plugin"`
	Hash   string `json:"authentication_string"`
}

// globalPriv is the column Priv of mysql.global_priv.
type globalPriv struct {
	authMethod
	// Alternatives lists all authentication methods if the account has several. An empty element
	// stands for the account's main plugin and authentication_string.
	Alternatives []authMethod `json:"auth_or"`

	Access      uint64 `json:"access"`
	Version     int    `json:"version_id"` // of the server that wrote Access; 0 before 10.5
	IsRole      bool   `json:"is_role"`
	DefaultRole string `json:"default_role"`
	Locked      bool   `json:"account_locked"`
	LastChanged *int64 `json:"password_last_changed"` // 0 if the password has been expired
	Lifetime    *int64 `json:"password_lifetime"`     // in days; -1 for the server's default

	TLS     int    `json:"ssl_type"`
	Cipher  string `json:"ssl_cipher"`
	Issuer  string `json:"x509_issuer"`
	Subject string `json:"x509_subject"`

	Questions       int64   `json:"max_questions"`
	Updates         int64   `json:"max_updates"`
	Connections     int64   `json:"max_connections"`
	UserConnections int64   `json:"max_user_connections"` // -1 refuses all logins
	StatementTime   float64 `json:"max_statement_time"`
}

var nativeHash = regexp.MustCompile(`^(\*[0-9A-Fa-f]{40})?$`)

// credentials chooses among the authentication methods of a MariaDB account. It returns the
// credentials of the method that a cluster is most likely to support, and the plugin names of the
// other methods. If no login to the account can succeed, c.Plugin is empty.
func (p *globalPriv) credentials() (c Credentials, others []string) {
	methods := p.Alternatives
	if len(methods) == 0 {
		methods = []authMethod{{}}
	}
	var usable []Credentials
	for _, m := range methods {
		m = cmp.Or(m, p.authMethod)
		switch c := (Credentials{Plugin: cmp.Or(m.Plugin, nativePassword), Hash: m.Hash}); {
		case c.Plugin == "unix_socket":
			usable = append(usable, Credentials{Plugin: socketPlugin})
		case c.Plugin != nativePassword, nativeHash.MatchString(c.Hash):
			usable = append(usable, c)
		case len(c.Hash) == 16:
			usable = append(usable, Credentials{Plugin: "mysql_old_password", Hash: c.Hash})
		}
	}
	if len(usable) == 0 {
		return c, nil
	}
	best := max(slices.IndexFunc(usable, func(c Credentials) bool { return c.Plugin != socketPlugin }), 0)
	if i := slices.IndexFunc(usable, Credentials.verifiable); i >= 0 {
		best = i
	}
	for i, c := range usable {
		if i != best {
			others = append(others, strings.Replace(c.Plugin, socketPlugin, "unix_socket", 1))
		}
	}
	return usable[best], others
}

// account returns the account with its global privileges.
func (p *globalPriv) account(name Name) Account {
	a := Account{Name: name, Patterns: true, Locked: p.Locked || p.IsRole || p.UserConnections < 0, Expired: p.LastChanged != nil && *p.LastChanged == 0}
	r := row{
		"ssl_type": map[int]string{1: "ANY", 2: "X509", 3: "SPECIFIED"}[p.TLS], "ssl_cipher": p.Cipher, "x509_issuer": p.Issuer, "x509_subject": p.Subject,
		"max_questions": fmt.Sprint(p.Questions), "max_updates": fmt.Sprint(p.Updates), "max_connections": fmt.Sprint(p.Connections),
		"max_user_connections": fmt.Sprint(max(p.UserConnections, 0)),
	}
	if p.Lifetime != nil && *p.Lifetime >= 0 {
		r["password_lifetime"] = fmt.Sprint(*p.Lifetime)
	}
	a.Options = r.options(attributes{})
	var others []string
	if !p.IsRole {
		a.Credentials, others = p.credentials()
	}
	for _, plugin := range others {
		a.Lost = append(a.Lost, alternativeLogin+plugin)
	}
	if p.Lifetime != nil && *p.Lifetime > 0 {
		a.Lost = append(a.Lost, "the age of its password, whose lifetime starts again")
	}
	if p.StatementTime > 0 {
		a.Lost = append(a.Lost, "MAX_STATEMENT_TIME")
	}
	if len([]rune(name.User)) > maxUserLength {
		a.Lost = append(a.Lost, fmt.Sprintf("the whole account, because its name has more than %d characters", maxUserLength))
	}
	for bit, privilege := range accessBits {
		if p.Access>>bit&1 != 0 {
			a.Grants = append(a.Grants, Grant{Privilege: privilege})
		}
	}
	if p.Version < superSplitVersion && slices.Contains(a.Grants, Grant{Privilege: "SUPER"}) {
		a.Grants = append(a.Grants, Grant{Privilege: BypassReadOnly})
	}
	for _, g := range a.Grants {
		if slices.Contains(ownPrivileges, g.Privilege) {
			a.Lost = append(a.Lost, g.Privilege)
		}
	}
	if p.Access&allAccess == allAccess {
		a.Grants = append(a.Grants, Grant{Privilege: "ALL"})
	}
	return a
}

// LosesOnlyAdministration reports whether everything in Account.Lost serves to administer the
// MariaDB server itself, so that no application can miss it in a cluster.
func (a *Account) LosesOnlyAdministration() bool {
	return !slices.ContainsFunc(a.Lost, func(lost string) bool {
		return lost != alternativeLogin+"unix_socket" && !slices.Contains(ownPrivileges, lost)
	})
}

// mariaDBAccounts holds the accounts and roles of a MariaDB server, keyed by their names on that
// server. The host of a role is empty.
type mariaDBAccounts map[Name]*Account

// ReadMariaDB is like Read, but for MariaDB 10.5 and later. It describes each account in MySQL's
// terms, and lists in Account.Lost the properties that MySQL cannot express. A role becomes a locked
// account.
func ReadMariaDB(ctx context.Context, q Queryer) ([]Account, error) {
	tables := map[string][]row{}
	for _, name := range []string{"global_priv", "roles_mapping", "db", "tables_priv", "columns_priv", "procs_priv"} {
		var err error
		if tables[name], err = query(ctx, q, "SELECT * FROM mysql."+name); err != nil {
			return nil, fmt.Errorf("read mysql.%s: %w", name, err)
		}
	}
	accounts, err := fromMariaDB(tables)
	if err != nil {
		return nil, err
	}
	return accounts, readLifetimes(ctx, q, mariaDBLifetimeQuery, accounts)
}

// fromMariaDB returns the accounts, given the rows of each grant table.
func fromMariaDB(tables map[string][]row) ([]Account, error) {
	m, defaultRoles := mariaDBAccounts{}, map[Name]string{}
	for _, r := range tables["global_priv"] {
		var p globalPriv
		name := r.name("")
		if err := json.Unmarshal([]byte(r["priv"]), &p); err != nil {
			return nil, fmt.Errorf("read the attributes of %v: %w", name, err)
		}
		a := p.account(name)
		packaged := a.User == "mariadb.sys" || (name == Name{"mysql", "localhost"} && a.Plugin == socketPlugin)
		if !packaged && !a.reserved() {
			m[name], defaultRoles[name] = &a, p.DefaultRole
		}
	}
	m.addGrants(tables)
	m.nameRoles()
	for _, r := range tables["roles_mapping"] {
		grantee, role := m[r.name("")], m[Name{User: r["role"]}]
		if grantee == nil || role == nil {
			continue
		}
		grantee.Grants = append(grantee.Grants, Grant{Level: Role, Role: role.Name, Grantable: r["admin_option"] == "Y"})
		if defaultRoles[r.name("")] == r["role"] {
			grantee.Grants = append(grantee.Grants, Grant{Level: DefaultRole, Role: role.Name})
		}
	}
	m.grantPublic()
	var all []Account
	for _, a := range m {
		slices.Sort(a.Lost)
		a.Grants, a.Lost = sorted(a.Grants), slices.Compact(a.Lost)
		all = append(all, *a)
	}
	slices.SortFunc(all, func(a, b Account) int { return a.compare(b.Name) })
	return all, nil
}

// addGrants adds the privileges on schemas, tables, columns and routines.
func (m mariaDBAccounts) addGrants(tables map[string][]row) {
	for _, t := range grantTables {
		for _, r := range tables[t.name] {
			a := m[r.name("")]
			if a == nil {
				continue
			}
			for _, g := range t.grants(r) {
				switch {
				// Omit these privileges, because they apply only to system-versioned tables, which
				// a cluster does not have.
				case g.Privilege == "DELETE HISTORY", g.Privilege == "DELETE VERSIONING ROWS":
				case g.Privilege == "SHOW CREATE ROUTINE":
					a.Lost = append(a.Lost, g.Privilege+" in "+g.Schema)
				case strings.HasPrefix(r["routine_type"], "PACKAGE"):
					a.Lost = append(a.Lost, "privileges on package "+g.Schema+"."+g.Object)
				default:
					a.Grants = append(a.Grants, g)
				}
			}
		}
	}
}

// nameRoles gives each MariaDB role a host, because roles have one in MySQL but not in MariaDB. The
// host is normally %, which MySQL assumes for a name without a host. If a user account already has
// that name and host, the role instead gets a host that matches no client.
func (m mariaDBAccounts) nameRoles() {
	for name, a := range m {
		if name.Host != "" {
			continue
		}
		a.Host = "%"
		if m[a.Name] != nil {
			a.Host = "role.invalid"
			a.Lost = append(a.Lost, "the role's name without a host, which belongs to a user")
		}
	}
}

// grantPublic emulates MariaDB's role PUBLIC, whose privileges every account has, by making it a
// default role of every user. If PUBLIC has no privileges, it is omitted instead.
func (m mariaDBAccounts) grantPublic() {
	public := m[Name{User: publicRole}]
	if public == nil || len(public.Grants) == 0 {
		delete(m, Name{User: publicRole})
		return
	}
	public.Lost = append(public.Lost, "its effect on new accounts and after SET ROLE; it becomes a default role of each copied account")
	for name, a := range m {
		if name.Host != "" {
			a.Grants = append(a.Grants, Grant{Level: Role, Role: public.Name}, Grant{Level: DefaultRole, Role: public.Name})
		}
	}
}

// ExemptFromReadOnly returns the accounts of a MariaDB server that can log in over the network and
// write while read_only is on, directly or through a role. The accounts must come from ReadMariaDB.
func ExemptFromReadOnly(all []Account, superBypasses bool) (names []string) {
	exempt := withGrantees(all, func(a *Account) bool { return a.HasGlobal(BypassReadOnly) || (superBypasses && a.HasGlobal("SUPER")) })
	for _, a := range all {
		if exempt[a.Name] && !a.Locked && a.Plugin != "" && a.Plugin != socketPlugin {
			names = append(names, a.String())
		}
	}
	return names
}
