package queryevent

import (
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// RowSession is the session state in which a replica applies the row events that follow a BEGIN.
type RowSession struct {
	// Settings is equal for sessions that differ at most in their time zone.
	Settings string
	// TimeZone refers to the event. It is nil if the transaction does not depend on one.
	TimeZone []byte
}

// RowSessions reads the BEGIN events of a stream. The zero value is ready.
type RowSessions struct {
	scratch []byte
	last    string // saves an allocation for most transactions
}

// Read reports false unless a complete query event is a BEGIN with only known status variables.
func (r *RowSessions) Read(event binlog.Event) (s RowSession, ok bool) {
	body := event.Body()
	if string(queryBytes(body)) != "BEGIN" {
		return s, false
	}
	r.scratch = r.scratch[:0]
	for b := body[queryFixed:][:binary.LittleEndian.Uint16(body[11:])]; len(b) > 0; {
		n := statusSize(b)
		switch {
		case n == 0 || n > len(b):
			return s, false
		case b[0] == statusTimeZone:
			s.TimeZone = b[2:n]
		case b[0] != statusMicroseconds && b[0] != statusDatabases:
			r.scratch = append(r.scratch, b[:n]...)
		}
		b = b[n:]
	}
	if string(r.scratch) != r.last {
		r.last = string(r.scratch)
	}
	s.Settings = r.last
	return s, true
}
