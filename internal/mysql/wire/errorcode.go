package wire

import (
	"errors"
	"slices"

	"github.com/go-sql-driver/mysql"
)

// The error codes that the product sends or tests for; see the MySQL Error Message Reference.
const (
	CodeFileWrite                 = 3     // EE_WRITE
	CodeInvalidDocID              = 182   // HA_FTS_INVALID_DOCID
	CodeDiskFull                  = 1021  // ER_DISK_FULL
	CodeErrorOnWrite              = 1026  // ER_ERROR_ON_WRITE
	CodeStorageEngine             = 1030  // ER_GET_ERRNO
	CodeUnsupportedTableOption    = 1031  // ER_ILLEGAL_HA
	CodeRowNotFound               = 1032  // ER_KEY_NOT_FOUND
	CodeOutOfMemory               = 1037  // ER_OUTOFMEMORY
	CodeOutOfSortMemory           = 1038  // ER_OUT_OF_SORTMEMORY
	CodeTooManyConnections        = 1040  // ER_CON_COUNT_ERROR
	CodeOutOfResources            = 1041  // ER_OUT_OF_RESOURCES
	CodeBadHandshake              = 1043  // ER_HANDSHAKE_ERROR
	CodeDatabaseAccessDenied      = 1044  // ER_DBACCESS_DENIED_ERROR
	CodeAccessDenied              = 1045  // ER_ACCESS_DENIED_ERROR
	CodeUnknownCommand            = 1047  // ER_UNKNOWN_COM_ERROR
	CodeNullNotAllowed            = 1048  // ER_BAD_NULL_ERROR
	CodeUnknownDatabase           = 1049  // ER_BAD_DB_ERROR
	CodeTableExists               = 1050  // ER_TABLE_EXISTS_ERROR
	CodeBadTable                  = 1051  // ER_BAD_TABLE_ERROR
	CodeShutdown                  = 1053  // ER_SERVER_SHUTDOWN
	CodeUnknownColumn             = 1054  // ER_BAD_FIELD_ERROR
	CodeDuplicateKeyName          = 1061  // ER_DUP_KEYNAME
	CodeDuplicateEntry            = 1062  // ER_DUP_ENTRY
	CodeSyntax                    = 1064  // ER_PARSE_ERROR
	CodeNoSuchThread              = 1094  // ER_NO_SUCH_THREAD
	CodeKillDenied                = 1095  // ER_KILL_DENIED_ERROR
	CodeUnknown                   = 1105  // ER_UNKNOWN_ERROR
	CodeUnknownTable              = 1109  // ER_UNKNOWN_TABLE
	CodeTableFull                 = 1114  // ER_RECORD_FILE_FULL
	CodeRowTooLarge               = 1118  // ER_TOO_BIG_ROWSIZE
	CodeCannotCreateThread        = 1135  // ER_CANT_CREATE_THREAD
	CodeTableAccessDenied         = 1142  // ER_TABLEACCESS_DENIED_ERROR
	CodeColumnAccessDenied        = 1143  // ER_COLUMNACCESS_DENIED_ERROR
	CodeNoSuchTable               = 1146  // ER_NO_SUCH_TABLE
	CodeConnectionAborted         = 1152  // ER_ABORTING_CONNECTION
	CodeNoSuchKey                 = 1176  // ER_KEY_DOES_NOT_EXITS
	CodeDuringCommit              = 1180  // ER_ERROR_DURING_COMMIT
	CodeUnknownVariable           = 1193  // ER_UNKNOWN_SYSTEM_VARIABLE
	CodeTransactionCacheFull      = 1197  // ER_TRANS_CACHE_FULL
	CodeTooManyUserConnections    = 1203  // ER_TOO_MANY_USER_CONNECTIONS
	CodeLockWaitTimeout           = 1205  // ER_LOCK_WAIT_TIMEOUT
	CodeLockTableFull             = 1206  // ER_LOCK_TABLE_FULL
	CodeDeadlock                  = 1213  // ER_LOCK_DEADLOCK
	CodeReferenced                = 1217  // ER_ROW_IS_REFERENCED
	CodeCommandFailed             = 1220  // ER_ERROR_WHEN_EXECUTING_COMMAND
	CodeUserLimit                 = 1226  // ER_USER_LIMIT_REACHED
	CodePrivilegeNeeded           = 1227  // ER_SPECIFIC_ACCESS_DENIED_ERROR
	CodeWrongValue                = 1231  // ER_WRONG_VALUE_FOR_VAR
	CodeNotSupported              = 1235  // ER_NOT_SUPPORTED_YET
	CodeCannotSendBinlog          = 1236  // ER_SOURCE_FATAL_ERROR_READING_BINLOG
	CodeWrongVariableKind         = 1238  // ER_INCORRECT_GLOBAL_LOCAL_VAR
	CodeOutOfRange                = 1264  // ER_WARN_DATA_OUT_OF_RANGE
	CodePreventedByOption         = 1290  // ER_OPTION_PREVENTS_STATEMENT
	CodeCannotPrepare             = 1295  // ER_UNSUPPORTED_PS
	CodeUnknownTimeZone           = 1298  // ER_UNKNOWN_TIME_ZONE
	CodeNoSuchRoutine             = 1305  // ER_SP_DOES_NOT_EXIST
	CodeInterrupted               = 1317  // ER_QUERY_INTERRUPTED
	CodeArgumentCount             = 1318  // ER_SP_WRONG_NO_OF_ARGS
	CodeWrongObject               = 1347  // ER_WRONG_OBJECT
	CodeInvalidView               = 1356  // ER_VIEW_INVALID
	CodeNoSuchTrigger             = 1360  // ER_TRG_DOES_NOT_EXIST
	CodeRoutineAccessDenied       = 1370  // ER_PROCACCESS_DENIED_ERROR
	CodeAccountOperationFailed    = 1396  // ER_CANNOT_USER
	CodeUnknownXID                = 1397  // ER_XAER_NOTA
	CodeXAResourceManager         = 1401  // ER_XAER_RMERR
	CodeDataTooLong               = 1406  // ER_DATA_TOO_LONG
	CodeDefinitionChanged         = 1412  // ER_TABLE_DEF_CHANGED
	CodeNoSuchDefiner             = 1449  // ER_NO_SUCH_USER
	CodeRowIsReferenced           = 1451  // ER_ROW_IS_REFERENCED_2
	CodeNoReferencedRow           = 1452  // ER_NO_REFERENCED_ROW_2
	CodeTooManyPrepared           = 1461  // ER_MAX_PREPARED_STMT_COUNT_REACHED
	CodeInvalidCreateOption       = 1478  // ER_ILLEGAL_HA_CREATE_OPTION
	CodePluginNotLoaded           = 1524  // ER_PLUGIN_IS_NOT_LOADED
	CodeNoPartitionForValue       = 1526  // ER_NO_PARTITION_FOR_GIVEN_VALUE
	CodeNoSuchEvent               = 1539  // ER_EVENT_DOES_NOT_EXIST
	CodeEventInThePast            = 1544  // ER_EVENT_EXEC_TIME_IN_THE_PAST
	CodeEventCreatedInThePast     = 1588  // ER_EVENT_CANNOT_CREATE_IN_THE_PAST
	CodeEventAlteredInThePast     = 1589  // ER_EVENT_CANNOT_ALTER_IN_THE_PAST
	CodeRelayLogRead              = 1594  // ER_SLAVE_RELAY_LOG_READ_FAILURE in MySQL 5.7
	CodeNeedsReprepare            = 1615  // ER_NEED_REPREPARE
	CodeFunctionNameCollision     = 1630  // ER_FUNC_INEXISTENT_NAME_COLLISION
	CodeSignalWarning             = 1642  // ER_SIGNAL_WARN
	CodeSignal                    = 1644  // ER_SIGNAL_EXCEPTION
	CodeDataOutOfRange            = 1690  // ER_DATA_OUT_OF_RANGE
	CodeReadOnlyTransaction       = 1792  // ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION
	CodeTablespaceDiscarded       = 1814  // ER_TABLESPACE_DISCARDED
	CodeReadOnlyMode              = 1836  // ER_READ_ONLY_MODE
	CodeTemporaryFileWrite        = 1878  // ER_TEMP_FILE_WRITE_FAILURE
	CodeConnectionKilled          = 1927  // only in MariaDB
	CodeServerLost                = 2013  // CR_SERVER_LOST, a code of the client library
	CodeQueryTimeout              = 3024  // ER_QUERY_TIMEOUT
	CodeOfflineMode               = 3032  // ER_SERVER_OFFLINE_MODE
	CodeNoSuchChannel             = 3074  // ER_REPLICA_CHANNEL_DOES_NOT_EXIST
	CodeHookFailed                = 3100  // ER_RUN_HOOK_ERROR
	CodeAccountLocked             = 3118  // ER_ACCOUNT_HAS_BEEN_LOCKED
	CodeSecureTransportRequired   = 3159  // ER_SECURE_TRANSPORT_REQUIRED
	CodeKeyNotInKeyring           = 3185  // ER_CANNOT_FIND_KEY_IN_KEYRING
	CodeNoSuchTablespace          = 3510  // ER_TABLESPACE_MISSING_WITH_NAME
	CodeLockNowait                = 3572  // ER_LOCK_NOWAIT
	CodeNotPersisted              = 3615  // ER_VAR_DOES_NOT_EXIST
	CodeDiskFullNowait            = 3675  // ER_DISK_FULL_NOWAIT
	CodeDigestParse               = 3676  // ER_PARSE_ERROR_IN_DIGEST_FN
	CodeDigestParseUndisclosed    = 3677  // ER_UNDISCLOSED_PARSE_ERROR_IN_DIGEST_FN
	CodeNoPrimaryKey              = 3750  // ER_TABLE_WITHOUT_PK
	CodeBinlogKeyNotStored        = 3807  // ER_BINLOG_MASTER_KEY_ROTATION_FAIL_TO_OPERATE_KEY
	CodeCheckViolated             = 3819  // ER_CHECK_CONSTRAINT_VIOLATED
	CodeCannotConvert             = 3854  // ER_CANNOT_CONVERT_STRING
	CodeStopWhileLockedForBackup  = 3857  // ER_RPL_CANT_STOP_REPLICA_WHILE_LOCKED_BACKUP
	CodePartialRevokesExist       = 3896  // ER_PARTIAL_REVOKES_EXIST
	CodeLocalFilesDisabled        = 3948  // ER_CLIENT_LOCAL_FILES_DISABLED
	CodeAccountBlocked            = 3955  // ER_USER_ACCESS_DENIED_FOR_USER_ACCOUNT_BLOCKED_BY_PASSWORD_LOCK
	CodeSchemaReadOnly            = 3989  // ER_SCHEMA_READ_ONLY
	CodeIdleTimeout               = 4031  // ER_CLIENT_INTERACTION_TIMEOUT
	CodeInvisibleKeyColumnExists  = 4108  // ER_GIPK_COLUMN_EXISTS
	CodeInvisibleKeyAutoIncrement = 4109  // ER_GIPK_FAILED_AUTOINC_COLUMN_EXISTS
	CodeReplicaRelayLogRead       = 13121 // ER_REPLICA_RELAY_LOG_READ_FAILURE
)

