package rewrite

import (
	"slices"
	"strings"
)

// AdminPrivileges are the static privileges that a client administrator has on all schemas. The
// cluster still refuses statements that change the mysql schema; see package systemschema.
//
// The list deliberately omits these privileges:
//
//   - SHUTDOWN and SUPER, which can release or bypass unacknowledged commits.
//   - RELOAD, which allows RESET BINARY LOGS AND GTIDS.
//   - REPLICATION SLAVE, with which a second semi-sync replica could acknowledge commits.
//   - FILE and CREATE TABLESPACE, which give access to the machine's files.
var AdminPrivileges = []string{
	"SELECT", "INSERT", "UPDATE", "DELETE", "CREATE", "DROP", "PROCESS", "REFERENCES", "INDEX", "ALTER",
	"SHOW DATABASES", "CREATE TEMPORARY TABLES", "LOCK TABLES", "EXECUTE", "REPLICATION CLIENT",
	"CREATE VIEW", "SHOW VIEW", "CREATE ROUTINE", "ALTER ROUTINE", "CREATE USER", "EVENT", "TRIGGER",
	"CREATE ROLE", "DROP ROLE",
}

// AdminDynamic are the dynamic privileges of a client administrator.
//
// The list deliberately omits these privileges:
//
//   - SYSTEM_VARIABLES_ADMIN and SESSION_VARIABLES_ADMIN, which can change semi-sync,
//     super_read_only and sql_log_bin.
//   - BINLOG_ADMIN and all privileges that control replication.
//   - CLONE_ADMIN and BACKUP_ADMIN, which allow cloning data onto the machine.
//   - INNODB_REDO_LOG_ENABLE.
//   - SYSTEM_USER, so that clients cannot change the agent's accounts.
var AdminDynamic = []string{
	"ALLOW_NONEXISTENT_DEFINER", "APPLICATION_PASSWORD_ADMIN", "CONNECTION_ADMIN", "FLUSH_OPTIMIZER_COSTS",
	"FLUSH_PRIVILEGES", "FLUSH_STATUS", "FLUSH_TABLES", "FLUSH_USER_RESOURCES", "GROUP_REPLICATION_STREAM",
	"ROLE_ADMIN", "SET_ANY_DEFINER", "SHOW_ROUTINE", "XA_RECOVER_ADMIN",
}

// allClientPrivileges is what ALL PRIVILEGES ON *.* grants to a client.
var allClientPrivileges = append(slices.Clone(AdminPrivileges), AdminDynamic...)

// SystemRevoked lists the privileges that earlier PhxSQL releases revoke on the mysql schema, by
// means of partial_revokes. These privileges stay revoked as long as a cluster runs with
// partial_revokes=ON.
const SystemRevoked = "INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, CREATE TEMPORARY TABLES, " +
	"CREATE VIEW, CREATE ROUTINE, ALTER ROUTINE"

// SystemWrites is SystemRevoked as a list. No client can use these privileges on the mysql schema.
var SystemWrites = strings.Split(SystemRevoked, ", ")
