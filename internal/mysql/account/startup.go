package account

import (
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/batch"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// agentAccountOptions are the clauses that follow the password in CREATE USER for the agent
// accounts. They exempt these accounts from user-configured policies, which could lock the agent
// out.
const agentAccountOptions = " REQUIRE NONE WITH MAX_USER_CONNECTIONS 100000 PASSWORD EXPIRE NEVER PASSWORD HISTORY 0" +
	" PASSWORD REUSE INTERVAL 0 DAY PASSWORD REQUIRE CURRENT OPTIONAL"

const (
	agentAccount = "'" + sqladmin.AgentUser + "'@'" + sqladmin.AgentHost + "'"
	copyAccount  = "'" + sqladmin.CopyUser + "'@'" + sqladmin.AgentHost + "'"
)

// awaitResumedEncryption waits for the thread that completes an interrupted ALTER TABLESPACE ... ENCRYPTION. After the
// init file, super_read_only would keep that thread from updating the data dictionary. Repeating the statement would
// then replace the key of pages that are already encrypted, and so destroy the tablespace.
//
// The server goes on starting when that thread has a shared metadata lock on the tablespace, which it keeps until
// it is done. This statement changes nothing, but needs the exclusive lock. Any other lock, such as the backup lock,
// can be granted before the thread has requested it.
const awaitResumedEncryption = "ALTER TABLESPACE mysql WAIT"

// initScript returns the SQL that the server executes at every start, before it accepts
// connections. It runs despite super_read_only, and adds nothing to the binary log or to a GTID
// set.
func initScript(secret string, hasKeyring bool) string {
	lines := []string{"SET SESSION sql_log_bin = 0", "SET SESSION sql_mode = ''", "SET SESSION lock_wait_timeout = 31536000"}
	if hasKeyring {
		lines = append(lines, awaitResumedEncryption)
	}
	lines = append(lines, startMode)
	lines = append(lines, agentAccounts(secret)...)
	lines = append(lines, rootAsDefiner()...)
	lines = append(lines, batch.StartStatements()...)
	lines = append(lines, procedures()...)
	lines = append(lines, "SET GLOBAL rpl_semi_sync_source_enabled = ON") // an encrypted server starts without it
	const end = "$$\n"                                                    // in an init file, the server accepts only this delimiter and the semicolon
	return "delimiter " + end + strings.Join(lines, end) + end
}

// agentAccounts returns statements that drop and recreate the agent accounts. This removes any
// extra privileges that were granted to these accounts, even in data cloned from another node. If
// an agent account was granted to another account as a role, that grant is removed too. The agent
// accounts have the SYSTEM_USER privilege. An account without that privilege therefore cannot alter
// an agent account, use it as a role, or name it as the definer of a routine.
func agentAccounts(secret string) []string {
	by := " IDENTIFIED WITH caching_sha2_password BY '" // the password is hexadecimal, so it needs no escaping
	return []string{
		"DROP USER IF EXISTS " + copyAccount,
		"CREATE USER " + copyAccount + by + copySecret(secret) + "'" + agentAccountOptions + " ACCOUNT LOCK", // see AllowCopies
		"GRANT BACKUP_ADMIN, CONNECTION_ADMIN, SYSTEM_USER ON *.* TO " + copyAccount,                         // CONNECTION_ADMIN skips init_connect
		"DROP USER IF EXISTS " + agentAccount,
		"CREATE USER " + agentAccount + by + secret + "'" + agentAccountOptions + " ACCOUNT UNLOCK",
		"GRANT ALL ON *.* TO " + agentAccount + " WITH GRANT OPTION",
	}
}

// rootAsDefiner returns statements that lock the root account of a new data directory, and reduce
// its privileges to what clients may have. Views and routines in a dump can then name
// root@localhost as their definer. The statements take effect only once; afterward root is an
// ordinary account.
//
// The statements also give root a partial revoke on the mysql schema. A new server may replay the
// replicated log from the beginning, so it must start in the state in which every cluster starts:
// with partial_revokes=ON and with this revoke. Clients.Convert later removes both.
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
		lines = append(lines, "SET @phxsql = IF(@phxsql_root, "+sqltext.Mode{NoBackslashEscapes: true}.Text(once)+", 'DO 0')",
			"PREPARE phxsql FROM @phxsql", "EXECUTE phxsql", "DEALLOCATE PREPARE phxsql")
	}
	return lines
}
