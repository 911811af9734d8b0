package binlogserver

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/semisync"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// midResponseError is an error that occurs after part of the response was sent. It carries the
// sequence number that the error packet must have.
type midResponseError struct {
	seq byte
	err error
}

func (e *midResponseError) Error() string { return e.err.Error() }
func (e *midResponseError) Unwrap() error { return e.err }

// dump is one reader's stream of events.
type dump struct {
	ctx        context.Context // for the methods of journal.Visitor
	s          *Server
	r          request
	reader     reader
	out        *eventWriter
	from       *journal.Reader
	file       journal.Files                            // the latest file that was visited
	start      fileStart                                // cached result of startOf
	last       progress                                 // position after the latest transaction that was visited
	lastSent   time.Time                                // time of the last event sent
	begun      bool                                     // the requested start position has been reached
	atTxnStart bool                                     // the next events are the first of a transaction
	applied    *gtid.Set                                // transactions that the reader's queries are known to see
	executed   func(context.Context) (*gtid.Set, error) // returns the current value for applied
	waiting    atomic.Bool                              // the dump has sent all that it can send now
	clock      binlog.Clock
	txn        entry.Txn           // the latest transaction that was visited
	cascades   *cascadeGuard       // nil if the reader needs none
	send       *rowevent.Corrector // sends transaction events
}

// dump sends events until the client disconnects or ctx ends. A non-blocking dump stops at the end
// of the log.
func (s *Server) dump(ctx context.Context, x Session, r request) error {
	if err := mayRead(x); err != nil {
		return err
	}
	client, err := queryReaderOptions(x, r.serverID)
	if err != nil {
		return err
	}
	if client.Connection, err = x.Stream(); err != nil {
		return err
	}
	ctx, interrupt := context.WithCancelCause(ctx)
	defer interrupt(nil)
	former := s.formerSource()
	if former == nil || former.UUID == "" || former.UUID != client.Name {
		former = nil
	} else if err := former.admit(&r); err != nil {
		return err
	}
	from, err := s.find(ctx, &r)
	if err != nil {
		return err
	}
	client.Replica = client.Replica || former != nil
	if err := s.checkContinuity(ctx, &r, client.Reader); err != nil {
		return err
	}
	cascades, err := s.guardCascades(ctx, client.Reader)
	if err != nil {
		return err
	}
	f := from.Files()
	client.NonBlocking = r.nonBlocking()
	d := &dump{ctx: ctx, s: s, r: r, reader: client, out: newEventWriter(x, 1), file: f, from: from, applied: &gtid.Set{}, cascades: cascades}
	d.executed = s.o.Executed
	if x.ReadWrite() && s.o.MasterExecuted != nil {
		d.executed = s.o.MasterExecuted
	}
	d.prepareSend(former)
	d.last.set(journal.Position{File: f.Number, Pos: f.End})
	d.last.setThrough(from.Next() - 1)
	if client.semisync {
		d.out.prefix = semisync.AppendHeader(nil, false) // never request an acknowledgment, because no commit waits for this reader
	}
	s.readers.add(d, client.Reader)
	defer s.readers.remove(d)
	log := s.o.Logger.With(telemetry.KeyName, client.Name, telemetry.KeyUser, client.Account, telemetry.KeyConn, client.Connection)
	log.Info("binary log reader connected", telemetry.KeyFrom, r.String())
	go d.watch(ctx, interrupt)
	err = d.run(ctx)
	if s.o.StreamEnding != nil && (!r.nonBlocking() || !client.Replica) {
		s.o.StreamEnding()
	}
	if errors.Is(err, context.Canceled) {
		err = context.Cause(ctx)
	}
	log.Info("binary log reader disconnected", telemetry.KeyError, err)
	if err == nil {
		return nil
	}
	return d.fail(err)
}

// fail sends what is buffered, and returns the error with which the dump ends. Within an event, that is never a MySQL
// error, because the reader would take its packet for a part of the event.
func (d *dump) fail(err error) error {
	if flushErr := d.out.packets.W.Flush(); flushErr != nil {
		return flushErr
	}
	switch {
	case errors.Is(err, errMidEvent):
		err = fatal("bogus data in log event: %v: %s:%d", errMidEvent, journal.FileName(d.r.from.File), d.r.from.Pos)
	case !d.out.drop && d.out.split.Left() > 0:
		return errors.New(err.Error())
	}
	return &midResponseError{d.out.packets.Seq, d.s.purged(&d.r, err)}
}

func (d *dump) run(ctx context.Context) error {
	if whole := d.file.End == d.file.Start() && d.r.from.File == d.file.Number && d.r.from.Pos < d.file.Start(); whole || d.r.executed != nil {
		if err := d.begin(uint64(binlog.MagicSize)); err != nil {
			return err
		}
	}
	for {
		if err := d.from.Read(ctx, d); err != nil {
			return err
		}
		d.last.setThrough(d.from.Next() - 1)
		if !d.begun {
			if d.last.get() != d.r.from {
				return fatal("%s: no event starts at %s:%d", noFile, journal.FileName(d.r.from.File), d.r.from.Pos)
			}
			if err := d.begin(d.r.from.Pos); err != nil {
				return err
			}
		}
		if d.r.nonBlocking() {
			return d.end()
		}
		if err := d.out.packets.W.Flush(); err != nil {
			return err
		}
		if err := d.wait(ctx); err != nil {
			return err
		}
	}
}

