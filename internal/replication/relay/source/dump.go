package source

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/batch"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// sendBuffer is the size of the write buffer for a replica, in bytes.
const sendBuffer = 128 << 10

// maxFilePos keeps the binary log positions that a replica sees within 32 bits, because not all
// replica versions support larger positions. Once the position exceeds maxFilePos, the dump starts
// a new binary log file after the current transaction. The files exist only as names in the stream.
const maxFilePos = 1 << 30

// dump is the state of one binary log dump, which streams transactions to one replica.
type dump struct {
	s        *Source
	ctx      context.Context
	cursor   *journal.Cursor
	lost     *gtid.Set // XA PREPAREs that the replica lacks and whose XA transactions are still undecided; nil until computed
	xa       queryevent.XAReader
	out      eventWriter
	v2       bool // the replica understands version 2 heartbeats
	period   time.Duration
	lastSent time.Time // when the last transaction or heartbeat was written; gathering does not count
	file     int
	clock    binlog.Clock
	packed   []byte    // buffer for the result of pack
	sent     *gtid.Set // transactions that the replica has executed or has been sent
	synced   *gtid.Set // the result of journal.Voided before the latest sync of the log

	tables   *definitions
	serial   rowevent.SerialDetector
	gaps     rowevent.GapLockDetector
	gapsAged time.Time // when gaps last began a generation
	spatial  spatialGuard
	batcher  batcher

	// The filters of separate transactions; see buildFilters.
	keyless  *rowevent.KeylessRewriter
	omitter  *rowevent.ColumnOmitter
	sentinel batch.Sentinel
}

// dump streams the log to one replica until the replica disconnects or is rejected, or ctx is done.
func (s *Source) dump(ctx context.Context, w *framer, r relay.DumpRequest, period time.Duration) error {
	var stream batch.Stream
	if s.o.Batches != nil {
		var err error
		if stream, err = s.o.Batches.Attach(ctx, r.Executed); err != nil {
			return err
		}
	}
	cursor, err := s.admit(ctx, r.Executed)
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
	d.cursor = cursor
	d.batcher.stream = stream
	d.tables = newDefinitions(d)
	d.buildFilters()
	s.sentThroughDDL.Store(r.Executed.Clone())
	defer d.keyless.Close()
	defer d.guardSpatialIndexes()()
	s.logger.Info("replica_attached", "server_id", r.ServerID, "from", cursor.Next())
	s.dumps.Add(1)
	s.replicas.Add(1)
	defer s.replicas.Add(-1)
	defer d.xa.Close()
	return d.run()
}

func (s *Source) newDump(ctx context.Context, w *framer, r relay.DumpRequest, period time.Duration) *dump {
	return &dump{
		s: s, ctx: ctx, sent: r.Executed.Clone(),
		v2: r.HeartbeatV2, period: period,
		out: eventWriter{packets: wire.PacketWriter{W: bufio.NewWriterSize(w.conn, sendBuffer), Seq: w.seq}},
	}
}

