package acl

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Queryer is a session or a connection pool whose character set is utf8mb4.
type Queryer = table.Queryer

// row maps lowercase column names to values. The value is empty for NULL, and for a column that the
// server's version lacks.
type row map[string]string

func query(ctx context.Context, q Queryer, text string, args ...any) ([]row, error) {
	return table.Records[row](ctx, q, text, args...)
}

func (r row) name(prefix string) Name {
	return Name{r[prefix+"user"], strings.ToLower(r[prefix+"host"])}
}

// grantTables lists the grant tables other than mysql.user. In each table, two columns hold the
// grantee's user name and host. The field prefix is the common prefix of these two column names.
var grantTables = []struct {
	name, prefix string
	grants       func(row) []Grant
}{
	{"db", "", func(r row) []Grant { return perPrivilege(Grant{Level: Schema, Schema: r["db"]}, r.privileges()) }},
	{"tables_priv", "", func(r row) []Grant {
		return perPrivilege(Grant{Level: Table, Schema: r["db"], Object: r["table_name"]}, strings.Split(r["table_priv"], ","))
	}},
	{"columns_priv", "", func(r row) []Grant {
		g := Grant{Level: Table, Schema: r["db"], Object: r["table_name"], Column: strings.ToLower(r["column_name"])}
		return perPrivilege(g, strings.Split(r["column_priv"], ","))
	}},
	{"procs_priv", "", func(r row) []Grant {
		g := Grant{Level: Procedure, Schema: r["db"], Object: strings.ToLower(r["routine_name"])}
		for level, name := range routineTypes {
			if r["routine_type"] == name {
				g.Level = level
			}
		}
		return perPrivilege(g, strings.Split(r["proc_priv"], ","))
	}},
	{"global_grants", "", func(r row) []Grant {
		return perPrivilege(Grant{Level: Dynamic, Grantable: r["with_grant_option"] == "Y"}, []string{r["priv"]})
	}},
	{"role_edges", "to_", func(r row) []Grant {
		return []Grant{{Level: Role, Role: r.name("from_"), Grantable: r["with_admin_option"] == "Y"}}
	}},
	{"default_roles", "", func(r row) []Grant { return []Grant{{Level: DefaultRole, Role: r.name("default_role_")}} }},
}

// perPrivilege returns a copy of g for each privilege.
func perPrivilege(g Grant, privileges []string) []Grant {
	var all []Grant
	for _, p := range privileges {
		if g.Privilege = strings.ToUpper(p); g.Privilege == "GRANT" {
			g.Privilege = grantOption
		}
		if p != "" {
			all = append(all, g)
		}
	}
	return all
}

// abbreviated maps grant table columns to privilege names, for the columns whose names differ from
// their privilege.
var abbreviated = map[string]string{
	"show_db": "SHOW DATABASES", "create_tmp_table": "CREATE TEMPORARY TABLES", "repl_slave": "REPLICATION SLAVE", "repl_client": "REPLICATION CLIENT",
}

// privileges returns the privileges that a row of mysql.user or mysql.db grants.
func (r row) privileges() []string {
	var all []string
	for column, value := range r {
		if name, ok := strings.CutSuffix(column, "_priv"); ok && value == "Y" {
			all = append(all, cmp.Or(abbreviated[name], strings.ReplaceAll(name, "_", " ")))
		}
	}
	return all
}

// allPrivileges reports whether a row of mysql.user in MySQL 5.7 grants every global privilege. The
// import then grants ALL, so that the account also gets the privileges that later versions have
// added to ALL.
func (r row) allPrivileges() bool {
	for column, value := range r {
		if column == "create_role_priv" || (strings.HasSuffix(column, "_priv") && column != "grant_priv" && value != "Y") {
			return false
		}
	}
	return true
}

// attributes is the column user_attributes of mysql.user.
type attributes struct {
	Secondary    string `json:"additional_password"`
	Restrictions []struct {
		Database   string
		Privileges []string
	}
	Locking struct {
		Attempts int `json:"failed_login_attempts"`
		Days     int `json:"password_lock_time_days"`
	} `json:"Password_locking"`
	Factors  []json.RawMessage `json:"multi_factor_authentication"`
	Metadata json.RawMessage   `json:"metadata"`
}

