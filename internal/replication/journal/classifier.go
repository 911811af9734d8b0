package journal

import (
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// Epoch is the term of one master, as recorded in the log. The zero Epoch means that there has been
// no master.
type Epoch struct {
	Number     uint64
	Node       uint64
	ServerUUID gtid.UUID
	// Instance is the log position of the entry that began the epoch.
	Instance paxos.Instance
}

// valueClass classifies a value of the log.
type valueClass uint8

const (
	void           valueClass = iota // ignored
	epochStart                       // an epoch begins
	wholeTxns                        // valid, complete transactions
	partialChunk                     // a chunk of a transaction that is not complete yet
	finalChunk                       // the chunk that completes a transaction
	notice                           // a notice, which has no effect on the state
	settingsChange                   // a settings change, which the Journal validates
)

// classifier decides whether each log value is valid or void (ignored). For this, it tracks the
// current epoch and any transaction whose last chunk is still to come. A classifier is small, so it
// is cheap to copy.
type classifier struct {
	epoch Epoch

	// These fields describe the unfinished chunked transaction. They are valid only if open is
	// true.
	open  bool
	txn   entry.Txn
	first paxos.Instance // instance of the transaction's first chunk
	next  uint64         // offset at which the transaction's next chunk must start
}

// apply classifies the value at instance i and updates the state. Values must be applied in log
// order.
func (f *classifier) apply(i paxos.Instance, v *entry.Value) valueClass {
	if v.Kind.Notice() {
		return notice
	}
	if v.Kind == entry.Settings {
		return settingsChange
	}
	if v.Kind == entry.Epoch {
		if v.Epoch <= f.epoch.Number {
			return void
		}
		*f = classifier{epoch: Epoch{Number: v.Epoch, Node: v.Node, ServerUUID: v.ServerUUID, Instance: i}}
		return epochStart
	}
	if f.epoch.Number == 0 || v.Epoch != f.epoch.Number || v.Node != f.epoch.Node {
		return void
	}
	if v.Kind == entry.Transactions {
		f.open = false
		return wholeTxns
	}
	return f.chunk(i, v)
}

// chunk classifies a chunk (a part of a large transaction) from the current master. A chunk at
// offset 0 always starts a new transaction, and discards any unfinished transaction. That case
// occurs when the master's node loses its connection to mysqld in the middle of a transaction:
// after reconnecting, the node proposes the transaction again from its first chunk.
func (f *classifier) chunk(i paxos.Instance, v *entry.Value) valueClass {
	if v.Offset == 0 {
		f.open = true
		f.txn = v.Txns[0]
		f.first = i
		f.next = 0
	}
	if !f.continues(v) {
		f.open = false
		return void
	}
	f.next += uint64(len(v.Events))
	if !v.Last {
		return partialChunk
	}
	f.open = false
	return finalChunk
}

// continues reports whether v is the next chunk of the unfinished transaction.
func (f *classifier) continues(v *entry.Value) bool {
	return f.open && v.Kind == entry.Chunk && v.Epoch == f.epoch.Number && v.Node == f.epoch.Node &&
		v.Txns[0] == f.txn && v.Offset == f.next
}
