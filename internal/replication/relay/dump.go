package relay

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/batch"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// sendBuffer is how much is gathered for one write to a replica, in bytes.
const sendBuffer = 128 << 10

// maxFilePos is where a new file name is made up, at the border of two
// transactions. It keeps positions within the 32 bits that replicas of every
// version count in.
const maxFilePos = 1 << 30

// dump is one replica's stream of transactions.
type dump struct {
	s      *Source
	ctx    context.Context
	cursor *journal.Cursor
	lost   *gtid.Set // prepared by XA, missing and undecided; nil: not known yet
	xa     queryevent.XAReader
	out    eventWriter
	v2     bool // the replica understands version 2 heartbeats
	period time.Duration
	beat   time.Time // when something was sent last
	file   int
	clock  binlog.Clock
	packed []byte    // result of pack
	given  *gtid.Set // what the replica has, or has been sent

	serial  rowevent.SerialDetector
	keyless *rowevent.KeylessRewriter // writes to omitter, and that to out
	omitter *rowevent.ColumnOmitter
	defined *gtid.Set // what was given up to the last statement or XA transaction; never changed
	defines bool      // the current transaction is one
	spatial spatialGuard
	batcher batcher
}

// dump streams to one replica until it leaves, the context ends or it must be
// refused.
func (s *Source) dump(ctx context.Context, w *framer, r dumpRequest, period time.Duration) error {
	var stream batch.Stream
	if s.o.Batches != nil {
		var err error
		if stream, err = s.o.Batches.Attach(ctx, r.executed); err != nil {
			return err
		}
	}
	cursor, err := s.admit(ctx, r.executed)
	if err != nil {
		var diverged *DivergenceError
		var trimmed *journal.TrimmedError
		if errors.As(err, &diverged) || errors.As(err, &trimmed) || errors.Is(err, ErrSkipped) {
			s.logger.Error("replica_refused", "error", err)
			if s.o.OnRefuse != nil {
				s.o.OnRefuse(err)
			}
			return errors.Join(err, w.fail(1236, "HY000", err.Error()))
		}
		return err
	}
	d := s.newDump(ctx, w, r, period)
	d.omitter, d.defined = rowevent.NewColumnOmitter(d.out.write, d.variableColumns), r.executed.Clone()
	d.batcher.stream = stream
	s.defined.Store(d.defined)
	d.cursor, d.keyless = cursor, rowevent.NewKeylessRewriter(d.omitter.Write, s.o.ServerVersion)
	defer d.keyless.Close()
	defer d.guardSpatialIndexes()()
	s.logger.Info("replica_attached", "server_id", r.serverID, "from", cursor.Next())
	s.dumps.Add(1)
	s.replicas.Add(1)
	defer s.replicas.Add(-1)
	defer d.xa.Close()
	return d.run()
}

func (s *Source) newDump(ctx context.Context, w *framer, r dumpRequest, period time.Duration) *dump {
	return &dump{
		s: s, ctx: ctx, given: r.executed.Clone(),
		v2: r.flags&dumpHeartbeatV2 != 0, period: period,
		out: eventWriter{packets: wire.PacketWriter{W: bufio.NewWriterSize(w.conn, sendBuffer), Seq: w.seq}},
	}
}

// admit judges a replica and finds where it begins.
func (s *Source) admit(ctx context.Context, set *gtid.Set) (*journal.Cursor, error) {
	if err := s.judge(ctx, set); err != nil {
		return nil, err
	}
	if err := s.CheckOrder(ctx, set); err != nil {
		return nil, err
	}
	return journal.Resume(s.journal, set)
}

func (d *dump) run() error {
	if err := d.begin(); err != nil {
		return err
	}
	if err := d.remind(d.cursor.Forgotten()); err != nil {
		return err
	}
	for {
		for i, end := d.cursor.Next(), d.s.log.Chosen(); i <= end; i++ {
			if err := d.send(); err != nil {
				return fmt.Errorf("serve instance %d: %w", i, err)
			}
			if err := errors.Join(d.heartbeatWhenDue(), d.renewWhenDue()); err != nil {
				return err
			}
		}
		if err := errors.Join(d.flush(), d.showIndexes()); err != nil {
			return err
		}
		d.s.through.Store(uint64(d.cursor.Next() - 1))
		if err := d.wait(); err != nil {
			return err
		}
		d.gatherMore()
	}
}

