package source

import (
	"slices"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// history is a series of generated transactions.
type history struct {
	transactions [][]byte
	events       []byte // all transactions
}

// txn adds a transaction whose events after the GTID event have the given sizes.
func (h *history) txn(sizes ...int) {
	const firstPosition = 4
	events := memlog.Events(int64(len(h.transactions)+1), uint32(firstPosition+len(h.events)), sizes...)
	h.transactions = append(h.transactions, slices.Concat(events...))
	h.events = append(h.events, slices.Concat(events...)...)
}

// values packs the transactions into log values. A transaction above chunkSize is split into chunks.
func (h *history) values(chunkSize int) []entry.Value {
	var values []entry.Value
	for i, events := range h.transactions {
		txn := entry.Txn{GTID: memlog.GTID(int64(i + 1)), Size: uint64(len(events))}
		if len(events) > chunkSize {
			values = append(values, chunks(txn, events, chunkSize)...)
			continue
		}
		if len(values) == 0 || values[len(values)-1].Kind != entry.Transactions {
			values = append(values, entry.Value{Kind: entry.Transactions, Epoch: 1, Node: 1})
		}
		last := &values[len(values)-1]
		last.Txns = append(last.Txns, txn)
		last.Events = append(last.Events, events...)
	}
	return values
}

func chunks(txn entry.Txn, events []byte, size int) (values []entry.Value) {
	for at := 0; at < len(events); at += size {
		end := min(at+size, len(events))
		values = append(values, entry.Value{
			Kind: entry.Chunk, Epoch: 1, Node: 1, Txns: []entry.Txn{txn},
			Offset: uint64(at), Last: end == len(events), Events: events[at:end],
		})
	}
	return values
}
