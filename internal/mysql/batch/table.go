package batch

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

const (
	tableSchema, tableName = "mysql", "phxsql_batches"
	// Table has one row for each batch that can be in progress, so that batches never wait for each other.
	Table = tableSchema + "." + tableName
	// slots is the number of its rows.
	slots = 64
)

// StartStatements returns the statements that a server must execute at each start, without binary
// logging. They create Table, and add the GTIDs of batches that were committed just before the
// server crashed or its data was copied.
func StartStatements() []string {
	rows := make([]string, slots)
	for slot := range rows {
		rows[slot] = fmt.Sprintf("(%d, '')", slot)
	}
	return []string{
		"CREATE TABLE IF NOT EXISTS " + Table + " (slot INT NOT NULL PRIMARY KEY, gtids BLOB NOT NULL) ENGINE = InnoDB STATS_PERSISTENT = 0",
		"INSERT IGNORE INTO " + Table + " VALUES " + strings.Join(rows, ", "),
		"SET SESSION group_concat_max_len = 16777216",
		"SET @phxsql = (SELECT CONVERT(GROUP_CONCAT(gtids) USING ascii) FROM " + Table + ")",
		"COMMIT",
		"SET GLOBAL gtid_purged = CONCAT('+', GTID_SUBTRACT(@phxsql, @@GLOBAL.gtid_executed))",
	}
}

// appendRecord appends a statement that stores a GTID set in a row of Table. The text of the GTIDs of one
// batch fits into a BLOB.
func appendRecord(b []byte, h binlog.Header, slot int, set *gtid.Set) []byte {
	const (
		typeLong, typeBlob = 3, 252
		blobLengthBytes    = 2
		statementEnd       = 1
		exactLengths       = 1
	)
	le := binary.LittleEndian
	id := []byte{0xf0, 0xff, 0xff, 0xff, 0, 0} // valid only within the statement

	body := le.AppendUint16(id, exactLengths)
	for _, name := range []string{tableSchema, tableName} {
		body = append(append(append(body, byte(len(name))), name...), 0)
	}
	body = append(body, 2, typeLong, typeBlob, 1, blobLengthBytes, 0) // types, their metadata, no nullable column
	h.Type = binlog.TableMap
	b = binlog.AppendEvent(b, h, body, 0)

	text := set.String()
	body = le.AppendUint16(le.AppendUint16(id, statementEnd), 2) // no extra data
	body = append(body, 2, 0b01, 0b10)                           // two columns: the before image has the first, the after image the second
	body = le.AppendUint32(append(body, 0), uint32(slot))
	body = append(le.AppendUint16(append(body, 0), uint16(len(text))), text...)
	h.Type = binlog.UpdateRows
	return binlog.AppendEvent(b, h, body, 0)
}
