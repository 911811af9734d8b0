package journal

import (
	"bytes"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// maxGTIDEvent is an upper bound for the size of a GTID event.
const maxGTIDEvent = 4 << 10

// walk reads the log and classifies its values.
type walk struct {
	log        Log
	classifier classifier // the classification state before the next value
	value      entry.Value
	voided     *gtid.Set // the transactions that are passed as empty ones; see VoidKey
}

// step processes the log entry at instance i. It calls pass for each transaction that ends in this
// entry and takes effect.
func (w *walk) step(i paxos.Instance, pass func(gtid.GTID, io.Reader) error) error {
	e, err := w.log.Read(i)
	if err != nil || e.Kind != paxos.Normal {
		return err
	}
	v := &w.value
	if err := v.Decode(e.Data); err != nil {
		return err
	}
	switch w.classifier.apply(i, v) {
	case wholeTxns:
		rest := v.Events
		for k := range v.Txns {
			if err := w.visit(v.Txns[k].GTID, bytes.NewReader(rest[:v.Txns[k].Size]), pass); err != nil {
				return err
			}
			rest = rest[v.Txns[k].Size:]
		}
	case finalChunk:
		return w.visit(v.Txns[0].GTID, newChunks(w.log, w.classifier, v.Txns[0], i), pass)
	}
	return nil
}

// visit calls pass for one transaction. If the transaction is voided, pass gets an empty
// transaction instead, as a replica does.
func (w *walk) visit(g gtid.GTID, events io.Reader, pass func(gtid.GTID, io.Reader) error) error {
	if !w.voided.Contains(g) {
		return pass(g, events)
	}
	head, err := io.ReadAll(io.LimitReader(events, maxGTIDEvent))
	if err != nil {
		return err
	}
	empty, err := emptyReplacement(head)
	if err != nil {
		return err
	}
	return pass(g, bytes.NewReader(empty))
}