// admit checks that a replica with the given GTID set has neither diverged from the log nor skipped
// any row changes. It returns a cursor at the log position where that replica must start reading.
func (s *Source) admit(ctx context.Context, set *gtid.Set) (*journal.Cursor, error) {
	if err := s.checkDivergence(ctx, set); err != nil {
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
	if err := d.fillTrimmedGaps(d.cursor.LostGTIDs()); err != nil {
		return err
	}
	for {
		for i, end := d.cursor.Next(), d.s.sendable.Chosen(); i <= end; i++ {
			if err := d.sendNext(); err != nil {
				return fmt.Errorf("serve instance %d: %w", i, err)
			}
			if err := errors.Join(d.heartbeatWhenDue(), d.renewWhenDue()); err != nil {
				return err
			}
		}
		if held, err := d.holdForApplier(); err != nil {
			return err
		} else if held {
			continue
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

// wait blocks until the next log entry is chosen, and sends heartbeats meanwhile.
func (d *dump) wait() error {
	if d.period <= 0 {
		return d.s.sendable.WaitChosen(d.ctx, d.cursor.Next())
	}
	for {
		ctx, cancel := context.WithTimeout(d.ctx, d.period)
		err := d.s.sendable.WaitChosen(ctx, d.cursor.Next())
		cancel()
		if err == nil || d.ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		if err := d.heartbeat(); err != nil {
			return err
		}
	}
}

// begin sends the events that a replica expects first: a rotate event with the file name, and a
// format description event. Neither has a position.
func (d *dump) begin() error {
	if err := d.rotate(); err != nil {
		return err
	}
	o := &d.s.o
	// Send a creation time of zero, because a nonzero time makes the replica drop its temporary
	// tables.
	b := binlog.AppendFormatDescription(nil, o.ServerVersion(), o.ServerID, time.Now(), time.Time{}, 0, 0)
	if err := d.out.write(b); err != nil {
		return err
	}
	d.out.pos = uint64(binlog.MagicSize)
	d.lastSent = time.Now()
	return d.out.flush()
}

func (d *dump) fileName() string { return fmt.Sprintf("chosen.%06d", d.file) }

// rotate sends a rotate event that switches the replica to the next synthetic binary log file.
func (d *dump) rotate() error {
	d.file++
	err := d.out.write(binlog.AppendRotate(nil, d.fileName(), uint64(binlog.MagicSize), d.s.o.ServerID))
	d.out.pos = uint64(binlog.MagicSize)
	return err
}

// heartbeatWhenDue sends a heartbeat if nothing was sent for one heartbeat period. Without it, the
// replica could time out during a series of log entries that produce no events.
func (d *dump) heartbeatWhenDue() error {
	if d.period <= 0 || time.Since(d.lastSent) < d.period {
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
	d.out.pos = pos // a heartbeat does not advance the file position
	d.lastSent = time.Now()
	return d.out.flush()
}

// sendNext reads the next log entry, and sends the replica any transactions that end in this entry. An
// entry may instead announce a consistency check, which is passed to Options.HoldForCheck,
// or a concurrent ALTER TABLE, which is passed to Options.Alters.
func (d *dump) sendNext() error {
	v, err := d.cursor.Read()
	if err != nil || v == nil {
		return err
	}
	if v.Kind == entry.Audit || v.Kind == entry.Alter {
		if err := errors.Join(d.flush(), d.showIndexes(), d.setVariables(gtid.GTID{}, nil)); err != nil {
			return err
		}
	}
	switch {
	case v.Kind == entry.Transactions || v.Kind == entry.Chunk:
		if err := d.changeOptions(v.Txns); err != nil {
			return err
		}
		return eachMissing(d.cursor, v, d.send)
	case v.Kind == entry.Audit && d.s.o.HoldForCheck != nil:
		if d.s.o.HoldForCheck(d.ctx, v.Events) {
			d.tables.forget()
		}
	case v.Kind == entry.Alter && d.s.o.Alters != nil && !d.cursor.InGap():
		// The announcement of an ALTER TABLE is skipped if the replica already has later
		// transactions (InGap), because the replica may have executed the statement. If the
		// statement is still running on the master, the master announces it again.
		d.s.o.Alters.Notice(d.cursor.Next()-1, v.Events, d.sent)
	case v.Kind == entry.Epoch && d.s.o.Alters != nil:
		d.s.o.Alters.NewEpoch(d.cursor.Next() - 1)
	}
	return nil
}

// eventWriter frames a stream of events as packets. The input may be split at any byte, and memory
// use does not depend on the size of an event.
type eventWriter struct {
	packets wire.PacketWriter
	pos     uint64 // the position as the replica computes it: 4 plus the event sizes
	split   binlog.Splitter
}

// midEvent reports whether an event is only partly written.
func (o *eventWriter) midEvent() bool { return o.split.Inside() }

func (o *eventWriter) flush() error { return o.packets.W.Flush() }

func (o *eventWriter) write(b []byte) error { return o.split.Split(b, o.begin, o.body) }

// begin starts the packet of an event whose header is given.
func (o *eventWriter) begin(h binlog.Header, head []byte) error {
	o.pos += uint64(h.Size)
	if err := o.packets.Begin(1 + int(h.Size)); err != nil {
		return err
	}
	if err := o.packets.Write(markOK); err != nil {
		return err
	}
	return o.body(head)
}

var markOK = []byte{wire.MarkOK}

// body writes bytes of the current event.
func (o *eventWriter) body(b []byte) error {
	if err := o.packets.Write(b); err != nil {
		return fmt.Errorf("write to replica: %w", err)
	}
	return nil
}
