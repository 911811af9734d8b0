package consistency

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Accounts and privileges are compared through the grant tables. For each table, a rule selects the
// columns and rows that must be equal on all members:
//
//   - Timestamps and grantors are excluded, because replication writes different values.
//   - The agents' accounts and root are excluded, because each member changes them locally. MySQL's
//     reserved accounts are also excluded, because no client can use them, and they depend on the
//     version that created the data.
//   - Each member's server executes account statements independently, and an upgrade changes
//     grants locally. Only members that run the same version are therefore compared.
//   - Account comments are excluded.
//   - Partial revokes are advisory: a difference is reported, but causes no repair or rebuild. The
//     effect of a REVOKE depends on the partial revokes of the revoking account, which the binary
//     log does not identify.
//   - Column grants are advisory. A GRANT of one privilege on both a table and its columns is
//     written to the binary log without the columns, so the other members lack them.
//   - Routine grants are advisory. When a routine is created or dropped, MySQL grants and revokes
//     some privileges in unlogged transactions. These privileges depend on the roles active in the
//     creator's session, which the other members do not know. No member is authoritative, so the
//     difference is only reported.

// These constants name the rules for comparing accounts and privileges. A rule is a fixed selection
// of rows and columns from the grant tables; see the type named source. The master sends only the
// rule's name, and each member looks up what to read.
const (
	accountRule = "accounts/1"
	revokeRule  = "partial_revokes/1"
	// nonASCII is a prefix for rule names. For example, "accounts/1" compares the grant table rows
	// that are pure ASCII, and "non_ascii_accounts/1" compares the other rows.
	nonASCII = "non_ascii_"
)

// ownHost is the host part of the accounts that each member manages locally, and of MySQL's
// reserved accounts.
const ownHost = "localhost"

// ownUsers are the accounts that each member manages locally: the agents' accounts, and root, which
// is locked at every start. They are excluded from the comparison of accounts.
//
// Adding a user to this list requires a new version in accountRule. Otherwise members of the
// previous release would still include that user, and their checksums would differ.
var ownUsers = []string{"phxsql_agent", "phxsql_copy", "root"}

type account struct{ user, host string }

func (a account) String() string { return quoted(a.user) + "@" + quoted(a.host) }

func quoted(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }

func (a account) own() bool { return a.host == ownHost && slices.Contains(ownUsers, a.user) }

// reserved reports whether an account is reserved for the server's internal use.
func (a account) reserved() bool {
	return a.host == ownHost && (strings.HasPrefix(a.user, "mysql.") || strings.HasPrefix(a.user, "percona."))
}

// schemaPrivileges lists the privilege columns that mysql.user and mysql.db have in common.
const schemaPrivileges = "select_priv insert_priv update_priv delete_priv create_priv drop_priv grant_priv references_priv index_priv alter_priv " +
	"create_tmp_table_priv lock_tables_priv create_view_priv show_view_priv create_routine_priv alter_routine_priv execute_priv event_priv trigger_priv "

// grantTables lists the grant tables that are compared, in order. In each table, the first two
// columns identify the account.
var grantTables = []source{
	{rule: accountRule, Table: Table{"mysql", "user"}, columns: "user host " + schemaPrivileges +
		"reload_priv shutdown_priv process_priv file_priv show_db_priv super_priv repl_slave_priv repl_client_priv create_user_priv " +
		"create_tablespace_priv create_role_priv drop_role_priv ssl_type ssl_cipher x509_issuer x509_subject " +
		"max_questions max_updates max_connections max_user_connections plugin authentication_string password_expired password_lifetime " +
		"password_reuse_history password_reuse_time password_require_current account_locked user_attributes"},
	{rule: accountRule, Table: Table{"mysql", "db"}, columns: "user host db " + schemaPrivileges},
	{rule: accountRule, Table: Table{"mysql", "tables_priv"}, columns: "user host db table_name table_priv", where: notEmpty("table_priv")},
	{rule: accountRule, Table: Table{"mysql", "columns_priv"}, columns: "user host db table_name column_name column_priv", advisory: true},
	{rule: accountRule, Table: Table{"mysql", "global_grants"}, columns: "user host priv with_grant_option"},
	{rule: accountRule, Table: Table{"mysql", "role_edges"}, columns: "to_user to_host from_user from_host with_admin_option"},
	{rule: accountRule, Table: Table{"mysql", "default_roles"}, columns: "user host default_role_user default_role_host"},
	{rule: accountRule, Table: Table{"mysql", "proxies_priv"}, columns: "user host proxied_user proxied_host with_grant"},
	{rule: accountRule, Table: Table{"mysql", "procs_priv"}, columns: "user host db routine_type routine_name proc_priv", where: granted, advisory: true},
	{rule: revokeRule, Table: Table{"mysql", "user"}, columns: "user host user_attributes", advisory: true},
}

