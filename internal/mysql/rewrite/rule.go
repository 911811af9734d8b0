package rewrite

// rule identifies one row of the table in docs/reference/statement-rewrites.md.
type rule uint8

const (
	ruleEngine rule = iota
	ruleRowFormat
	ruleBlockSize
	ruleForeignKey
	ruleTableOption
	ruleEncryption
	ruleSchemaEncryption
	ruleTemporaryEncryption
	ruleNumbering
	ruleSQLMode
	ruleFixedVariable
	ruleSettable
	ruleInstanceLock
	ruleRotateKey
	ruleFlushLogs
	ruleLogTable
	rulePrivileges
	ruleRevokeAll
	ruleNeverHeld
	ruleShownPrivileges
	ruleTestGrants

	// The remaining rules apply only in a dump.
	ruleCollation
	ruleMariaDBTable
	ruleDumpVariable
	ruleSystemSchema
	ruleReservedAccount
	ruleCreateUser
	ruleDropUser
	ruleNativePassword
	ruleUnavailablePrivilege
	ruleSystemRevoke
	numRules
)

// messages holds the warning of each rule. A message must fit the 128 characters of MESSAGE_TEXT,
// and must contain no quotes.
var messages = [numRules]string{
	ruleEngine:               "storage engine replaced with InnoDB",
	ruleRowFormat:            "row format replaced with DYNAMIC",
	ruleBlockSize:            "KEY_BLOCK_SIZE ignored, because it would compress the table in InnoDB",
	ruleForeignKey:           "foreign key ignored, as by the storage engine that the statement names",
	ruleTableOption:          "MariaDB table option ignored",
	ruleEncryption:           "MariaDB table option ENCRYPTED replaced with ENCRYPTION",
	ruleSchemaEncryption:     "the cluster encrypts all databases",
	ruleTemporaryEncryption:  "MySQL cannot encrypt a temporary table",
	ruleNumbering:            "the table is copied, so that all members number its rows identically",
	ruleSQLMode:              "obsolete SQL mode ignored",
	ruleFixedVariable:        "restricted variable keeps its configured value",
	ruleSettable:             "variable set by a stored procedure",
	ruleInstanceLock:         "backup lock managed by a stored procedure",
	ruleRotateKey:            "master key rotated by a stored procedure",
	ruleFlushLogs:            "logs are rotated by the node itself",
	ruleLogTable:             "log table emptied on all nodes by a stored procedure",
	rulePrivileges:           "global privileges replaced with their cluster equivalents",
	ruleRevokeAll:            "this also revokes dynamic privileges, which SHOW GRANTS lists but mysql.user does not",
	ruleNeverHeld:            "privileges that clients cannot hold need not be revoked",
	ruleShownPrivileges:      "the equivalents of RELOAD and REPLICATION SLAVE are shown under those names",
	ruleTestGrants:           "there are no grants on the database test to delete",
	ruleCollation:            "MariaDB collation replaced with the closest MySQL collation",
	ruleMariaDBTable:         "MariaDB table definition translated",
	ruleDumpVariable:         "a dump does not change binary logging or server settings",
	ruleSystemSchema:         "the schema mysql is not loaded; migrate accounts with mysqldump --users",
	ruleReservedAccount:      "reserved accounts are not loaded",
	ruleCreateUser:           "an existing account keeps its password",
	ruleDropUser:             "account dropped if it exists, unless it is loading the dump",
	ruleNativePassword:       "mysql_native_password credentials ignored; a new account is locked",
	ruleUnavailablePrivilege: "privileges that clients cannot hold are not granted",
	ruleSystemRevoke:         "clients cannot write to the schema mysql in any case",
}

func (r rule) warning() string { return "phxsql: " + messages[r] }