// ResponseLost marks the proxy's error for a statement that committed just before a failover. That error
// has CodeUnknown, so clients of any release can recognize it only by this text, which must not change.
const ResponseLost = "the master was lost before it responded"

// HasCode reports whether err is a MySQL error that the database/sql driver has returned, with one
// of the given error codes. It does not match this package's *Error type.
func HasCode(err error, codes ...uint16) bool {
	response, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && slices.Contains(codes, response.Number)
}

// IsServerError reports whether err is a MySQL error that the database/sql driver has received from
// the server, rather than a connection failure. It returns false for this package's *Error type,
// which a replication stream can return.
func IsServerError(err error) bool {
	_, ok := errors.AsType[*mysql.MySQLError](err)
	return ok
}

// IsTransientApplierError reports whether a replication applier's error is caused by the
// environment, rather than by the transaction or the data. Such causes are lack of disk space or
// memory, I/O errors, locks, KILL, and an unreadable relay log.
func IsTransientApplierError(code int) bool {
	return slices.Contains([]int{
		CodeFileWrite, CodeDiskFull, CodeErrorOnWrite, CodeStorageEngine, CodeOutOfMemory, CodeOutOfSortMemory,
		CodeOutOfResources, CodeShutdown, CodeTableFull, CodeDuringCommit, CodeLockWaitTimeout, CodeLockTableFull, CodeDeadlock,
		CodeInterrupted, CodeRelayLogRead, CodeTemporaryFileWrite, CodeDiskFullNowait, CodeReplicaRelayLogRead,
	}, code)
}
