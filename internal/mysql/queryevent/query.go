package queryevent

import (
	"encoding/binary"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// The body of a query event.
//
//	 0           4           8           9            11                 13
//	+-----------+-----------+-----------+------------+------------------+-----------+----------+-----+
//	| thread id | exec time | size of   | error code | size of status   | status    | database | SQL |
//	| u32       | u32       | name u8   | u16        | variables u16    | variables | 0-ended  |     |
//	+-----------+-----------+-----------+------------+------------------+-----------+----------+-----+
const queryFixed = 13

// Query is the statement of a query event.
type Query struct {
	Text   string // it ends where the event's checksum begins
	Schema string // the default schema, in UTF-8
	Mode   sqltext.Mode
	// Collation is that of the client's character set, or 0 if the event lacks it.
	Collation uint16
}

// Parse decodes a complete query event.
func Parse(event []byte) (Query, bool) {
	text, ok := SQL(event)
	if !ok {
		return Query{}, false
	}
	body := event[binlog.HeaderSize:]
	schema := body[queryFixed+int(binary.LittleEndian.Uint16(body[11:])):][:body[8]]
	st := readStatus(body)
	q := Query{Text: text, Schema: string(schema), Mode: st.mode()}
	if st.client != nil {
		q.Collation = binary.LittleEndian.Uint16(st.client)
	}
	return q, true
}

// SQL returns the text of a query event.
func SQL(event []byte) (string, bool) {
	h, err := binlog.ParseHeader(event)
	if err != nil || h.Type != binlog.Query || int(h.Size) > len(event) || h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return "", false
	}
	return queryText(event[binlog.HeaderSize : h.Size-binlog.ChecksumSize])
}

// queryText returns the text in the body of a query event.
func queryText(body []byte) (string, bool) {
	b := queryBytes(body)
	return string(b), b != nil
}

// queryBytes returns the text in the body of a query event, nil if there is none.
func queryBytes(body []byte) []byte {
	if len(body) < queryFixed {
		return nil
	}
	at := queryFixed + int(binary.LittleEndian.Uint16(body[11:])) + int(body[8]) + 1
	if at > len(body) {
		return nil
	}
	return body[at:]
}

// Append appends a query event without status variables or a default schema.
func Append(b []byte, sql string, serverID uint32, now time.Time, position uint32) []byte {
	body := append(make([]byte, queryFixed+1), sql...)
	return binlog.AppendEvent(b, binlog.Header{Timestamp: uint32(now.Unix()), Type: binlog.Query, ServerID: serverID}, body, position)
}