// wait waits for the next instance and sends heartbeats meanwhile.
func (d *dump) wait() error {
	if d.period <= 0 {
		return d.s.log.WaitChosen(d.ctx, d.cursor.Next())
	}
	for {
		ctx, cancel := context.WithTimeout(d.ctx, d.period)
		err := d.s.log.WaitChosen(ctx, d.cursor.Next())
		cancel()
		if err == nil || d.ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if err := d.heartbeat(); err != nil {
			return err
		}
	}
}

// begin sends what a replica expects first: the name of a file and how its
// events are encoded. Neither has a position.
func (d *dump) begin() error {
	if err := d.rotate(); err != nil {
		return err
	}
	o := &d.s.o
	// Created is zero: otherwise the replica drops its temporary tables.
	b := binlog.AppendFormatDescription(nil, o.ServerVersion, o.ServerID, time.Now(), time.Time{}, 0, 0)
	if err := d.out.write(b); err != nil {
		return err
	}
	d.out.pos = uint64(binlog.MagicSize)
	d.beat = time.Now()
	return d.out.flush()
}

func (d *dump) fileName() string { return fmt.Sprintf("chosen.%06d", d.file) }

// rotate goes on to a new file name.
func (d *dump) rotate() error {
	d.file++
	err := d.out.write(binlog.AppendRotate(nil, d.fileName(), uint64(binlog.MagicSize), d.s.o.ServerID))
	d.out.pos = uint64(binlog.MagicSize)
	return err
}

// heartbeatWhenDue keeps the replica patient while values pass that send it
// nothing.
func (d *dump) heartbeatWhenDue() error {
	if d.period <= 0 || time.Since(d.beat) < d.period {
		return nil
	}
	return d.heartbeat()
}

func (d *dump) heartbeat() error {
	pos := d.out.pos
	var b []byte
	if d.v2 {
		b = binlog.AppendHeartbeatV2(nil, d.fileName(), pos, d.s.o.ServerID)
	} else {
		b = binlog.AppendHeartbeat(nil, d.fileName(), uint32(pos), d.s.o.ServerID)
	}
	if err := d.out.write(b); err != nil {
		return err
	}
	d.out.pos = pos // a heartbeat stands in no file
	d.beat = time.Now()
	return d.out.flush()
}

// send passes on what the next entry makes visible.
func (d *dump) send() error {
	v, err := d.cursor.Read()
	if err != nil || v == nil {
		return err
	}
	if v.Kind == entry.Audit || v.Kind == entry.Alter {
		if err := errors.Join(d.flush(), d.showIndexes(), d.setVariables(nil)); err != nil {
			return err
		}
	}
	switch {
	case v.Kind == entry.Transactions:
		return d.sendWhole(v)
	case v.Kind == entry.Chunk:
		return d.sendChunks(v.Txns[0])
	case v.Kind == entry.Audit && d.s.o.HoldForAudit != nil:
		d.s.o.HoldForAudit(d.ctx, v.Events)
	case v.Kind == entry.Alter && d.s.o.Alters != nil:
		d.s.o.Alters.Notice(d.cursor.Next()-1, v.Events, d.given)
	case v.Kind == entry.Epoch && d.s.o.Alters != nil:
		d.s.o.Alters.NewEpoch(d.cursor.Next() - 1)
	}
	return nil
}

func (d *dump) sendWhole(v *entry.Value) error {
	rest := v.Events
	for k := range v.Txns {
		t := &v.Txns[k]
		events := rest[:t.Size]
		rest = rest[t.Size:]
		if d.cursor.Pass(t.GTID) {
			continue
		}
		if err := d.sendEvents(t, events); err != nil {
			return err
		}
		if err := d.sent(t); err != nil {
			return err
		}
	}
	return nil
}

func (d *dump) sendEvents(t *entry.Txn, events []byte) error {
	if d.cursor.Voided(t.GTID) {
		return d.sendEmpty(events)
	}
	if d.cursor.InGap() {
		forgotten, err := d.forgotten(t, bytes.NewReader(events), events)
		if err != nil {
			return err
		}
		if forgotten {
			return d.sendEmpty(events)
		}
	}
	if err := d.prepareIndexes(events, func() io.Reader { return bytes.NewReader(events) }); err != nil {
		return err
	}
	d.defines = queryevent.IsStatement(events) || queryevent.MayBeXA(events)
	if err := d.setVariables(events); err != nil {
		return err
	}
	applied, err := d.appliedEarly(t, events)
	if err != nil {
		return err
	}
	if applied {
		return d.sendEmpty(events)
	}
	if events = d.mend(events); !d.gather(events) {
		return d.writeTxn(events)
	}
	if d.batcher.window.Full() {
		return d.writeGathered()
	}
	return nil
}

