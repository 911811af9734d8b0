package queryevent

import (
	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// The types of a Routine.
const (
	Procedure = "PROCEDURE"
	Function  = "FUNCTION"
	Library   = "LIBRARY" // of MySQL 9.2 and newer
)

// Routine names a stored procedure or function, or a library of code for them.
type Routine struct {
	Type, Schema, Name string
}

// RoutineOf returns the routine that the transaction beginning with events creates or drops, and
// the kind of change. A DROP without effect counts as no change.
func RoutineOf(events []byte) (Routine, RoutineChange) {
	h, err := binlog.ParseHeader(events)
	if err != nil || int(h.Size) > len(events) || h.Type != binlog.GTID && h.Type != binlog.GTIDTagged {
		return Routine{}, RoutineUntouched
	}
	events = events[h.Size:]
	h, err = binlog.ParseHeader(events)
	if err != nil || h.Type != binlog.Query || h.Size < binlog.HeaderSize+binlog.ChecksumSize {
		return Routine{}, RoutineUntouched
	}
	body, cut := events[binlog.HeaderSize:], int(h.Size) > len(events)
	if !cut {
		body = events[binlog.HeaderSize : h.Size-binlog.ChecksumSize]
	}
	text := queryBytes(body)
	if text == nil {
		return Routine{}, RoutineUntouched
	}
	st := readStatus(body)
	r, change := parseRoutine(string(text), st.mode(), cut)
	if change == RoutineUntouched || change == RoutineDropped && !st.effective {
		return Routine{}, RoutineUntouched
	}
	if r.Schema == "" {
		end := len(body) - len(text) - 1
		r.Schema = string(body[end-int(body[8]) : end]) // the default schema is always logged in UTF-8
	}
	if !st.readable(r.Schema) || !st.readable(r.Name) {
		return Routine{}, RoutineUnreadable
	}
	return r, change
}
