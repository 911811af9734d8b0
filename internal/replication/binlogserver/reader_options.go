package binlogserver

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// reader describes a client that has sent COM_BINLOG_DUMP or COM_BINLOG_DUMP_GTID. It includes the
// options that the client has set through user variables, such as @source_heartbeat_period.
type reader struct {
	Reader
	checksum  bool // the reader expects a checksum even on the first event of the dump
	heartbeat time.Duration
	semisync  bool
	replica   bool // the reader has announced a server UUID
	canal     bool // the reader is Alibaba's Canal
}

// isCanal is the SQL condition by which Canal is recognized. Every release since 1.1.4 sets these
// three variables, and other readers set at most two of them.
//
// Canal takes table definitions from its own history of DDL. If a table map has column names, it
// compares the two, and stops at any difference. Its history is wrong for SERIAL columns and for
// implicit NOT NULL, and it misreads the signedness of the columns after a YEAR column.
const isCanal = "@mariadb_slave_capability IS NOT NULL AND @slave_uuid IS NOT NULL AND @@character_set_client = 'binary'"

// queryReaderOptions reads the reader's options from its session variables. It accepts both the old
// (master) and the new (source) variable names.
func queryReaderOptions(x Session, serverID uint32) (reader, error) {
	_, rows, err := x.Query("SELECT IFNULL(@source_binlog_checksum, @master_binlog_checksum), IFNULL(@source_heartbeat_period, @master_heartbeat_period)," +
		" IFNULL(@rpl_semi_sync_replica, @rpl_semi_sync_slave), IFNULL(@phxsql_reader, IFNULL(@replica_uuid, @slave_uuid)), CONNECTION_ID(), CURRENT_USER()," +
		" IFNULL(@replica_uuid, @slave_uuid), " + isCanal)
	if err != nil {
		return reader{}, err
	}
	if len(rows) != 1 || len(rows[0]) != 8 {
		return reader{}, errors.New("query the reader's session variables: unexpected result")
	}
	row := rows[0]
	if row[0] == nil {
		return reader{}, fatal("Replica can not handle replication events with the checksum that source is configured to log" +
			" (phxsql: SET @source_binlog_checksum = 'CRC32' before the dump)")
	}
	r := reader{
		Reader:   Reader{Name: readerName(row[3]), Account: string(row[5]), ServerID: serverID, Since: time.Now(), Replica: isReplica(x, serverID)},
		checksum: strings.EqualFold(string(row[0]), "CRC32"), semisync: len(row[2]) > 0 && string(row[2]) != "0", replica: row[6] != nil,
		canal: string(row[7]) == "1",
	}
	if id, err := strconv.ParseUint(string(row[4]), 10, 32); err == nil {
		r.Connection = uint32(id)
	}
	if ns, err := strconv.ParseFloat(string(row[1]), 64); err == nil {
		r.heartbeat = time.Duration(ns)
	}
	if r.Name == "" && serverID != 0 {
		r.Name = NameOfServer(serverID)
	}
	return r, nil
}

// isReplica reports whether a client is a MySQL replica, mysqlbinlog or a standby cluster. The variable
// @replica_uuid does not identify a replica, because Canal sets it too.
func isReplica(x Session, serverID uint32) bool {
	program := x.Attribute("program_name")
	return program == "mysqld" || program == "mysqlbinlog" || serverID == binlog.ClusterReplicaID
}

// maxName is the length in bytes to which the name of a binary log reader is truncated. Truncation
// cannot make a name match by accident in the setting that lists the readers for which the log is
// retained, because the names in that setting must be shorter than maxName.
const maxName = 200

func readerName(given []byte) string {
	if len(given) <= maxName {
		return string(given)
	}
	return strings.ToValidUTF8(display.Clip(string(given), maxName), "?")
}
