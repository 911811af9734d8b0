package account

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// With partial_revokes on, the server does not match schema patterns in grants. A grant on a
// pattern is therefore expanded into a grant on each matching schema. The expansions are recorded
// in the account attribute named by patternAttribute. This record keeps a later REVOKE in effect,
// no matter how the REVOKE reaches the server or which node is the master. The attribute has three
// kinds of keys:
//
//	k<hash>:        always 1. The hash identifies a pattern and a schema. The pattern has been
//	                expanded for that schema, and must not be expanded for it again.
//	p<hex pattern>: the last known privileges of the pattern. If the pattern loses a privilege,
//	                the matching schemas must lose it too. The key is written before any expansion.
//	o<hex schema>:  the privileges that the schema had before a pattern granted them too. They are
//	                kept when the pattern is revoked.
//
// Privileges are stored as a mask, with one bit for each entry of schemaPrivileges.
const (
	patternAttribute = "phxsql_patterns"
	// recordProcedure names the stored procedure that propagates a REVOKE on a pattern to the
	// matching schemas, and updates patternAttribute. It processes all accounts.
	recordProcedure = "phxsql_record_patterns"
	// keepProcedure names the stored procedure that runs before a GRANT on a pattern. It records
	// the privileges that were granted directly on schemas, so that they are kept when the pattern
	// is revoked.
	keepProcedure = "phxsql_keep_grants"

	systemSchemas = "('mysql', 'sys', 'information_schema', 'performance_schema')"
	// patternMatches is an SQL FROM clause that joins each grant on a pattern (alias d) with its
	// account (u) and with each matching schema (s).
	patternMatches = ` FROM mysql.db d JOIN mysql.user u ON u.user = d.user AND u.host = d.host
		JOIN information_schema.schemata s ON s.schema_name LIKE d.db AND s.schema_name <> d.db
		WHERE (INSTR(d.db, '%') OR INSTR(d.db, CHAR(92))) AND s.schema_name NOT IN ` + systemSchemas

	// These are SQL expressions on a row of the join patternMatches.
	matchKey      = "CONVERT(CONCAT('k', LEFT(SHA2(CONCAT(HEX(d.db), '.', HEX(s.schema_name)), 256), 16)) USING ascii)"
	matchRecorded = "IFNULL(JSON_CONTAINS_PATH(u.user_attributes, 'one', CONCAT('$.metadata." + patternAttribute + ".', " + matchKey + ")), FALSE)"
	// matchDecided is an SQL condition that is true if the account already has a grant or a partial
	// revoke directly on the matching schema.
	matchDecided = `(EXISTS (SELECT 1 FROM mysql.db e WHERE e.user = d.user AND e.host = d.host AND e.db = s.schema_name)
		OR IFNULL(JSON_CONTAINS(u.user_attributes, JSON_OBJECT('Database', s.schema_name), '$.Restrictions'), FALSE))`
)

const exactText = " TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"

// grantProcedure returns the stored procedure for a GRANT or REVOKE on a schema pattern. The
// procedure first executes the statement on the pattern itself, so that the server stores the
// pattern for future schemas. For a GRANT, the procedure then repeats the statement on each
// matching schema. For a REVOKE, it calls recordProcedure, which updates the matching schemas.
func grantProcedure() string {
	const (
		next = " SET s = (SELECT MIN(schema_name) FROM information_schema.schemata WHERE schema_name > s AND schema_name LIKE pattern" +
			" AND schema_name NOT IN " + systemSchemas + ");"
		record = " CALL mysql." + recordProcedure + "();"
	)
	onPattern := executeConcat("head", identifierOf("pattern"), "tail")
	return "(head TEXT, pattern" + exactText + ", tail TEXT) SQL SECURITY INVOKER BEGIN DECLARE s" + exactText + " DEFAULT '';" +
		" IF @@lower_case_table_names THEN SET pattern = LOWER(pattern); END IF;" + record +
		" IF UPPER(head) LIKE 'GRANT%' THEN CALL mysql." + keepProcedure + "(pattern, tail);" + onPattern + record +
		next + " WHILE s IS NOT NULL DO" + executeConcat("head", identifierOf("s"), "tail") + next + " END WHILE;" +
		" ELSE" + onPattern + " END IF;" + record + commitAndEnd
}

