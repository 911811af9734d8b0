package rewrite

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// Tools such as phpMyAdmin read an account's privileges from a table, and save the account by
// revoking everything and granting what they have read. The tables must therefore show RELOAD and
// REPLICATION SLAVE for an account that has their equivalents. The stored rows cannot, because the
// server would then honor those privileges. A query reads a derived table instead.

// userColumns are the columns of mysql.user, which are the same in all supported MySQL versions.
var userColumns = strings.Fields(`
	Host User Select_priv Insert_priv Update_priv Delete_priv Create_priv Drop_priv Reload_priv Shutdown_priv
	Process_priv File_priv Grant_priv References_priv Index_priv Alter_priv Show_db_priv Super_priv
	Create_tmp_table_priv Lock_tables_priv Execute_priv Repl_slave_priv Repl_client_priv Create_view_priv
	Show_view_priv Create_routine_priv Alter_routine_priv Create_user_priv Event_priv Trigger_priv
	Create_tablespace_priv ssl_type ssl_cipher x509_issuer x509_subject max_questions max_updates max_connections
	max_user_connections plugin authentication_string password_expired password_last_changed password_lifetime
	account_locked Create_role_priv Drop_role_priv Password_reuse_history Password_reuse_time
	Password_require_current User_attributes`)

// unmerged ends the query of a derived table. It makes the server materialize the table, so that the
// result's column names keep the spelling that the client has used.
const unmerged = " LIMIT " + ownLimit

// ownLimit is a number that clients do not use. It marks the derived table, which must not be rewritten again.
const ownLimit = "18446744073709551557"

// mayUseAccountTables quickly reports whether a text might name a table of the mysql schema, or
// information_schema.USER_PRIVILEGES.
func mayUseAccountTables(text, schema string) bool {
	return schema == systemSchema || strings.Contains(text, systemSchema) ||
		strings.Contains(text, "RIVILEGES") || strings.Contains(text, "rivileges")
}

// accountQuery replaces mysql.user and information_schema.USER_PRIVILEGES in the FROM clauses of a
// query. Dump programs, which use SQL_NO_CACHE, and locking reads get the stored rows. So does a
// subquery in a select list, because its text is the name of a result column.
func (r *rewriter) accountQuery(s sqltext.Tokens) {
	named := func(t sqltext.Token) bool {
		return t.IsName() && (t.Value() == "user" || strings.EqualFold(t.Value(), "user_privileges"))
	}
	if !slices.ContainsFunc(s, named) || hasThreePartName(s) {
		return
	}
	outline := syntax.Parse(s)
	if outline.Kind != syntax.Query || outline.Unknown {
		return
	}
	stored := map[*syntax.QueryBlock]bool{}
	for _, b := range outline.Blocks {
		own := len(b.Locks) > 0 || b.Verb.Find(1, "sql_no_cache") > 0 || b.Limit.At(0).Text == ownLimit
		if own && b.Position == syntax.Outermost {
			return
		}
		stored[b] = own || stored[b.Parent] || isInList(b) || b.Verb.Is(0, "table")
	}
	examined := 0
	for _, t := range outline.Tables {
		if !stored[t.Block] && !t.Hinted && examined < maxAccountTables && r.accountTable(t) { // a derived table has no indexes
			examined++
		}
	}
}

// maxAccountTables limits the account tables that are replaced in a statement. The query block of
// each one is searched for columns, and blocks can contain each other.
const maxAccountTables = 64

// isInList reports whether a block is part of its parent's select list.
func isInList(b *syntax.QueryBlock) bool {
	return b.Parent != nil && len(b.Parent.List) > 0 && b.Verb[0].From <= b.Parent.List[len(b.Parent.List)-1].From
}

// hasThreePartName reports whether a statement qualifies a column with a schema, which a derived
// table does not have.
func hasThreePartName(s sqltext.Tokens) bool {
	for i := range s {
		if s.Is(i, ".") && s.Is(i+2, ".") {
			return true
		}
	}
	return false
}

// accountTable replaces a table if necessary, and reports whether it is an account table.
func (r *rewriter) accountTable(t syntax.Table) bool {
	var query string
	switch schema := cmp.Or(t.Schema, r.Schema); {
	case schema == systemSchema && t.Name.Name == "user":
		query = shownUsers(t.Block.Tokens)
	case strings.EqualFold(schema, "information_schema") && strings.EqualFold(t.Name.Name, "user_privileges"):
		query = shownUserPrivileges()
	default:
		return false
	}
	derived := "(" + query + unmerged + ")"
	if t.Alias == "" {
		derived += " " + sqltext.Name(t.Name.Name)
	}
	if query != "" {
		r.replace(t.Tokens, derived, ruleShownPrivileges)
	}
	return true
}

