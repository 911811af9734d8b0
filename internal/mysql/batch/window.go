package batch

import (
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
)

// windowTransactions and windowBytes limit the size of a Window. A full Window holds several
// batches, so that the work can be divided among many applier workers.
const (
	windowTransactions = 16 * maxTransactions
	windowBytes        = 8 * maxBytes
)

// transaction is one transaction in a Window. Its events are stored contiguously in memory.
type transaction struct {
	gtid                           gtid.GTID
	gtidEvent, rest                []byte
	begin, statements, commitEvent []byte // subslices of the events that follow the GTID event
	session                        queryevent.RowSession
	rowEvents                      int
	alone                          bool // the transaction could deadlock with another worker
	order                          binlog.Order
}

// Window gathers consecutive transactions that can be part of a batch.
type Window struct {
	known    rowevent.Catalog // the argument of Flush
	txns     []transaction
	block    []byte // buffer to which the next transaction is appended
	size     int
	sessions queryevent.RowSessions
	merger   rowevent.Merger
	merged   []byte
}

// Len returns the number of transactions.
func (w *Window) Len() int { return len(w.txns) }

// Last returns the GTID of the last transaction. The window must not be empty.
func (w *Window) Last() gtid.GTID { return w.txns[len(w.txns)-1].gtid }

// Full reports whether the window has reached its size limit, so that the caller should call Flush.
func (w *Window) Full() bool { return len(w.txns) >= windowTransactions || w.size >= windowBytes }

// Add copies a complete transaction into the window. It reports false if the transaction cannot be
// part of a batch. To qualify, a transaction must consist of an untagged GTID event, BEGIN, row
// events that can be merged, and an XID event, and must fit into a batch. If alone is set, the
// replica applies nothing in parallel with the transaction or its batch.
func (w *Window) Add(events []byte, alone bool, catalog rowevent.Catalog) bool {
	if len(events) > maxBytes {
		return false
	}
	const blockSize = 256 << 10
	if cap(w.block)-len(w.block) < len(events) {
		w.block = make([]byte, 0, max(blockSize, len(events)))
	}
	block := append(w.block, events...)
	t, ok := w.parse(block[len(w.block):], catalog)
	if ok {
		t.alone = alone
		w.txns = append(w.txns, t)
		w.block = block
		w.size += len(events)
	}
	return ok
}

func (w *Window) parse(events []byte, catalog rowevent.Catalog) (t transaction, ok bool) {
	const commitSize = binlog.HeaderSize + 8 + binlog.ChecksumSize
	if t.gtidEvent, t.rest, ok = cutEvent(events, binlog.GTID); !ok {
		return t, false
	}
	head, err := binlog.ParseGTID(t.gtidEvent)
	if err != nil || head.SequenceNumber <= 0 || binlog.HasStatements(t.gtidEvent) {
		return t, false
	}
	if t.begin, t.statements, ok = cutEvent(t.rest, binlog.Query); !ok || len(t.statements) < commitSize {
		return t, false
	}
	end := len(t.statements) - commitSize
	t.gtid = head.GTID
	t.commitEvent = t.statements[end:]
	t.statements = t.statements[:end]
	if t.rowEvents, ok = w.merger.Check(t.statements, catalog); !ok {
		return t, false
	}
	if _, _, ok = cutEvent(t.commitEvent, binlog.XID); !ok {
		return t, false
	}
	t.session, ok = w.sessions.Read(t.begin)
	return t, ok
}

func cutEvent(events []byte, kind binlog.Type) (event binlog.Event, rest []byte, ok bool) {
	event, rest, err := binlog.Cut(events)
	return event, rest, err == nil && event.Type() == kind
}

// Output receives the transactions of a window.
type Output interface {
	// Reserve allocates the row of Table in which a batch records its GTIDs. The parameter all
	// holds these GTIDs, and label is the last of them. If Reserve reports false, the transactions
	// are written one by one instead of as a batch.
	Reserve(label gtid.GTID, all *gtid.Set) (slot int, ok bool, err error)
	// Write receives a batch or a single transaction, as its GTID event and its remaining events.
	// The last_committed and sequence_number in the GTID event are already renumbered for the
	// replica. Both slices are valid only during the call.
	Write(gtidEvent, rest []byte) error
}

// Flush divides the window's transactions into batches, and writes them to the Output in order. It
// empties the window before it calls any method of the Output. The catalog must not block, and no
// definition may have changed since the first call of Add.
func (w *Window) Flush(clock *binlog.Clock, a Applier, known rowevent.Catalog, out Output) error {
	txns := w.txns
	w.txns = nil
	w.block = w.block[:0]
	w.size = 0
	w.known = known
	for i := range txns {
		txns[i].order = clock.Read(txns[i].gtidEvent)
	}
	for _, u := range plan(txns, a) {
		if err := w.write(txns[u.from:u.to], u.isBatch, clock, a.Serial, out); err != nil {
			return err
		}
	}
	clear(txns)
	w.txns = txns[:0]
	return nil
}

func (w *Window) write(txns []transaction, isBatch bool, clock *binlog.Clock, serial bool, out Output) error {
	last := &txns[len(txns)-1]
	if isBatch {
		all, orders := &gtid.Set{}, make([]binlog.Order, len(txns))
		for i := range txns {
			all.Add(txns[i].gtid)
			orders[i] = txns[i].order
		}
		slot, ok, err := out.Reserve(last.gtid, all)
		if err != nil {
			return err
		}
		if ok {
			return out.Write(clock.Write(last.gtidEvent, serial || mustRunAlone(txns), orders...), w.merge(txns, slot, all))
		}
	}
	for i := range txns {
		if err := out.Write(clock.Write(txns[i].gtidEvent, serial || txns[i].alone, txns[i].order), txns[i].rest); err != nil {
			return err
		}
	}
	return nil
}

// merge combines transactions into one batch. It returns all events of the batch except the GTID
// event.
func (w *Window) merge(txns []transaction, slot int, all *gtid.Set) []byte {
	last := &txns[len(txns)-1]
	begin := last.begin
	for i := range txns {
		if txns[i].session.TimeZone != nil {
			begin = txns[i].begin
		}
	}
	b := append(w.merged[:0], begin...)
	for i := range txns {
		b = w.merger.Add(b, txns[i].statements, w.known)
	}
	b = w.merger.End(b)
	if len(txns) > 1 { // the server records the GTID of a single transaction itself
		commit := binlog.Event(last.commitEvent).Header()
		b = appendRecord(b, binlog.Header{Timestamp: commit.Timestamp, ServerID: commit.ServerID}, slot, all)
	}
	w.merged = append(b, last.commitEvent...)
	return w.merged
}
