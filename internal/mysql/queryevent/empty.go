package queryevent

import (
	"bytes"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// IsEmpty reports whether a complete transaction consists only of a GTID event, BEGIN and COMMIT.
func IsEmpty(events []byte) bool {
	const most = 1024
	if len(events) > most {
		return false
	}
	rest := binlog.AfterGTID(events)
	for _, want := range []string{"BEGIN", "COMMIT"} {
		event, ok := First(rest)
		if !ok || !strings.EqualFold(string(queryBytes(event.Body())), want) {
			return false
		}
		rest = rest[len(event):]
	}
	return len(rest) == 0
}

// EmptyTransaction builds an empty transaction that starts at the given position. The transaction's
// sequence_number is 0, so replicas apply it after all earlier transactions.
func EmptyTransaction(g gtid.GTID, serverID uint32, now time.Time, position uint32) []byte {
	return buildEmpty(binlog.Transaction{GTID: g}, serverID, now, position)
}

// EmptyReplacement builds an empty transaction to replace another transaction, given the first
// events of the original. It keeps the GTID, the logical clock and the server ID. The server ID
// must not change, because binlog.Clock would interpret the change as the start of a new binary log
// file.
func EmptyReplacement(events []byte, now time.Time) ([]byte, error) {
	event, _, err := binlog.CutGTID(events)
	if err != nil {
		return nil, err
	}
	t, err := binlog.ParseGTID(event)
	if err != nil {
		return nil, err
	}
	h := event.Header()
	if t.GTID.Tag != "" {
		// A tagged GTID event is copied unchanged. The transaction length in that event is then
		// wrong, which is harmless: replicas find the end of a transaction by reading its events.
		return appendBeginCommit(bytes.Clone(event), h.ServerID, now, h.LogPos), nil
	}
	// Position the new GTID event so that its end_log_pos equals that of the original GTID event.
	// This matters because a replica reports the end positions of the events that it has applied.
	return buildEmpty(t, h.ServerID, now, max(h.LogPos, emptyGTIDSize)-emptyGTIDSize), nil
}

// These are the sizes of the events in an empty transaction. The size of a GTID event depends on
// its variable-length transaction_length field. emptyGTIDSize is computed with a transaction_length
// of 0. The result is still correct, because both 0 and the real length of an empty transaction are
// encoded in one byte.
var (
	emptyGTIDSize   = uint32(len(binlog.AppendGTID(nil, binlog.Transaction{}, 0, time.Unix(1, 0), 0)))
	beginCommitSize = uint32(len(appendBeginCommit(nil, 0, time.Unix(1, 0), 0)))
)

func buildEmpty(t binlog.Transaction, serverID uint32, now time.Time, position uint32) []byte {
	t.Length = uint64(emptyGTIDSize + beginCommitSize)
	return appendBeginCommit(binlog.AppendGTID(nil, t, serverID, now, position), serverID, now, position+emptyGTIDSize)
}

func appendBeginCommit(b []byte, serverID uint32, now time.Time, position uint32) []byte {
	start := len(b)
	b = Append(b, "BEGIN", serverID, now, position)
	return Append(b, "COMMIT", serverID, now, position+uint32(len(b)-start))
}
