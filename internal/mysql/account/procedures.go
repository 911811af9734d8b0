package account

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

// procedures returns the statements that create PhxSQL's stored procedures. Package rewrite
// replaces some client statements with calls of these procedures. The procedures are in the mysql
// schema, where no client can change them.
func procedures() []string {
	definitions := map[string]string{
		rewrite.InstanceLocks["lock"]:   "() SQL SECURITY DEFINER LOCK INSTANCE FOR BACKUP",
		rewrite.InstanceLocks["unlock"]: "() SQL SECURITY DEFINER UNLOCK INSTANCE",
		rewrite.GrantProcedure:          grantProcedure(),
		rewrite.RevokeAllProcedure:      revokeAllProcedure(),
		rewrite.RevokeDynamicProcedure:  revokeDynamicProcedure(),
		recordProcedure:                 recordPatternsProcedure(),
		keepProcedure:                   keepGrantsProcedure(),
		rewrite.DropUserProcedure:       dropUserProcedure(),
	}
	for v, kind := range rewrite.Settable {
		definitions[rewrite.SetProcedure(v)] = "(v " + kind + ") SQL SECURITY DEFINER" +
			" IF v IS NULL THEN SET SESSION " + v + " = DEFAULT; ELSE SET SESSION " + v + " = v; END IF"
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(definitions)) {
		lines = append(lines, "DROP PROCEDURE IF EXISTS mysql."+name, "CREATE DEFINER = "+agentAccount+" PROCEDURE mysql."+name+definitions[name])
	}
	return lines
}

// executeConcat returns statements that execute the concatenation of SQL expressions.
func executeConcat(expressions ...string) string {
	return " SET @phxsql = CONCAT(" + strings.Join(expressions, ", ") + "); PREPARE phxsql FROM @phxsql; EXECUTE phxsql; DEALLOCATE PREPARE phxsql;"
}

// identifierOf returns an SQL expression that quotes the value of the given expression as an
// identifier.
func identifierOf(expression string) string {
	return "CONCAT('`', REPLACE(" + expression + ", '`', '``'), '`')"
}

// commitAndEnd is the SQL text that ends a stored procedure's body. It includes a COMMIT, so that
// the procedure leaves no transaction open, just like GRANT and REVOKE.
const commitAndEnd = " COMMIT AND NO CHAIN NO RELEASE; END"

// whereAccount is a WHERE clause that selects the account whose user and host are in the SQL
// variables u and h.
const whereAccount = " WHERE user = u AND host = h"

// revokeAllProcedure returns the stored procedure that implements REVOKE ALL. Like the server, it
// checks that all named accounts exist before it changes any. It revokes in two passes, because the
// agent may expand a pattern into new grants during the first pass.
func revokeAllProcedure() string {
	const exists = " EXISTS (SELECT 1 FROM mysql.user" + whereAccount + ")"
	forEach := func(statement string) string {
		return " SET i = 0; WHILE i < JSON_LENGTH(accounts) DO SET u = JSON_UNQUOTE(JSON_EXTRACT(accounts, CONCAT('$[', i, ']')))," +
			" h = JSON_UNQUOTE(JSON_EXTRACT(accounts, CONCAT('$[', i + 1, ']'))), i = i + 2; " + statement + "; END WHILE;"
	}
	return "(accounts JSON, ignore_unknown BOOL) SQL SECURITY INVOKER BEGIN DECLARE i INT; DECLARE u, h TEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;" +
		forEach("IF NOT ignore_unknown AND NOT"+exists+
			" THEN SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1141, MESSAGE_TEXT = 'There is no such grant defined: unknown account'; END IF") +
		forEach("IF"+exists+" THEN "+revokeAccount()+"; END IF") +
		forEach("IF EXISTS (SELECT 1 FROM mysql.db"+whereAccount+") THEN "+revokeAccount()+"; END IF") +
		forEach("IF EXISTS (SELECT 1 FROM (SELECT user, host FROM mysql.db UNION ALL SELECT user, host FROM mysql.tables_priv"+
			" UNION ALL SELECT user, host FROM mysql.procs_priv) g"+whereAccount+") THEN"+
			" SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = 1269, MESSAGE_TEXT = 'phxsql: some privileges could not be revoked; see SHOW GRANTS'; END IF") +
		commitAndEnd
}

