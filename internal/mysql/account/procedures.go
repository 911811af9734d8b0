package account

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// procedures returns the statements that create PhxSQL's stored procedures. Package rewrite
// replaces some client statements with calls of these procedures. The procedures are in the mysql
// schema, where no client can change them.
func procedures() []string {
	definitions := map[string]string{
		rewrite.InstanceLocks["lock"]:   "() SQL SECURITY DEFINER LOCK INSTANCE FOR BACKUP",
		rewrite.InstanceLocks["unlock"]: "() SQL SECURITY DEFINER UNLOCK INSTANCE",
		rewrite.DropUserProcedure:       dropUserProcedure(),
		rewrite.TestGrantsProcedure:     testGrantsProcedure,
	}
	for v, kind := range rewrite.Settable {
		definitions[rewrite.SetProcedure(v)] = "(v " + kind + ") SQL SECURITY DEFINER" +
			" IF v IS NULL THEN SET SESSION " + v + " = DEFAULT; ELSE SET SESSION " + v + " = v; END IF"
	}
	for _, table := range rewrite.LogTables {
		definitions[rewrite.TruncateProcedure(table)] = "() SQL SECURITY INVOKER TRUNCATE TABLE mysql." + table
	}
	for _, key := range rewrite.MasterKeys {
		definitions[rewrite.RotateProcedure(key)] = rotateProcedure(key)
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(definitions)) {
		lines = append(lines, "DROP PROCEDURE IF EXISTS mysql."+name, "CREATE DEFINER = "+agentAccount+" PROCEDURE mysql."+name+definitions[name])
	}
	return lines
}

// executeConcat returns stored procedure code for dynamic SQL. The code concatenates the values of
// the given SQL expressions, and executes the result as a statement.
func executeConcat(expressions ...string) string {
	return " SET @phxsql = CONCAT(" + strings.Join(expressions, ", ") + "); PREPARE phxsql FROM @phxsql; EXECUTE phxsql; DEALLOCATE PREPARE phxsql;"
}

// identifierOf returns an SQL expression that quotes the value of the given expression as an
// identifier.
func identifierOf(expression string) string {
	return "CONCAT('`', REPLACE(" + expression + ", '`', '``'), '`')"
}

func dropUserProcedure() string {
	return "(u TEXT, h TEXT) SQL SECURITY INVOKER IF CAST(CURRENT_USER() AS BINARY) <> CAST(CONCAT(u, '@', LOWER(h)) AS BINARY) THEN" +
		executeConcat("'DROP USER IF EXISTS '", identifierOf("u"), "'@'", identifierOf("h")) +
		" ELSE SIGNAL SQLSTATE '01000' SET MESSAGE_TEXT = 'phxsql: the account that loads the dump is not dropped'; END IF"
}

// rotateProcedure explains the errors with which MySQL reports that the node has refused a new key; see keyring.Ring.Guard.
func rotateProcedure(key string) string {
	const message = "phxsql: a member has no keyring, or its key volume cannot take a new key (hint: run phxsql status)"
	handler := fmt.Sprintf("DECLARE EXIT HANDLER FOR %d, %d RESIGNAL SET MESSAGE_TEXT = '%s'", wire.CodeKeyNotInKeyring, wire.CodeBinlogKeyNotStored, message)
	return "() SQL SECURITY DEFINER BEGIN " + handler + "; ALTER INSTANCE ROTATE " + strings.ToUpper(key) + " MASTER KEY; END"
}

const testGrantsProcedure = "() SQL SECURITY INVOKER IF EXISTS (SELECT 1 " + rewrite.TestGrants + ") THEN" +
	" SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1142," +
	" MESSAGE_TEXT = 'phxsql: clients cannot change mysql.db (hint: remove the grants on the database test with REVOKE)'; END IF"
