package queryevent

import (
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// RowSession is the session state in which a replica applies the row events that follow a BEGIN.
type RowSession struct {
	// Settings is an encoding of the session settings in the event, except the time zone. It serves
	// to compare sessions.
	Settings string
	// TimeZone is the name of the time zone, and shares memory with the event. It is nil if the
	// transaction does not depend on a time zone.
	TimeZone []byte
}

// RowSessions extracts the RowSession from each BEGIN event of a stream. The zero value is ready to
// use.
type RowSessions struct {
	scratch []byte
	last    string // the previous Settings, reused to avoid an allocation
}

// Read returns the session state in a complete BEGIN event. It reports false for any other query
// event, and if the event has an unknown status variable.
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
		case b[0] == statusMicroseconds, b[0] == statusDatabases, b[0] == statusUpdatedTables: // these describe the first statement
		default:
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