// shownUsers returns the query that replaces mysql.user in a statement, or "" if the statement reads
// no column that would change. The query has only the columns that the statement may read, because
// the client may have privileges on those alone.
func shownUsers(s sqltext.Tokens) string {
	const grantee = `CONCAT('''', User, '''@''', Host, '''')`
	conditions := map[string]string{
		"Reload_priv":     holds(grantee, "RELOAD", ""),
		"Repl_slave_priv": holds(grantee, "REPLICATION SLAVE", ""),
		"Grant_priv":      holds(grantee, "RELOAD", isGrantable) + " OR " + holds(grantee, "REPLICATION SLAVE", isGrantable),
	}
	var columns []string
	changes := false
	for _, column := range userColumns {
		switch condition := conditions[column]; {
		case !mayReadColumn(s, column):
		case condition == "":
			columns = append(columns, column)
		default:
			columns = append(columns, fmt.Sprintf("IF(%s, 'Y', %s) AS %[2]s", condition, column))
			changes = true
		}
	}
	if !changes {
		return ""
	}
	return "SELECT " + strings.Join(columns, ", ") + " FROM mysql.user"
}

// mayReadColumn reports whether a statement names a column, or may read all columns.
func mayReadColumn(s sqltext.Tokens, column string) bool {
	for i, t := range s {
		if t.Is("natural") || (t.Is("*") && !s.Is(i-1, "(")) || (t.IsName() && strings.EqualFold(t.Value(), column)) {
			return true
		}
	}
	return false
}

// shownUserPrivileges returns the query that replaces information_schema.USER_PRIVILEGES. The first
// equivalent of a privilege gets that privilege's name, and the others are omitted. So is USAGE,
// which stands for the absence of static privileges.
func shownUserPrivileges() string {
	reload, flushes := holds("GRANTEE", "RELOAD", ""), equivalents["RELOAD"]
	return "SELECT GRANTEE, TABLE_CATALOG, CASE" +
		" WHEN PRIVILEGE_TYPE = '" + ReadPrivilege + "' THEN 'REPLICATION SLAVE'" +
		" WHEN PRIVILEGE_TYPE = '" + flushes[0] + "' AND " + reload + " THEN 'RELOAD'" +
		" ELSE PRIVILEGE_TYPE END AS PRIVILEGE_TYPE, IS_GRANTABLE FROM information_schema.USER_PRIVILEGES" +
		" WHERE CASE WHEN " + isOneOf(flushes[1:]) + " THEN " + reload +
		" WHEN PRIVILEGE_TYPE = 'USAGE' AND IS_GRANTABLE = 'NO' THEN " + reload + " OR " + holds("GRANTEE", "REPLICATION SLAVE", "") +
		" END IS NOT TRUE"
}

const isGrantable = " AND IS_GRANTABLE = 'YES'"

// holds returns an SQL condition that is true if an account has all equivalents of a privilege, in
// rows that pass the filter. It reads information_schema, which needs no privilege.
func holds(grantee, privilege, filter string) string {
	holders := fmt.Sprintf("SELECT CAST(GRANTEE AS BINARY) AS holder FROM information_schema.USER_PRIVILEGES"+
		" WHERE %s%s GROUP BY holder HAVING COUNT(*) = %d", isOneOf(equivalents[privilege]), filter, len(equivalents[privilege]))
	return "CAST(" + grantee + " AS BINARY) IN (SELECT holder FROM (" + holders + ") holders)"
}

func isOneOf(privileges []string) string {
	return "PRIVILEGE_TYPE IN ('" + strings.Join(privileges, "', '") + "')"
}

// TestGrantsProcedure names the stored procedure that replaces the DELETE with which
// mysql_secure_installation removes the grants on the database "test". It fails if there are any.
const TestGrantsProcedure = "phxsql_check_test_grants"

// TestGrants is the FROM and WHERE clauses of that DELETE.
const TestGrants = `FROM mysql.db WHERE Db='test' OR Db='test\_%'`

// testGrants replaces that DELETE, which clients are not allowed to execute.
func (r *rewriter) testGrants(s stmt) {
	same := func(a, b sqltext.Token) bool {
		return a.Text == b.Text || (a.Kind == sqltext.Word && strings.EqualFold(a.Text, b.Text))
	}
	if slices.EqualFunc(s.From(1), sqltext.Tokenize(TestGrants, sqltext.Mode{}), same) {
		r.call(s, ruleTestGrants, TestGrantsProcedure)
	}
}