// nonASCIIGrants returns a copy of grantTables whose rules select the rows with non-ASCII
// characters.
func nonASCIIGrants() []source {
	all := slices.Clone(grantTables)
	for i := range all {
		all[i].rule = nonASCII + all[i].rule
	}
	return all
}

// notEmpty returns a row filter that excludes the rows in which the given column is empty.
func notEmpty(column string) func(context.Context, Session) (string, error) {
	return func(context.Context, Session) (string, error) { return "t." + sqltext.Name(column) + " <> ''", nil }
}

// granted returns the row filter for routine grants. The filter excludes a grant if its routine no
// longer exists, because a member may be about to remove that grant.
func granted(ctx context.Context, s Session) (string, error) {
	where := `(EXISTS (SELECT 1 FROM information_schema.routines r WHERE r.routine_schema = t.db
		AND r.routine_type = t.routine_type AND r.routine_name = t.routine_name)`
	libraries := 0
	err := queryValue(ctx, s, &libraries, `SELECT COUNT(*) FROM information_schema.tables
		WHERE table_schema = 'information_schema' AND table_name = 'LIBRARIES'`)
	if err == nil && libraries > 0 {
		where += ` OR t.routine_type = 'LIBRARY' AND EXISTS (SELECT 1 FROM information_schema.libraries l
			WHERE l.library_schema = t.db AND l.library_name = t.routine_name)`
	}
	return where + ")", err
}

// accountLine converts a grant table row into the line that is compared. It returns false if the
// row is excluded. The line leaves out the given attributes of the account.
func accountLine(table string, r row, ignored ...string) (Line, bool) {
	who := account{r.values[0].String, r.values[1].String}
	l := Line{Name: who.String(), id: catalog.ID{Kind: accountKind, Schema: who.user, Name: who.host}}
	switch {
	case table == "role_edges", table == "default_roles": // compared for every account, because no member grants roles locally
	case who.reserved() && table == "user":
		l.Text = "a client can log in"
		return l, r.value("account_locked") != "Y"
	case who.own(), who.reserved():
		return l, false
	}
	switch table {
	case "procs_priv":
		l.Name += " on " + strings.ToLower(r.value("routine_type")) + " " + r.value("db") + "." + r.value("routine_name")
	case "tables_priv", "columns_priv":
		l.Name += " on " + r.value("db") + "." + r.value("table_name")
	}
	if i := slices.Index(r.columns, "user_attributes"); i >= 0 {
		r.values[i] = attributes(r.values[i], ignored...)
	}
	l.Text = r.text()
	return l, true
}

func hasNonASCII(v sql.NullString) bool {
	return strings.ContainsFunc(v.String, func(c rune) bool { return c >= utf8.RuneSelf })
}

// partialRevokes is the account attribute that lists the schemas in which a global privilege was
// revoked.
const partialRevokes = "Restrictions"

// accountComment is the account attribute that holds the COMMENT and ATTRIBUTE clauses.
const accountComment = "metadata"

// attributes normalizes a value of mysql.user.user_attributes for comparison. It removes partial
// revokes and the given keys. It also removes the multi-factor authentication data, because each
// member holds a different random value while a factor is being registered. An empty JSON object is
// treated as NULL.
func attributes(v sql.NullString, ignored ...string) sql.NullString {
	var all map[string]any
	if !v.Valid || json.Unmarshal([]byte(v.String), &all) != nil {
		return v
	}
	for _, name := range append([]string{partialRevokes, "multi_factor_authentication"}, ignored...) {
		delete(all, name)
	}
	if len(all) == 0 {
		return sql.NullString{}
	}
	return sql.NullString{String: encoded(all), Valid: true}
}

// revokeLine converts an account's partial revokes into the line that is compared. It sorts the
// revokes, because the server writes them in hash table order.
func revokeLine(r row) (Line, bool) {
	who := account{r.values[0].String, r.values[1].String}
	var all map[string]any
	if who.own() || who.reserved() || json.Unmarshal([]byte(r.value("user_attributes")), &all) != nil {
		return Line{}, false
	}
	revokes, ok := all[partialRevokes].([]any)
	for _, r := range revokes {
		if m, ok := r.(map[string]any); ok {
			sortJSON(m["Privileges"])
		}
	}
	sortJSON(revokes)
	return Line{Name: who.String(), Text: encoded(revokes)}, ok
}

// sortJSON sorts an array in place.
func sortJSON(v any) {
	if list, ok := v.([]any); ok {
		slices.SortFunc(list, func(a, b any) int { return cmp.Compare(encoded(a), encoded(b)) })
	}
}

// encoded returns a decoded value as JSON with sorted object keys.
func encoded(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("audit: encode a decoded value: %v", err))
	}
	return string(b)
}