// end terminates a non-blocking dump.
func (d *dump) end() error {
	_, _ = d.out.packets.W.Write(wire.AppendPacket(nil, d.out.packets.Seq, appendEOF(nil, 0)))
	return d.out.packets.W.Flush()
}

// wait waits for new entries in the replicated log, and sends heartbeats in the meantime. The
// heartbeat period is measured from the last event sent to the reader. A new log entry does not
// restart the period, because many entries contain no binary log events.
func (d *dump) wait(ctx context.Context) error {
	d.waiting.Store(true)
	defer d.waiting.Store(false)
	for {
		if err := d.heartbeatIfDue(); err != nil {
			return err
		}
		limited, cancel := ctx, context.CancelFunc(func() {})
		if d.reader.heartbeat > 0 {
			limited, cancel = context.WithDeadline(ctx, d.lastSent.Add(d.reader.heartbeat))
		}
		err := d.from.Wait(limited)
		cancel()
		if err == nil || ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
}

func (d *dump) heartbeat() error {
	at, id := d.last.get(), d.s.o.ServerID
	name, pos := journal.FileName(at.File), at.Pos
	b := binlog.AppendHeartbeatV2(nil, name, pos, id)
	if d.r.flags&flagHeartbeatV2 == 0 {
		b = binlog.AppendHeartbeat(nil, name, uint32(pos), id)
	}
	if err := d.out.event(b); err != nil {
		return err
	}
	d.lastSent = time.Now()
	return d.out.packets.W.Flush()
}

// heartbeatIfDue sends a heartbeat if nothing has been sent for a whole heartbeat period.
func (d *dump) heartbeatIfDue() error {
	if d.begun && d.reader.heartbeat > 0 && time.Since(d.lastSent) >= d.reader.heartbeat {
		return d.heartbeat()
	}
	return nil
}

// begin starts sending events to the reader, from the given position in the current file.
func (d *dump) begin(pos uint64) error {
	d.begun = true
	return d.open(d.file, pos)
}

// open starts sending a binary log file, from its beginning or from a position within it. Like
// MySQL, it first sends an artificial rotate event, and then the format description event. The
// log_pos field of the format description event is zero, unless the reader starts at the beginning
// of the file.
func (d *dump) open(f journal.Files, pos uint64) error {
	o := &d.s.o
	first := d.lastSent.IsZero()
	b := binlog.AppendRotate(nil, journal.FileName(f.Number), pos, o.ServerID)
	if first && !d.reader.checksum {
		b = withoutChecksum(b)
	}
	if err := d.out.event(b); err != nil {
		return err
	}
	d.lastSent = time.Now()
	if pos > uint64(binlog.MagicSize) {
		d.out.pos = pos
		return d.out.event(binlog.AppendFormatDescription(nil, o.ServerVersion(), o.ServerID, time.Time{}, time.Time{}, 0, 0))
	}
	d.out.pos = f.Start()
	start, err := d.startOf(f.Number)
	if err != nil {
		return err
	}
	for event, err := range binlog.Events(journal.FileHead(nil, o.ServerVersion(), o.ServerID, start.committed, f.Previous)) {
		if err == nil {
			err = d.out.event(event)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// startOf returns the GTID and commit time of the first transaction in a binary log file. It caches
// the result for the most recently requested file.
func (d *dump) startOf(number uint64) (_ fileStart, err error) {
	if d.start.number != number {
		d.start, err = d.s.startOf(d.ctx, number)
	}
	return d.start, err
}

// closeFile sends the rotate event that ends the current file and names the next file. It first
// waits until the local mysqld has executed the next file's first transaction. Otherwise the reader
// would learn of a file that SHOW BINARY LOGS does not list yet.
func (d *dump) closeFile(next journal.Files) error {
	start, err := d.startOf(next.Number)
	if err == nil && next.End > next.Start() && start.gtid.GNO != 0 {
		err = d.awaitApplied(d.ctx, start.gtid)
	}
	if err != nil {
		return err
	}
	return d.out.event(closingEvent(next.Number, d.s.o.ServerID, start.committed, d.last.get().Pos))
}

// withoutChecksum removes the checksum from an event. It is used for the first event of a dump,
// because the reader receives that event before any format description has announced checksums.
func withoutChecksum(event []byte) []byte {
	event = event[:len(event)-binlog.ChecksumSize]
	event[9] -= binlog.ChecksumSize // adjust only the lowest byte of the size, which is enough because the event is short
	return event
}

// File implements journal.Visitor.
func (d *dump) File(f journal.Files) error {
	want := d.r.from
	// The file that the reader requested ends here, and the dump has not reached the requested
	// start position. That position is valid only if it is exactly the end of the file.
	if !d.begun && want.File == d.file.Number {
		if end := d.last.get().Pos; want.Pos != end && want.Pos != end+closingSize(f.Number) {
			return fatal("Client requested source to start replication from position > file size")
		}
		if want.Pos > d.last.get().Pos { // the reader already has the file's final rotate event, so it continues in the next file
			d.r.from = journal.Position{File: f.Number, Pos: uint64(binlog.MagicSize)}
			want = d.r.from
		} else if err := d.begin(want.Pos); err != nil {
			return err
		}
	}
	if d.begun {
		if err := d.closeFile(f); err != nil {
			return err
		}
	}
	d.file = f
	d.last.set(journal.Position{File: f.Number, Pos: f.Start()})
	switch {
	case d.begun, f.Number == want.File && want.Pos < f.Start():
		return d.begin(uint64(binlog.MagicSize))
	case f.Number > want.File:
		return fatal("%s: there is no %s", noFile, journal.FileName(want.File))
	}
	return nil
}