// patternTables returns a WITH clause that defines common table expressions. The table "grants" is
// mysql.db with the privileges as a bit mask. The table "notes" has a row for each key of
// patternAttribute that begins with p (pattern) or o (schema).
func patternTables() string {
	return `WITH grants AS (SELECT d.user, d.host, CONVERT(d.db USING utf8mb4) COLLATE utf8mb4_bin db, ` + privilegeMask() + ` mask,
			INSTR(d.db, '%') OR INSTR(d.db, CHAR(92)) is_pattern FROM mysql.db d),
		attribute_keys AS (SELECT a.user, a.host, j.k, JSON_EXTRACT(a.user_attributes, CONCAT('$.metadata.` + patternAttribute + `.', JSON_QUOTE(j.k))) v
			FROM mysql.user a, JSON_TABLE(JSON_KEYS(a.user_attributes, '$.metadata.` + patternAttribute + `'), '$[*]' COLUMNS (k VARCHAR(400) CHARACTER SET ascii PATH '$')) j),
		notes AS (SELECT user, host, k, LEFT(k, 1) kind, CONVERT(UNHEX(SUBSTR(k, 2)) USING utf8mb4) COLLATE utf8mb4_bin db, CAST(v AS UNSIGNED) mask
			FROM attribute_keys WHERE k REGEXP '^[po][0-9A-F]+$')`
}

// maskOf returns an SQL subquery that combines the privilege masks of several rows. It reads one of
// the tables that patternTables defines, under the alias x. It selects the rows that meet the
// condition and belong to the same account as the outer row e.
func maskOf(table, condition string) string {
	return "(SELECT BIT_OR(x.mask) FROM " + table + " x WHERE x.user = e.user AND x.host = e.host AND " + condition + ")"
}

// These SQL expressions apply to a row of one of the tables that patternTables defines. The row
// must have the alias e.
var (
	heldMask     = maskOf("grants", "x.db = e.db")
	ownMask      = maskOf("notes", "x.kind = 'o' AND x.db = e.db")
	patternsMask = maskOf("grants", "x.is_pattern AND e.db LIKE x.db AND e.db <> x.db")
	recordedMask = maskOf("notes", "x.kind = 'p' AND e.db LIKE x.db AND e.db <> x.db")
	accountName  = "CONCAT(" + identifierOf("user") + ", '@', " + identifierOf("host") + ")"
)

// alterAttributes returns a query that generates ALTER USER statements to update patternAttribute.
// The parameter changes is a query with the columns user, host, k (key) and v (value). The
// statements have step number 2, so executeEach runs them after the REVOKE statements of step 1.
// The server merges attributes, so concurrent calls do not overwrite each other's keys.
func alterAttributes(changes string) string {
	return "SELECT 2 step, CONCAT('ALTER USER IF EXISTS ', " + accountName + ", ' ATTRIBUTE ', QUOTE(JSON_OBJECT('" + patternAttribute +
		"', JSON_OBJECTAGG(k, v)))) q" +
		" FROM (" + changes + ") c GROUP BY user, host"
}

// executeEach returns the body of a stored procedure. The procedure runs a query that generates SQL
// statements, and then executes those statements. The query may read the tables of patternTables.
// It must return each statement in the column "q", and the execution order in the column "step".
// Each ? in the query stands for one of the procedure's parameters.
//
// The query is prepared again at each call, because MySQL 8.4 loses rows when a session executes
// the same prepared query a second time.
func executeEach(with, query string, parameters ...string) string {
	text := patternTables() + with + " SELECT JSON_ARRAYAGG(JSON_ARRAY(step, q)) INTO @phxsql FROM (" + query + ") steps"
	text = strings.ReplaceAll(strings.Join(strings.Fields(text), " "), "?", "(CONVERT(X'?' USING utf8mb4) COLLATE utf8mb4_bin)")
	var parts []string
	for i, part := range strings.Split(text, "?") {
		if parts = append(parts, sqltext.Text(part)); i < len(parameters) {
			parts = append(parts, "HEX("+parameters[i]+")")
		}
	}
	return "BEGIN DECLARE next_statement, found LONGTEXT CHARACTER SET utf8mb4; DECLARE statements CURSOR FOR SELECT q" +
		" FROM JSON_TABLE(found, '$[*]' COLUMNS (step INT PATH '$[0]', q LONGTEXT CHARACTER SET utf8mb4 PATH '$[1]')) j ORDER BY step;" +
		" DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END;" + executeConcat(parts...) + " SET found = COALESCE(@phxsql, '[]');" +
		" OPEN statements; LOOP FETCH statements INTO next_statement;" + executeConcat("next_statement") + " END LOOP; END"
}

