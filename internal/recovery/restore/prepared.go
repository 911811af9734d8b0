package restore

import (
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// chunkSize limits the size of the events in one value of the new cluster's log.
	chunkSize = 1 << 20
	// seedEpoch is the epoch of the values that a restore writes to the new cluster's log.
	seedEpoch = 1
)

// prepared describes the XA transactions that are prepared, but not committed or rolled back, at
// the restored point in time. mysqld rolls these transactions back when it restarts as a replica.
// The new cluster's log therefore begins with them, so that mysqld receives and prepares them
// again. The zero value has no transactions.
type prepared struct {
	log   journal.Log
	start journal.Base         // a log position before the first of the transactions
	sizes map[gtid.GTID]uint64 // the size of each transaction's events, in bytes
}

// findPrepared scans the log for XA transactions that are prepared, but not committed or rolled
// back. The journal must have processed the log from base to its end.
func findPrepared(log journal.Log, j *journal.Journal, base journal.Base) (prepared, error) {
	first := j.Undecided()
	if first == 0 {
		return prepared{}, nil
	}
	p := prepared{log: log, start: base, sizes: map[gtid.GTID]uint64{}}
	if nearer, ok := j.TrimPoint(first-1, 0); ok {
		p.start = nearer
	}
	var xa queryevent.XAReader
	defer xa.Close()
	byXID := map[string]gtid.GTID{}
	return p, p.scan(func(g gtid.GTID, events io.Reader) error {
		counted := &countingReader{Reader: events}
		xid, kind, err := xa.Read(counted)
		if err != nil || kind == queryevent.XANone {
			return err
		}
		delete(p.sizes, byXID[xid])
		delete(byXID, xid)
		if kind == queryevent.XAPrepared {
			_, err = io.Copy(io.Discard, counted)
			byXID[xid], p.sizes[g] = g, uint64(counted.done)
		}
		return err
	})
}

func (p prepared) scan(visit func(gtid.GTID, io.Reader) error) error {
	transactions := journal.NewTransactions(p.log, p.start)
	for i := p.start.Next; i <= p.log.Chosen(); i++ {
		if err := transactions.At(i, visit); err != nil {
			return fmt.Errorf("read prepared XA transactions at instance %d: %w", i, err)
		}
	}
	return nil
}

func (p prepared) gtids() *gtid.Set {
	set := &gtid.Set{}
	for g := range p.sizes {
		set.Add(g)
	}
	return set
}

// write encodes the prepared transactions as log values proposed by the given node, and passes the
// values to the callback in their original order.
func (p prepared) write(node paxos.NodeID, put func(value []byte) error) error {
	if len(p.sizes) == 0 {
		return nil
	}
	epoch := entry.Value{Kind: entry.Epoch, Epoch: seedEpoch, Node: uint64(node), ServerUUID: sourceUUID}
	if err := put(epoch.Encode()); err != nil {
		return err
	}
	return p.scan(func(g gtid.GTID, events io.Reader) error {
		size := p.sizes[g] // 0 if the transaction is not one of the prepared XA transactions
		for offset := uint64(0); offset < size; offset += chunkSize {
			v := entry.Value{
				Kind: entry.Transactions, Epoch: seedEpoch, Node: uint64(node),
				Txns: []entry.Txn{{GTID: g, Size: size}}, Events: make([]byte, min(chunkSize, size-offset)),
			}
			if size > chunkSize {
				v.Kind = entry.Chunk
				v.Offset = offset
				v.Last = offset+chunkSize >= size
			}
			if _, err := io.ReadFull(events, v.Events); err != nil {
				return err
			}
			if err := put(v.Encode()); err != nil {
				return err
			}
		}
		return nil
	})
}
