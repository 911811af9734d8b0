package mysqld

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
)

// ownAccount is what stands behind the password of the agents' accounts: what other
// accounts are held to by an option of the user does not lock an agent out.
const ownAccount = " REQUIRE NONE WITH MAX_USER_CONNECTIONS 100000 PASSWORD EXPIRE NEVER PASSWORD HISTORY 0" +
	" PASSWORD REUSE INTERVAL 0 DAY PASSWORD REQUIRE CURRENT OPTIONAL"

const (
	agentAccount = "'" + AgentUser + "'@'" + agentHost + "'"
	copyAccount  = "'" + CopyUser + "'@'" + agentHost + "'"
)

// accounts is what the server executes before it lets anybody in, at every start. Nothing
// of it enters the binary log or a GTID set, super_read_only notwithstanding.
func accounts(secret string) string {
	lines := []string{"SET SESSION sql_log_bin = 0", "SET SESSION sql_mode = ''"}
	lines = append(lines, agentAccounts(secret)...)
	lines = append(lines, rootAsDefiner()...)
	const end = "$$\n" // the server knows this delimiter and the semicolon
	return "delimiter " + end + strings.Join(append(lines, procedures()...), end) + end
}

// agentAccounts makes the agents' accounts anew, also when the data came from another
// node, with nothing that anybody has granted to them or has made of them. SYSTEM_USER
// keeps whoever does not have it from changing them, from using them as a role, and from
// writing routines that run in their name.
func agentAccounts(secret string) []string {
	by := " IDENTIFIED WITH caching_sha2_password BY '" // hex: needs no quoting
	return []string{
		"DROP USER IF EXISTS " + copyAccount,
		"CREATE USER " + copyAccount + by + copySecret(secret) + "'" + ownAccount + " ACCOUNT LOCK", // see AllowCopies
		"GRANT BACKUP_ADMIN, SYSTEM_USER ON *.* TO " + copyAccount,
		"DROP USER IF EXISTS " + agentAccount,
		"CREATE USER " + agentAccount + by + secret + "'" + ownAccount + " ACCOUNT UNLOCK",
		"GRANT ALL ON *.* TO " + agentAccount + " WITH GRANT OPTION",
	}
}

// rootAsDefiner makes of the root that comes with new data, which may do everything, an
// account that nobody can log in with, with privileges as clients have them: so a dump can
// name root@localhost as the definer of its views and routines, and they work. It is done
// once; then it is an account like any other.
func rootAsDefiner() []string {
	const root = "'root'@'localhost'"
	lines := []string{"SET @phxsql_root = (SELECT COUNT(*) FROM mysql.global_grants WHERE user = 'root' AND host = 'localhost' AND priv = 'SYSTEM_USER')"}
	for _, once := range []string{
		"ALTER USER " + root + " ACCOUNT LOCK",
		"REVOKE ALL PRIVILEGES, GRANT OPTION FROM " + root,
		"REVOKE PROXY ON ''@'' FROM " + root,
		"GRANT " + strings.Join(rewrite.AdminPrivileges, ", ") + " ON *.* TO " + root,
		"REVOKE " + systemRevoked + " ON mysql.* FROM " + root,
	} {
		lines = append(lines, "SET @phxsql = IF(@phxsql_root, '"+strings.ReplaceAll(once, "'", "''")+"', 'DO 0')",
			"PREPARE phxsql FROM @phxsql", "EXECUTE phxsql", "DEALLOCATE PREPARE phxsql")
	}
	return lines
}

// procedures are what package rewrite puts in the place of statements whose privileges
// would allow more. They stand in the schema mysql, where no client can change them.
func procedures() []string {
	make := func(name, rest string) []string {
		return []string{
			"DROP PROCEDURE IF EXISTS mysql." + name,
			"CREATE DEFINER = " + agentAccount + " PROCEDURE mysql." + name + rest,
		}
	}
	lines := make(rewrite.InstanceLocks["lock"], "() SQL SECURITY DEFINER LOCK INSTANCE FOR BACKUP")
	lines = append(lines, make(rewrite.InstanceLocks["unlock"], "() SQL SECURITY DEFINER UNLOCK INSTANCE")...)
	for _, v := range slices.Sorted(maps.Keys(rewrite.Settable)) {
		lines = append(lines, make(rewrite.SetProcedure(v), "(v "+rewrite.Settable[v]+") SQL SECURITY DEFINER"+
			" IF v IS NULL THEN SET SESSION "+v+" = DEFAULT; ELSE SET SESSION "+v+" = v; END IF")...)
	}
	// The grant is carried out as it stands, to be known, and for each schema that matches,
	// with the privileges of whoever calls.
	return append(lines, make(rewrite.GrantProcedure, "(head TEXT, pattern TEXT, tail TEXT) SQL SECURITY INVOKER BEGIN"+
		" DECLARE s VARCHAR(64) DEFAULT '';"+
		" SET @phxsql = CONCAT(head, '`', REPLACE(pattern, '`', '``'), '`', tail);"+
		" WHILE s IS NOT NULL DO"+
		" PREPARE phxsql FROM @phxsql; EXECUTE phxsql; DEALLOCATE PREPARE phxsql;"+
		" SET s = (SELECT MIN(schema_name) FROM information_schema.schemata WHERE schema_name > s AND schema_name LIKE pattern"+
		" AND schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema'));"+
		" SET @phxsql = CONCAT(head, '`', REPLACE(s, '`', '``'), '`', tail);"+
		" END WHILE; END")...)
}
