// Package hostedmysql models hosted MySQL services with a stock server: what their administrator may
// do, their own accounts and tables, the statements that they refuse, and how long they keep the
// binary log. A model is only as good as its sources, so each property names one, or says "assumed".
//
// The sources are:
//
//   - [RDS users]: Amazon RDS User Guide, "Master user account privileges".
//   - [RDS retention]: Amazon RDS and Aurora User Guides, "mysql.rds_set_configuration".
//   - [Aurora roles]: Amazon Aurora User Guide, "Role-based privilege model".
//   - [Aurora parameters]: Amazon Aurora User Guide, the entries of the parameter reference for
//     read_only, log-bin and partial_revokes, and the steps that turn on binary logging.
//   - [Cloud SQL users]: Cloud SQL for MySQL documentation, "About MySQL users".
//   - [Cloud SQL recovery]: Cloud SQL for MySQL documentation, "Use point-in-time recovery".
//   - [Azure users]: Microsoft Learn, "Understand super user access".
//   - [Azure parameters]: Azure Database for MySQL documentation, "Server parameters".
//   - [Azure limits]: Azure Database for MySQL documentation, "Limitations" of Flexible Server.
//   - [Azure procedures]: Azure Database for MySQL documentation, the management stored procedures.
//   - Public issues on GitHub, by repository and number.
//
// Not modeled are Aurora's storage engine and its variable aurora_version, logins through a cloud's
// identity service, TLS, failovers, and Azure's lower_case_table_names = 1.
package hostedmysql

// Admin is the administrator's account in every model, and Password is the password of all accounts.
const (
	Admin    = "admin"
	Password = "Source-12345"
)

// Model describes a service with its default settings.
type Model struct {
	// Name is usable as the name of a test.
	Name string
	// Series is the MySQL series of the stock server.
	Series string
	// Role holds the administrator's privileges. It is empty if they are granted directly.
	Role string
	// Kill is the statement with which the administrator ends the session %s of another account.
	Kill string

	options []string // of mysqld, without dashes
	setUp   []string // executed by root, before the administrator exists
	// binlog is true if a new instance writes a binary log.
	binlog bool
	// retention is a query for the seconds for which the service keeps a rotated binary log file.
	retention string
	// refusesGlobalLock is true if FLUSH TABLES WITH READ LOCK fails in spite of RELOAD.
	refusesGlobalLock bool
	heartbeat         string // a statement that the service executes periodically
}

// Models lists all models.
var Models = []Model{RDS, Aurora, CloudSQL, Azure}

// adminPrivileges is the list that [RDS users], [Aurora roles] and [Azure users] have in common.
const adminPrivileges = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, RELOAD, PROCESS, REFERENCES, INDEX, ALTER, SHOW DATABASES, " +
	"CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION SLAVE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, " +
	"ALTER ROUTINE, CREATE USER, EVENT, TRIGGER"

// rolePrivileges are added by [RDS users] for 8.0.36 and later, by [Aurora roles] and by [Cloud SQL users].
const rolePrivileges = ", CREATE ROLE, DROP ROLE, APPLICATION_PASSWORD_ADMIN, ROLE_ADMIN, SET_USER_ID, XA_RECOVER_ADMIN"

// systemWrites is the assumed list of privileges that a service revokes on a system schema.
const systemWrites = "INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, CREATE TEMPORARY TABLES, LOCK TABLES, " +
	"CREATE VIEW, CREATE ROUTINE, ALTER ROUTINE, EVENT, TRIGGER"

const identified = " IDENTIFIED BY '" + Password + "'"

// amazon returns what RDS and Aurora have in common, followed by more statements.
func amazon(more ...string) []string {
	return append([]string{
		// The names of the accounts are from [Aurora roles] and magento/magento2#36717. The privileges of rdsrepladmin are assumed.
		"CREATE USER rdsadmin@localhost" + identified + ", rdsrepladmin" + identified,
		"GRANT ALL ON *.* TO rdsadmin@localhost WITH GRANT OPTION",
		"GRANT REPLICATION SLAVE ON *.* TO rdsrepladmin",
		// [RDS retention] has the procedure and the default. The table is the one that replication clients query.
		"CREATE TABLE mysql.rds_configuration (name VARCHAR(100) PRIMARY KEY, value VARCHAR(100))",
		"INSERT INTO mysql.rds_configuration VALUES ('binlog retention hours', NULL)",
		"CREATE DEFINER = rdsadmin@localhost PROCEDURE mysql.rds_set_configuration(setting VARCHAR(30), hours INT) " +
			"UPDATE mysql.rds_configuration SET value = hours WHERE name = setting",
		"CREATE DEFINER = rdsadmin@localhost PROCEDURE mysql.rds_kill(id BIGINT) KILL id",
		"CREATE TABLE mysql.rds_heartbeat2 (id INT PRIMARY KEY, value BIGINT)", // the columns are assumed
		"CREATE ROLE rds_superuser_role",
		"GRANT " + adminPrivileges + rolePrivileges + " ON *.* TO rds_superuser_role WITH GRANT OPTION",
		// [Aurora roles] forbids changes in mysql, and mydumper/mydumper#1610 shows a refused LOCK TABLES in sys on RDS.
		"REVOKE " + systemWrites + " ON mysql.* FROM rds_superuser_role",
		"REVOKE " + systemWrites + " ON sys.* FROM rds_superuser_role",
	}, more...)
}

const (
	amazonHours     = "(SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours')"
	amazonHeartbeat = "REPLACE INTO mysql.rds_heartbeat2 VALUES (1, UNIX_TIMESTAMP())"
)

