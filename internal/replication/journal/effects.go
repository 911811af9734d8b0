package journal

import (
	"bytes"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// effects holds the changes to the journal's state that the transactions of one log value cause.
type effects struct {
	xa     []xaMark
	events []queryevent.EventChange // changes to scheduled events
	empty  []gtid.GTID              // the empty transactions
}

// examine inspects the transactions of a log value before the journal applies the value. It finds
// XA statements, changes to scheduled events and empty transactions. It may read the log, so the
// caller must hold j.advancing, and must not hold j.mu.
func (j *Journal) examine(i paxos.Instance, v *entry.Value) (e effects) {
	if v.Kind == entry.Chunk && v.Offset == 0 {
		j.largeXA, j.large = queryevent.MayBeXA(v.Events), nil
		j.Statements.firstChunk(v.Events)
		if c, ok := queryevent.ReadEventChange(v.Events); ok {
			j.large = []queryevent.EventChange{c}
		}
	}
	readXA := func(at paxos.Instance, g gtid.GTID, events io.Reader) {
		id, kind, err := j.xa.Read(events)
		if err != nil {
			j.logger.Error("transaction_unreadable", "instance", i, "gtid", g.String(), "error", err)
		}
		if kind == queryevent.XAPrepared || kind == queryevent.XADecided {
			e.xa = append(e.xa, xaMark{id, kind, at})
		}
	}
	f := j.classifier
	switch f.apply(i, v) {
	case finalChunk:
		if j.ignored.Contains(v.Txns[0].GTID) {
			break
		}
		e.events = j.large
		if j.largeXA {
			readXA(f.first, v.Txns[0].GTID, newChunks(j.log, f, v.Txns[0], i))
		}
	case wholeTxns:
		rest := v.Events
		for k := range v.Txns {
			g, events := v.Txns[k].GTID, rest[:v.Txns[k].Size]
			rest = rest[len(events):]
			if queryevent.IsEmpty(events) {
				e.empty = append(e.empty, g)
			}
			if queryevent.MayBeXA(events) && !j.ignored.Contains(g) {
				readXA(i, g, bytes.NewReader(events))
			}
			if c, ok := queryevent.ReadEventChange(events); ok && !j.ignored.Contains(g) {
				e.events = append(e.events, c)
			}
		}
	}
	return e
}
