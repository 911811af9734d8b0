package queryevent

import (
	"encoding/binary"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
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
	Text   string // the SQL text, which extends to the event's checksum
	Schema string // the default schema, in UTF-8
	Mode   sqltext.Mode
	// Collation is the collation ID that identifies the client's character set, or 0 if the event
	// does not have it.
	Collation uint16
}

// Parse decodes the query event at the start of events. It reports false if there is no complete
// query event.
func Parse(events []byte) (Query, bool) {
	event, ok := First(events)
	if !ok {
		return Query{}, false
	}
	schema, text := SplitBody(event.Body())
	st := readStatus(event.Body())
	q := Query{Text: string(text), Schema: string(schema), Mode: st.mode()}
	if st.client != nil {
		q.Collation = binary.LittleEndian.Uint16(st.client)
	}
	return q, true
}

// First returns the query event at the start of events. It reports false if there is none, or if it
// is incomplete.
func First(events []byte) (event binlog.Event, ok bool) {
	event, _, err := binlog.Cut(events)
	if err != nil || event.Type() != binlog.Query {
		return nil, false
	}
	return event, queryBytes(event.Body()) != nil
}

// SQL returns the text of the query event at the start of events. It reports false if there is no
// complete query event.
func SQL(events []byte) (string, bool) {
	event, ok := First(events)
	if !ok {
		return "", false
	}
	return string(queryBytes(event.Body())), true
}

// leadingQuery returns the body of the query event that follows a transaction's GTID event, or nil
// if there is none. If the input ends inside the query event, it returns the partial body and
// reports the truncation.
func leadingQuery(events []byte) (body []byte, truncated bool) {
	h, body, complete, err := binlog.Peek(binlog.AfterGTID(events))
	if err != nil || h.Type != binlog.Query {
		return nil, false
	}
	return body, !complete
}

// SplitBody extracts the default schema and the SQL text from the body of a query event. The schema
// is always in UTF-8. Both results are nil if the body ends before the SQL text.
func SplitBody(body []byte) (schema, text []byte) {
	if len(body) < queryFixed {
		return nil, nil
	}
	from := queryFixed + int(binary.LittleEndian.Uint16(body[11:]))
	to := from + int(body[8])
	if to >= len(body) {
		return nil, nil
	}
	return body[from:to], body[to+1:]
}

// queryBytes returns the text in the body of a query event, or nil if there is none.
func queryBytes(body []byte) []byte {
	_, text := SplitBody(body)
	return text
}

// Append appends a query event without status variables or a default schema.
func Append(b []byte, sql string, serverID uint32, now time.Time, position uint32) []byte {
	body := append(make([]byte, queryFixed+1), sql...)
	return binlog.AppendEvent(b, binlog.Header{Timestamp: uint32(now.Unix()), Type: binlog.Query, ServerID: serverID}, body, position)
}
