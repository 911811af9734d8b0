package queryevent

import (
	"fmt"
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
	for _, want := range []string{"", "BEGIN", "COMMIT"} {
		h, err := binlog.ParseHeader(events)
		if err != nil || int(h.Size) > len(events) {
			return false
		}
		if want != "" {
			if sql, ok := SQL(events); !ok || !strings.EqualFold(sql, want) {
				return false
			}
		}
		events = events[h.Size:]
	}
	return len(events) == 0
}

// EmptyTransaction builds an empty transaction. It has no logical clock, so replicas apply it after
// all earlier transactions.
func EmptyTransaction(g gtid.GTID, serverID uint32, now time.Time) []byte {
	t := binlog.Transaction{GTID: g}
	head := len(binlog.AppendGTID(nil, t, serverID, now, 0))
	t.Length = uint64(head + len(Append(Append(nil, "BEGIN", serverID, now, 0), "COMMIT", serverID, now, 0)))
	b := binlog.AppendGTID(nil, t, serverID, now, 0)
	b = Append(b, "BEGIN", serverID, now, uint32(len(b)))
	return Append(b, "COMMIT", serverID, now, uint32(len(b)))
}

// AppendEmpty appends an empty transaction with the GTID and the logical clock of
// the one that begins with the event.
func AppendEmpty(b, event []byte, serverID uint32, now time.Time) ([]byte, error) {
	h, err := binlog.ParseHeader(event)
	if err != nil {
		return b, err
	}
	if int(h.Size) > len(event) {
		return b, fmt.Errorf("%v event of %d bytes has %d: %w", h.Type, h.Size, len(event), binlog.ErrMalformed)
	}
	t, err := binlog.ParseGTID(event[:h.Size])
	if err != nil {
		return b, err
	}
	size := func(b []byte) uint32 { return uint32(len(b)) }
	begin := size(Append(nil, "BEGIN", serverID, now, 0))
	commit := size(Append(nil, "COMMIT", serverID, now, 0))
	if t.GTID.Tag != "" {
		// The tagged GTID event is copied unchanged, with its original transaction length. Replicas
		// find the end of a transaction from its events.
		b = append(b, event[:h.Size]...)
		b = Append(b, "BEGIN", serverID, now, h.LogPos)
		return Append(b, "COMMIT", serverID, now, h.LogPos+begin), nil
	}
	t.Length = 0 // zero is encoded in one byte, as the final length will be
	head := size(binlog.AppendGTID(nil, t, serverID, now, 0))
	t.Length = uint64(head + begin + commit)
	// A replica reports the end positions of events, so the GTID event keeps its original one.
	at := max(h.LogPos, head) - head
	b = binlog.AppendGTID(b, t, serverID, now, at)
	b = Append(b, "BEGIN", serverID, now, at+head)
	return Append(b, "COMMIT", serverID, now, at+head+begin), nil
}