// RDS is Amazon RDS for MySQL 8.0, with automated backups.
var RDS = Model{
	Name: "rds", Series: "8.0", Role: "rds_superuser_role", Kill: "CALL mysql.rds_kill(%s)",
	options:           []string{"partial-revokes=ON", "binlog-format=MIXED", "gtid-mode=OFF_PERMISSIVE"}, // assumed
	setUp:             amazon(),
	binlog:            true,
	retention:         "SELECT 3600 * COALESCE(" + amazonHours + ", 0)", // [RDS retention]: NULL keeps nothing
	refusesGlobalLock: true,                                             // pingcap/dm#1092, debezium/debezium#177
	heartbeat:         amazonHeartbeat,
}

// Aurora is Amazon Aurora MySQL version 3. Its binary log is off by default; see [Aurora parameters].
var Aurora = Model{
	Name: "aurora", Series: "8.0", Role: "rds_superuser_role", Kill: "CALL mysql.rds_kill(%s)",
	options: []string{"partial-revokes=ON", "gtid-mode=OFF_PERMISSIVE"}, // petoju/terraform-provider-mysql#3; the GTID mode is assumed
	setUp: amazon( // [Aurora roles]
		"GRANT CONNECTION_ADMIN ON *.* TO rds_superuser_role WITH GRANT OPTION",
		"CREATE ROLE AWS_LAMBDA_ACCESS",
		"CREATE USER rdsrepladmin_priv_checks_user@localhost"+identified, // the host is assumed
		"GRANT REPLICATION_APPLIER ON *.* TO rdsrepladmin_priv_checks_user@localhost",
		"GRANT rds_superuser_role TO rdsrepladmin_priv_checks_user@localhost",
	),
	// [RDS retention]: NULL keeps a file for at most about a day, without a minimum. The model takes the worst case.
	retention:         "SELECT 3600 * COALESCE(" + amazonHours + ", 0)",
	refusesGlobalLock: true, // debezium/debezium#177
	heartbeat:         amazonHeartbeat,
}

// CloudSQL is Cloud SQL for MySQL 8.0, as created with gcloud: point-in-time recovery is off, and
// with it the binary log; see [Cloud SQL recovery].
var CloudSQL = Model{
	Name: "cloudsql", Series: "8.0", Role: "cloudsqlsuperuser", Kill: "KILL %s",
	// petoju/terraform-provider-mysql#250 shows partial revokes. The other values are assumed.
	options: []string{"partial-revokes=ON", "gtid-mode=ON", "enforce-gtid-consistency=ON", "binlog-expire-logs-seconds=86400"},
	setUp: []string{
		// [Cloud SQL users] lists the accounts. Their privileges, and that they are not locked, are assumed.
		"CREATE USER root" + identified + ", root@127.0.0.1" + identified + ", cloudsqlreplica" + identified + ", cloudsqlapplier@localhost" + identified +
			", cloudsqlimport@localhost" + identified + ", cloudsqlexport@127.0.0.1" + identified + ", cloudsqloneshot@127.0.0.1" + identified +
			", cloudsqlobservabilityadmin@localhost" + identified,
		"GRANT ALL ON *.* TO root@127.0.0.1, cloudsqlapplier@localhost, cloudsqlimport@localhost, cloudsqloneshot@127.0.0.1",
		"GRANT REPLICATION SLAVE ON *.* TO cloudsqlreplica",
		"CREATE ROLE cloudsqlsuperuser, cloudiamgroup",
		// [Cloud SQL users]: all static privileges except SUPER and FILE, and these dynamic ones, among others.
		"GRANT " + adminPrivileges + rolePrivileges + ", SHUTDOWN, CREATE TABLESPACE, CONNECTION_ADMIN, FLUSH_TABLES, SHOW_ROUTINE " +
			"ON *.* TO cloudsqlsuperuser WITH GRANT OPTION",
		"REVOKE " + systemWrites + " ON mysql.* FROM cloudsqlsuperuser",
		"REVOKE " + systemWrites + " ON sys.* FROM cloudsqlsuperuser", // assumed
		"GRANT cloudsqlsuperuser TO root",
		"CREATE TABLE mysql.heartbeat (id INT PRIMARY KEY, master_time DATETIME(6))", // the columns are assumed
	},
	retention: "SELECT IF(@@binlog_expire_logs_seconds = 0, 86400, @@binlog_expire_logs_seconds)", // assumed
	heartbeat: "REPLACE INTO mysql.heartbeat VALUES (1, NOW(6))",
}

// Azure is Azure Database for MySQL 8.0, Flexible Server.
var Azure = Model{
	Name: "azure", Series: "8.0", Kill: "CALL mysql.az_kill(%s)",
	options: []string{"binlog-expire-logs-seconds=0", // [Azure parameters]
		"sql-generate-invisible-primary-key=ON", // [Azure limits]
		"binlog-row-image=MINIMAL",              // assumed
	},
	setUp: []string{
		"CREATE USER azure_superuser@localhost" + identified + ", azure_superuser@127.0.0.1" + identified,
		"GRANT ALL ON *.* TO azure_superuser@localhost, azure_superuser@127.0.0.1",              // assumed
		"CREATE DEFINER = azure_superuser@localhost PROCEDURE mysql.az_kill(id BIGINT) KILL id", // [Azure procedures]
	},
	binlog:    true,
	retention: "SELECT @@binlog_expire_logs_seconds", // [Azure parameters]: 0 purges a file as soon as the service has released it
}
