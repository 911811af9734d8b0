package errant

import (
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// ReadBinlog records the harmless transactions in the content of a binary log file. Call it before
// a start of the server deletes the file. The server may have logged a statement after Harmless last
// looked, and its GTID can survive the restart.
func (e *Keeper) ReadBinlog(content []byte) {
	found := &gtid.Set{}
	var previous binlog.Event
	for event := range binlog.LeadingEvents(content[min(binlog.MagicSize, len(content)):]) {
		if !binlog.Verify(event) {
			break // a crash has left the end of the file incomplete
		}
		// A transaction that begins with a statement other than BEGIN has no further events.
		if q, ok := queryevent.Parse(event); ok && previous != nil && previous.Type().IsGTID() && queryevent.ChangesNothing(q.Text) {
			if t, err := binlog.ParseGTID(previous); err == nil {
				found.Add(t.GTID)
			}
		}
		previous = event
	}
	e.Inherit(found.Minus(e.o.Journal.Executed()))
}
