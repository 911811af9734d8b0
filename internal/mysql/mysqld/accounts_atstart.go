package mysqld

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/batch"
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
	lines = append(lines, batch.StartStatements()...)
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
		"REVOKE " + rewrite.SystemRevoked + " ON mysql.* FROM " + root,
	} {
		lines = append(lines, "SET @phxsql = IF(@phxsql_root, '"+strings.ReplaceAll(once, "'", "''")+"', 'DO 0')",
			"PREPARE phxsql FROM @phxsql", "EXECUTE phxsql", "DEALLOCATE PREPARE phxsql")
	}
	return lines
}
