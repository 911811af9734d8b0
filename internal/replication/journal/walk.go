package journal

import (
	"bytes"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// walk reads the log and classifies its values.
type walk struct {
	log   Log
	fold  fold // the classification state before the next value
	value entry.Value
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
	switch w.fold.apply(i, v) {
	case wholeTxns:
		rest := v.Events
		for k := range v.Txns {
			if err := pass(v.Txns[k].GTID, bytes.NewReader(rest[:v.Txns[k].Size])); err != nil {
				return err
			}
			rest = rest[v.Txns[k].Size:]
		}
	case finalChunk:
		return pass(v.Txns[0].GTID, newChunks(w.log, w.fold, v.Txns[0], i))
	}
	return nil
}