// sendChunks reads the chunks of a transaction a second time, now that the last
// one is chosen, and passes them on one at a time.
func (d *dump) sendChunks(t entry.Txn) error {
	if d.cursor.Pass(t.GTID) {
		return nil
	}
	c := d.cursor.Chunks()
	events, err := c.Next()
	if err != nil {
		return err
	}
	empty := d.cursor.Voided(t.GTID)
	if !empty && d.cursor.InGap() {
		if empty, err = d.forgotten(&t, d.cursor.Chunks(), events); err != nil {
			return err
		}
	}
	if empty {
		return errors.Join(d.sendEmpty(events), d.sent(&t))
	}
	if err := d.prepareIndexes(events, func() io.Reader { return d.cursor.Chunks() }); err != nil {
		return err
	}
	d.defines = queryevent.IsStatement(events) || queryevent.MayBeXA(events)
	if err := d.setVariables(events); err != nil {
		return err
	}
	if _, err := d.appliedEarly(&t, events); err != nil { // too large to have been announced
		return err
	}
	if t.Size <= maxMended {
		all := make([]byte, t.Size)
		if _, err := io.ReadFull(c, all[copy(all, events):]); err != nil {
			return fmt.Errorf("gather transaction: %w", err)
		}
		events = d.mend(all)
	}
	var marker rowevent.DeleteMarker
	events, _ = marker.Mark(events)
	if err = d.writeTxn(events); err == nil {
		events, err = c.Next()
	}
	for err == nil {
		events, _ = marker.Mark(events)
		if err = d.keyless.Write(events); err == nil {
			events, err = c.Next()
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	return d.sent(&t)
}

// sent ends a transaction.
func (d *dump) sent(t *entry.Txn) error {
	if d.out.inside() || d.keyless.Inside() {
		return fmt.Errorf("transaction %v ends within an event: %w", t.GTID, entry.ErrMalformed)
	}
	if d.given.Add(t.GTID); d.defines {
		d.defined, d.defines = d.given.Clone(), false
		d.s.defined.Store(d.defined)
		d.omitter.Forget()
	}
	d.s.txns.Add(1)
	d.s.bytes.Add(t.Size)
	d.beat = time.Now()
	if d.out.pos > maxFilePos {
		return d.rotate()
	}
	return nil
}

// eventWriter packs a stream of events into packets. Events may come in pieces
// of any size, and one of any size needs no memory here.
type eventWriter struct {
	packets wire.PacketWriter
	pos     uint64 // what a replica has counted: 4 plus the sizes of events

	head  [binlog.HeaderSize]byte // of an event that is only begun
	nhead int
	left  uint32 // bytes of the event that are not written yet
}

// inside reports whether an event is only partly written.
func (o *eventWriter) inside() bool { return o.left > 0 || o.nhead > 0 }

func (o *eventWriter) flush() error { return o.packets.W.Flush() }

func (o *eventWriter) write(b []byte) error {
	for len(b) > 0 {
		if o.left == 0 {
			head := b
			if o.nhead > 0 || len(b) < binlog.HeaderSize {
				n := copy(o.head[o.nhead:], b)
				o.nhead += n
				b = b[n:]
				if o.nhead < binlog.HeaderSize {
					return nil
				}
				head = o.head[:]
			}
			if err := o.begin(head); err != nil {
				return err
			}
			if o.nhead > 0 {
				o.nhead = 0
				if err := o.body(o.head[:]); err != nil {
					return err
				}
			}
			continue
		}
		n := min(len(b), int(o.left))
		if err := o.body(b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// begin starts the packet of an event whose header is given.
func (o *eventWriter) begin(head []byte) error {
	h, err := binlog.ParseHeader(head)
	if err != nil {
		return err
	}
	o.left = h.Size
	o.pos += uint64(h.Size)
	if err := o.packets.Begin(1 + int(h.Size)); err != nil {
		return err
	}
	return o.packets.Write(markOK)
}

var markOK = []byte{wire.MarkOK}

// body writes bytes of the current event.
func (o *eventWriter) body(b []byte) error {
	if err := o.packets.Write(b); err != nil {
		return fmt.Errorf("write to replica: %w", err)
	}
	o.left -= uint32(len(b))
	return nil
}