// recordPatternsProcedure returns the definition of recordProcedure, which takes no input and
// grants nothing. A single query finds both the privileges to revoke and the keys of
// patternAttribute to update. A privilege therefore disappears from the attribute only if it is
// also revoked. The procedure also covers dropped schemas, because the server keeps the grants on
// them.
func recordPatternsProcedure() string {
	var names []string
	for _, p := range schemaPrivileges {
		names = append(names, "'"+p.name+"'")
	}
	lost := `SELECT e.user, e.host, e.db, e.mask & ` + recordedMask + ` & ~` + patternsMask + ` & ~` + ownMask + ` mask FROM grants e
		WHERE (e.user, e.host) IN (SELECT user, host FROM outdated) AND e.db NOT IN ` + systemSchemas + `
		AND (NOT e.is_pattern OR e.db IN (SELECT schema_name FROM information_schema.schemata))`
	revokes := "SELECT 1 step, CONCAT('REVOKE IF EXISTS ', MAKE_SET(mask, " + strings.Join(names, ", ") + "), ' ON ', " + identifierOf("db") +
		", '.* FROM ', " + accountName + ", ' IGNORE UNKNOWN USER') q FROM (" + lost + ") lost WHERE mask <> 0"
	changes := []string{
		"SELECT u.user, u.host, " + matchKey + " k, 1 v" + patternMatches + " AND NOT " + matchRecorded + " AND " + matchDecided,
		"SELECT user, host, k, NULL FROM attribute_keys WHERE k REGEXP '^k[0-9a-f]+$' AND (user, host, k) NOT IN (SELECT u.user, u.host, " +
			matchKey + patternMatches + ")",
		"SELECT user, host, " + noteKey("p", "db") + ", mask FROM grants e WHERE is_pattern AND mask <> " + maskOf("notes", "x.kind = 'p' AND x.db = e.db"),
		"SELECT user, host, k, NULLIF(mask & held, 0) FROM outdated WHERE kind = 'o' OR held = 0",
	}
	return "() SQL SECURITY DEFINER " + executeEach(
		", outdated AS (SELECT e.*, "+heldMask+" held FROM notes e WHERE mask & ~"+heldMask+" <> 0)",
		revokes+" UNION ALL "+alterAttributes(strings.Join(changes, " UNION ALL ")))
}

// keepGrantsProcedure returns the definition of keepProcedure, which records the privileges that
// were granted directly, not through a pattern. The procedure's arguments select the schemas and
// accounts that a GRANT can affect, and serve only to reduce the work. Wrong arguments therefore
// cannot make the procedure record wrong data.
func keepGrantsProcedure() string {
	own := "e.mask & ~" + patternsMask + " & ~" + recordedMask
	return "(pattern" + exactText + ", accounts" + exactText + ") SQL SECURITY DEFINER " + executeEach("", alterAttributes(
		"SELECT user, host, "+noteKey("o", "db")+" k, "+own+" | "+ownMask+" v FROM grants e"+
			" WHERE db LIKE ? AND db <> ? AND db NOT IN "+systemSchemas+" AND INSTR(?, user) AND "+own+" & ~"+ownMask+" <> 0"), "pattern", "pattern", "accounts")
}

// noteKey returns an SQL expression for a key of patternAttribute that begins with p (pattern) or o
// (schema).
func noteKey(kind, name string) string {
	return "CONVERT(CONCAT('" + kind + "', HEX(" + name + ")) USING ascii)"
}

// schemaPrivileges are the columns of mysql.db, with the names of their privileges.
var schemaPrivileges = []struct{ column, name string }{
	{"select_priv", "SELECT"}, {"insert_priv", "INSERT"}, {"update_priv", "UPDATE"}, {"delete_priv", "DELETE"},
	{"create_priv", "CREATE"}, {"drop_priv", "DROP"}, {"references_priv", "REFERENCES"}, {"index_priv", "INDEX"},
	{"alter_priv", "ALTER"}, {"create_tmp_table_priv", "CREATE TEMPORARY TABLES"}, {"lock_tables_priv", "LOCK TABLES"},
	{"create_view_priv", "CREATE VIEW"}, {"show_view_priv", "SHOW VIEW"}, {"create_routine_priv", "CREATE ROUTINE"},
	{"alter_routine_priv", "ALTER ROUTINE"}, {"execute_priv", "EXECUTE"}, {"event_priv", "EVENT"}, {"trigger_priv", "TRIGGER"},
	{"grant_priv", "GRANT OPTION"},
}

// privilegeList returns an SQL expression that lists the privileges in a row of mysql.db with the
// alias d.
func privilegeList() string {
	list := "CONCAT_WS(','"
	for _, p := range schemaPrivileges {
		list += ", IF(d." + p.column + " = 'Y', '" + p.name + "', NULL)"
	}
	return list + ")"
}

// privilegeMask is like privilegeList, but returns a mask.
func privilegeMask() string {
	var terms []string
	for i, p := range schemaPrivileges {
		terms = append(terms, fmt.Sprintf("(d.%s = 'Y') << %d", p.column, i))
	}
	return "(" + strings.Join(terms, " | ") + ")"
}

// RevokeExpansions propagates REVOKE statements on patterns to the matching schemas. A schema loses
// a privilege if it had that privilege only through patterns that no longer grant it. The
// statements are written to the binary log.
func (a *Clients) RevokeExpansions(ctx context.Context) error {
	return a.server.Exec(ctx, "update grants on patterns", "CALL mysql."+recordProcedure+"()")
}