// revokeAccount returns an SQL block that revokes all privileges of one account. The block revokes
// global privileges first. Otherwise, a schema-level REVOKE of a globally held privilege would add
// a partial revoke. Some global privileges are restricted: the revoking account lacks them on the
// mysql schema. The server rejects a REVOKE of a restricted privilege that the target account does
// not hold, so the block omits such privileges.
func revokeAccount() string {
	restricted := strings.Split(rewrite.SystemRevoked, ", ")
	others := slices.DeleteFunc(slices.Concat(rewrite.AdminPrivileges, rewrite.AdminDynamic), func(p string) bool { return slices.Contains(restricted, p) })
	global := "(SELECT CONCAT_WS(', ', '" + strings.Join(others, ", ") + "'"
	for _, p := range schemaPrivileges {
		if slices.Contains(restricted, p.name) {
			global += ", IF(" + p.column + " = 'Y', '" + p.name + "', NULL)"
		}
	}
	global += ") FROM mysql.user" + whereAccount + ")"
	revoke := func(privileges string) string {
		return executeConcat("'REVOKE '", privileges, "' ON '", "target", "' FROM '", identifierOf("u"), "'@'", identifierOf("h"))
	}
	db := identifierOf("db")
	// On the mysql schema, list the privileges by name, because ALL would include privileges that
	// the revoking account lacks.
	all := func(onSystem string) string { return ", IF(db = 'mysql', '" + onSystem + "', 'ALL')" }
	return "BEGIN DECLARE target TEXT DEFAULT '*.*'; DECLARE held TEXT; DECLARE targets CURSOR FOR" +
		" SELECT CONCAT(" + db + ", '.*')" + all("SELECT, LOCK TABLES, EXECUTE, SHOW VIEW, EVENT, TRIGGER") + " FROM mysql.db" + whereAccount +
		" UNION ALL SELECT CONCAT(" + db + ", '.', " + identifierOf("table_name") + ")" + all("SELECT, SHOW VIEW, TRIGGER") + " FROM mysql.tables_priv" + whereAccount +
		" UNION ALL SELECT CONCAT(routine_type, ' ', " + db + ", '.', " + identifierOf("routine_name") + ")" + all("EXECUTE") + " FROM mysql.procs_priv" + whereAccount + ";" +
		// MySQL 8.4 fails with error 3879 when a restricted privilege is revoked by name, but it
		// accepts REVOKE ALL.
		" DECLARE EXIT HANDLER FOR 3879 BEGIN" + executeConcat("'REVOKE ALL, GRANT OPTION FROM '", identifierOf("u"), "'@'", identifierOf("h")) + " END;" +
		" DECLARE EXIT HANDLER FOR NOT FOUND BEGIN END; OPEN targets;" +
		revoke(global) +
		" LOOP" + revoke("'IF EXISTS GRANT OPTION'") + " FETCH targets INTO target, held;" + revoke("'IF EXISTS ', held") + " END LOOP; END"
}

// fillers are static privileges, each with its column in mysql.user. To avoid error 3879,
// revokeDynamicProcedure adds one of these privileges to a REVOKE. Administrators hold these
// privileges without a partial revoke.
var fillers = []struct{ column, name string }{
	{"drop_role_priv", "DROP ROLE"}, {"create_role_priv", "CREATE ROLE"}, {"show_db_priv", "SHOW DATABASES"},
	{"repl_client_priv", "REPLICATION CLIENT"}, {"process_priv", "PROCESS"}, {"create_user_priv", "CREATE USER"},
}

// revokeDynamicProcedure returns a stored procedure that executes a REVOKE of dynamic privileges.
// If the server refuses the statement with error 3879, the procedure adds a static privilege to the
// REVOKE and retries. It picks a privilege that none of the named accounts holds, so the addition
// does not change the statement's effect.
func revokeDynamicProcedure() string {
	filler := "CASE"
	for _, p := range fillers {
		filler += " WHEN MAX(" + p.column + " = 'Y') = 0 THEN '" + p.name + "'"
	}
	return "(head TEXT, tail TEXT, accounts JSON) SQL SECURITY INVOKER BEGIN DECLARE filler TEXT; DECLARE EXIT HANDLER FOR 3879 BEGIN" +
		" SET filler = (SELECT " + filler +
		" END FROM mysql.user, JSON_TABLE(accounts, '$[*]' COLUMNS (i FOR ORDINALITY, name TEXT CHARACTER SET utf8mb4 PATH '$')) j" +
		" WHERE i % 2 = 1 AND CAST(user AS BINARY) = CAST(name AS BINARY) AND host = JSON_UNQUOTE(JSON_EXTRACT(accounts, CONCAT('$[', i, ']'))));" +
		" IF filler IS NULL THEN RESIGNAL; END IF;" + executeConcat("head", "', '", "filler", "' '", "tail") + " END;" +
		executeConcat("head", "' '", "tail") + " END"
}

func dropUserProcedure() string {
	return "(u TEXT, h TEXT) SQL SECURITY INVOKER IF CAST(CURRENT_USER() AS BINARY) <> CAST(CONCAT(u, '@', LOWER(h)) AS BINARY) THEN" +
		executeConcat("'DROP USER IF EXISTS '", identifierOf("u"), "'@'", identifierOf("h")) +
		" ELSE SIGNAL SQLSTATE '01000' SET MESSAGE_TEXT = 'phxsql: the account that loads the dump is not dropped'; END IF"
}