func (r row) account() (Account, error) {
	a := Account{Name: r.name(""), Locked: r["account_locked"] == "Y", Expired: r["password_expired"] == "Y"}
	var attr attributes
	if err := json.Unmarshal([]byte(cmp.Or(r["user_attributes"], "{}")), &attr); err != nil {
		return a, fmt.Errorf("read the attributes of %v: %w", a.Name, err)
	}
	a.Credentials = Credentials{r["plugin"], r["authentication_string"], attr.Secondary}
	if len(attr.Factors) > 0 {
		// This account uses multifactor authentication. Give it a plugin name that no server has,
		// so that the cluster does not let it log in with the first factor alone.
		a.Plugin += " with further factors"
	}
	a.Options, a.Attribute = r.options(attr), string(attr.Metadata)
	a.Grants = perPrivilege(Grant{}, r.privileges())
	if r.allPrivileges() {
		a.Grants = append(a.Grants, Grant{Privilege: "ALL"})
	}
	for _, revoked := range attr.Restrictions {
		a.Grants = append(a.Grants, perPrivilege(Grant{Level: PartialRevoke, Schema: revoked.Database}, revoked.Privileges)...)
	}
	return a, nil
}

// options returns Account.Options, in the order that ALTER USER requires.
func (r row) options(attr attributes) []string {
	or := func(column, format, otherwise string) string {
		if r[column] == "" {
			return otherwise
		}
		return fmt.Sprintf(format, r[column])
	}
	lifetime, lockTime := or("password_lifetime", "INTERVAL %s DAY", "DEFAULT"), fmt.Sprint(attr.Locking.Days)
	if r["password_lifetime"] == "0" {
		lifetime = "NEVER"
	}
	if attr.Locking.Days < 0 {
		lockTime = "UNBOUNDED"
	}
	limit := func(column string) string { return or(column, "%s", "0") }
	return []string{
		"REQUIRE " + r.tls(),
		"WITH MAX_QUERIES_PER_HOUR " + limit("max_questions") + " MAX_UPDATES_PER_HOUR " + limit("max_updates") +
			" MAX_CONNECTIONS_PER_HOUR " + limit("max_connections") + " MAX_USER_CONNECTIONS " + limit("max_user_connections"),
		"PASSWORD EXPIRE " + lifetime,
		"PASSWORD HISTORY " + or("password_reuse_history", "%s", "DEFAULT"),
		"PASSWORD REUSE INTERVAL " + or("password_reuse_time", "%s DAY", "DEFAULT"),
		"PASSWORD REQUIRE CURRENT" + map[string]string{"": " DEFAULT", "N": " OPTIONAL"}[r["password_require_current"]],
		fmt.Sprintf("FAILED_LOGIN_ATTEMPTS %d PASSWORD_LOCK_TIME %s", attr.Locking.Attempts, lockTime),
	}
}

func (r row) tls() string {
	var specified []string
	for _, o := range [][2]string{{"CIPHER", "ssl_cipher"}, {"ISSUER", "x509_issuer"}, {"SUBJECT", "x509_subject"}} {
		if r[o[1]] != "" {
			specified = append(specified, o[0]+" "+sqltext.Text(r[o[1]]))
		}
	}
	switch kind := r["ssl_type"]; {
	case kind == "":
		return "NONE"
	case kind == "ANY":
		return "SSL"
	case kind == "SPECIFIED" && len(specified) > 0:
		return strings.Join(specified, " AND ")
	}
	return "X509"
}

// Read returns the accounts of a server of version 5.7 or later, sorted by name and without the
// reserved ones. The tables are read one after another and without a lock, so the result is
// consistent only if no account changes meanwhile.
func Read(ctx context.Context, q Queryer) ([]Account, error) {
	partial, err := query(ctx, q, "SHOW GLOBAL VARIABLES LIKE 'partial_revokes'")
	if err != nil {
		return nil, fmt.Errorf("read partial_revokes: %w", err)
	}
	// With SQL_NO_CACHE, a cluster returns the stored rows, and not those that it shows to tools.
	users, err := query(ctx, q, "SELECT SQL_NO_CACHE * FROM mysql.user")
	if err != nil {
		return nil, fmt.Errorf("read mysql.user: %w", err)
	}
	grants, err := readGrants(ctx, q)
	if err != nil {
		return nil, err
	}
	var all []Account
	for _, r := range users {
		a, err := r.account()
		if err != nil {
			return nil, err
		}
		a.Grants, a.Patterns = sorted(append(a.Grants, grants[a.Name]...)), len(partial) == 0 || partial[0]["value"] != "ON"
		if !a.reserved() {
			all = append(all, a)
		}
	}
	slices.SortFunc(all, func(a, b Account) int { return a.compare(b.Name) })
	return all, readLifetimes(ctx, q, lifetimeQuery, all)
}

func readGrants(ctx context.Context, q Queryer) (map[Name][]Grant, error) {
	grants := map[Name][]Grant{}
	for _, t := range grantTables {
		rows, err := query(ctx, q, "SELECT * FROM mysql."+t.name)
		if err != nil && !wire.HasCode(err, wire.CodeNoSuchTable) { // older versions lack some of the grant tables
			return nil, fmt.Errorf("read mysql.%s: %w", t.name, err)
		}
		for _, r := range rows {
			name := r.name(t.prefix)
			grants[name] = append(grants[name], t.grants(r)...)
		}
	}
	return grants, nil
}