// CheckRevoked verifies that a REVOKE on a schema pattern has taken effect. It considers every
// account whose user name appears in r.Accounts. If such an account still has privileges on the
// schema r.Missed, CheckRevoked returns an error.
func (a *Clients) CheckRevoked(ctx context.Context, r rewrite.PatternRevoke) error {
	var n int
	row := a.server.DB().QueryRowContext(ctx, "SELECT COUNT(*) FROM mysql.db WHERE db = IF(@@lower_case_table_names, LOWER(?), ?) AND INSTR(?, user)",
		r.Missed, r.Missed, r.Accounts)
	if err := row.Scan(&n); err != nil {
		return fmt.Errorf("read grants on a schema: %w", err)
	}
	if n > 0 {
		return fmt.Errorf("write the schema name as %s", sqltext.Name(r.Missed))
	}
	return nil
}

// patternMatch is a grant on a pattern, together with a matching schema to which the grant has not
// been expanded yet.
type patternMatch struct{ user, host, pattern, schema, key, privileges string }

// GrantPatterns expands each grant on a schema pattern, such as `joe\_%` or `my\_app`, into grants
// on the matching schemas. It skips schemas that have, or once had, a grant of their own. The
// expansion is needed for schemas that were created after the GRANT, and for GRANT statements that
// bypassed package rewrite. GrantPatterns calls RevokeExpansions first, and writes to the binary
// log.
func (a *Clients) GrantPatterns(ctx context.Context) error {
	var used bool // first check whether any pattern is used, because this function runs often and most clusters have no patterns
	err := a.server.QueryRow(ctx, "look for grants on patterns", `SELECT EXISTS (SELECT 1 FROM mysql.db WHERE INSTR(db, '%') OR INSTR(db, CHAR(92)))
		OR EXISTS (SELECT 1 FROM mysql.user WHERE JSON_LENGTH(user_attributes, '$.metadata.`+patternAttribute+`') > 0)`, &used)
	if err != nil || !used {
		return err
	}
	if err := a.RevokeExpansions(ctx); err != nil {
		return err
	}
	matches, err := a.unexpanded(ctx)
	if err != nil {
		return fmt.Errorf("look for grants on patterns: %w", err)
	}
	for _, m := range matches {
		if err := a.expand(ctx, m); err != nil {
			return err
		}
	}
	return nil
}

func (a *Clients) unexpanded(ctx context.Context) ([]patternMatch, error) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	recorded := "JSON_EXTRACT(u.user_attributes, CONCAT('$.metadata." + patternAttribute + ".', " + noteKey("p", "d.db") + ")) = " + privilegeMask()
	return table.Collect(ctx, a.server.DB(), "SELECT d.user, d.host, d.db, s.schema_name, "+matchKey+", "+privilegeList()+
		patternMatches+" AND NOT "+matchRecorded+" AND NOT "+matchDecided+" AND "+recorded,
		nil, func(m *patternMatch) []any {
			return []any{&m.user, &m.host, &m.pattern, &m.schema, &m.key, &m.privileges}
		})
}

// expand grants a pattern's privileges on one matching schema. Meanwhile, a client can revoke
// privileges from the pattern. expand therefore reads the pattern again, and revokes those
// privileges from the schema too. Canceling ctx does not interrupt expand between the grant and the
// revoke.
func (a *Clients) expand(ctx context.Context, m patternMatch) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sqladmin.QueryTimeout)
	defer cancel()
	on := " ON " + sqltext.Name(m.schema) + ".* "
	if err := a.server.Exec(ctx, "grant on a schema", "GRANT "+m.privileges+on+"TO ?@?", m.user, m.host); err != nil {
		return err
	}
	var current sql.NullString
	row := a.server.DB().QueryRowContext(ctx, "SELECT MAX("+privilegeList()+") FROM mysql.db d WHERE user = ? AND host = ? AND db = ?", m.user, m.host, m.pattern)
	if err := row.Scan(&current); err != nil {
		return fmt.Errorf("read a grant on a pattern: %w", err)
	}
	held := strings.Split(current.String, ",")
	if lost := slices.DeleteFunc(strings.Split(m.privileges, ","), func(p string) bool { return slices.Contains(held, p) }); len(lost) > 0 {
		if err := a.server.Exec(ctx, "revoke on a schema", "REVOKE IF EXISTS "+strings.Join(lost, ",")+on+"FROM ?@?", m.user, m.host); err != nil {
			return err
		}
	}
	return a.server.Exec(ctx, "record a grant on a pattern", "ALTER USER ?@? ATTRIBUTE ?", m.user, m.host, fmt.Sprintf(`{%q: {%q: 1}}`, patternAttribute, m.key))
}
