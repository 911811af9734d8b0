package binlogserver

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// chosen is an in-memory journal.Log in which every entry is chosen.
type chosen struct {
	mu      sync.Mutex
	entries []paxos.Entry
	changed chan struct{}
	trimmed atomic.Uint64 // the number of instances that count as trimmed
	epoch   uint64
	gno     int64
	rotated int64 // the last transaction number when the master began its current binary log
}

func newLog() *chosen { return &chosen{changed: make(chan struct{})} }

func (l *chosen) Chosen() paxos.Instance {
	l.mu.Lock()
	defer l.mu.Unlock()
	return paxos.Instance(len(l.entries))
}

func (l *chosen) WaitChosen(ctx context.Context, i paxos.Instance) error {
	for {
		l.mu.Lock()
		have, changed := paxos.Instance(len(l.entries)), l.changed
		l.mu.Unlock()
		if have >= i {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (l *chosen) Read(i paxos.Instance) (paxos.Entry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i < 1 || int(i) > len(l.entries) {
		return paxos.Entry{}, errors.New("no such instance")
	}
	return l.entries[i-1], nil
}

func (l *chosen) First() paxos.Instance { return 1 + paxos.Instance(l.trimmed.Load()) }

func (l *chosen) add(data []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries = append(l.entries, paxos.Entry{Instance: paxos.Instance(len(l.entries) + 1), Kind: paxos.Normal, Data: data})
	close(l.changed)
	l.changed = make(chan struct{})
}

// master starts the epoch of another master.
func (l *chosen) master() {
	l.epoch++
	v := entry.Value{Kind: entry.Epoch, Epoch: l.epoch, Node: 1}
	l.add(v.Encode())
}

func serverUUID(epoch uint64) gtid.UUID { return gtid.UUID{0xaa, 15: byte(epoch)} }

// transaction builds a transaction with events of the given sizes.
func (l *chosen) transaction(sizes ...int) (entry.Txn, []byte) {
	l.gno++
	t := binlog.Transaction{GTID: gtid.GTID{Source: gtid.Source{UUID: serverUUID(l.epoch)}, GNO: l.gno}, Length: 1 << 30, SequenceNumber: l.gno - l.rotated}
	var rest []byte
	at := time.Unix(1_000_000, 0)
	for i, n := range sizes {
		h := binlog.Header{Timestamp: 7, Type: 30, ServerID: 1, LogPos: 99}
		if i == len(sizes)-1 {
			h.Type = binlog.XID
		}
		rest = binlog.AppendEvent(rest, h, make([]byte, n), 12345)
	}
	head := binlog.AppendGTID(nil, t, 1, at, 4242)
	for t.Length != uint64(len(head)+len(rest)) { // repeat until the length is stable, because it includes its own variable-size encoding
		t.Length = uint64(len(head) + len(rest))
		head = binlog.AppendGTID(nil, t, 1, at, 4242)
	}
	return entry.Txn{GTID: t.GTID, Size: t.Length}, append(head, rest...)
}

// commit appends a transaction to the log. If the chunk size is not 0, the transaction is split
// into chunks of that size.
func (l *chosen) commit(chunk int, sizes ...int) {
	t, events := l.transaction(sizes...)
	l.put(t, events, chunk)
}

func (l *chosen) put(t entry.Txn, events []byte, chunk int) {
	if chunk == 0 {
		v := entry.Value{Kind: entry.Transactions, Epoch: l.epoch, Node: 1, Txns: []entry.Txn{t}, Events: events}
		l.add(v.Encode())
		return
	}
	for at := 0; at < len(events); at += chunk {
		end := min(at+chunk, len(events))
		v := entry.Value{
			Kind: entry.Chunk, Epoch: l.epoch, Node: 1, Txns: []entry.Txn{t}, Events: events[at:end], Offset: uint64(at), Last: end == len(events),
		}
		l.add(v.Encode())
	}
}

// newTestServer serves a log.
func newTestServer(t *testing.T, l *chosen) *Server {
	t.Helper()
	j := journal.New(l, journal.Base{}, slog.New(slog.DiscardHandler))
	if err := j.WaitThrough(t.Context(), l.Chosen()); err != nil {
		t.Fatal(err)
	}
	return New(Options{
		Journal: j, ServerVersion: func() string { return "9.7.4" }, ServerID: 4242, Logger: slog.New(slog.DiscardHandler),
		ServerUUID: func() gtid.UUID { return gtid.UUID{0xcc} },
		Executed:   func(context.Context) (*gtid.Set, error) { return j.Executed(), nil },
		CaughtUp:   func() (paxos.Instance, bool) { return l.Chosen(), true }, CatchUpTimeout: time.Millisecond,
	})
}

func dumpCommand(file string, pos uint32, flags uint16, serverID uint32) []byte {
	le := binary.LittleEndian
	b := le.AppendUint32([]byte{0x12}, pos)
	b = le.AppendUint32(le.AppendUint16(b, flags), serverID)
	return append(b, file...)
}

func dumpGTIDCommand(set *gtid.Set, flags uint16) []byte {
	le := binary.LittleEndian
	b := le.AppendUint32(le.AppendUint16([]byte{0x1e}, flags), 0)
	b = le.AppendUint64(le.AppendUint32(b, 0), 4)
	have := set.AppendBinary(nil)
	return append(le.AppendUint32(b, uint32(len(have))), have...)
}
