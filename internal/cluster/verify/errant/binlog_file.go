package errant

import (
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// ReadBinlog finds the harmless errant transactions in the content of a binary log file, and
// records their GTIDs. Call it before the server restarts, because a restart deletes the file. The
// file can hold statements that were logged after the last call of Keeper.Harmless. Their GTIDs can
// survive the restart, and only the file shows that they are harmless.
func (e *Keeper) ReadBinlog(content []byte) {
	found := &gtid.Set{}
	var previous binlog.Event
	for event := range binlog.LeadingEvents(content[min(binlog.MagicSize, len(content)):]) {
		if !binlog.Verify(event) {
			break // a crash has left the end of the file incomplete
		}
		// If the statement after a GTID event is not BEGIN, that statement is the whole
		// transaction.
		if q, ok := queryevent.Parse(event); ok && previous != nil && previous.Type().IsGTID() && queryevent.ChangesNothing(q.Text) {
			if t, err := binlog.ParseGTID(previous); err == nil {
				found.Add(t.GTID)
			}
		}
		previous = event
	}
	e.Inherit(found.Minus(e.o.Journal.Executed()))
}
