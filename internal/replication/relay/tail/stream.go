package tail

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/semisync"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// errStreamEnded means that the server ended the dump without an error.
var errStreamEnded = errors.New("server ended the dump")

// packetHead is the size of the prefix of an event: packet header, OK byte and semi-sync header.
const packetHead = wire.HeaderSize + 1 + semisync.HeaderSize

// maxControl limits the size of the events that are buffered in full: GTID, rotate, heartbeat,
// format description and previous-GTIDs events. A previous-GTIDs event can be large if the server's
// GTID set has very many intervals.
const maxControl = 64 << 20

// mode determines how the events of the current transaction are handled.
type mode uint8

const (
	between  mode = iota // no transaction is being read
	grouping             // events are collected into a Transactions value
	chunking             // events are split into Chunk values
	skipping             // events are discarded, because the transaction was already proposed
)

// stream reads the events of one dump. Event bytes are copied from the socket's buffer directly
// into the log value.
type stream struct {
	ctx  context.Context
	t    *Tail
	br   *bufio.Reader
	conn net.Conn // the connection from which br reads

	group groupCommit

	frame   int  // bytes of the current frame that are not read yet
	more    bool // the current frame has the maximum size, so another follows
	control []byte

	file string
	pos  uint64 // end position of the newest event in the current binary log file

	mode mode
	txn  entry.Txn
	left uint64 // bytes of the transaction that are not read yet

	bl        entry.Builder
	end       semisync.Position // end position of the newest whole transaction in the builder
	amendment Amendment         // the changes to make to the current transaction
	offset    uint64            // offset, within its transaction, of the chunk in the builder
}

func newStream(ctx context.Context, t *Tail, conn net.Conn, br *bufio.Reader) *stream {
	return &stream{ctx: ctx, t: t, conn: conn, br: br, group: newGroupCommit(t.o.Saturated)}
}

// first reads the first packet of a dump, which shows whether the server treats the connection as a
// semi-synchronous replica.
func (s *stream) first() error { return s.next() }

// run reads events until the connection ends or an error occurs.
func (s *stream) run() error {
	if s.t.o.Amender != nil {
		s.t.o.Amender.Reconnected()
	}
	for {
		if s.idle() && !s.awaitMore() {
			// Propose the transactions collected so far. Transactions that arrive while this group
			// is being replicated form a later group.
			if err := s.proposeGroup(); err != nil {
				return err
			}
		}
		if err := s.next(); err != nil {
			return err
		}
	}
}

// idle reports whether complete transactions are waiting to be proposed and no further event has
// arrived.
func (s *stream) idle() bool {
	return s.mode == between && s.bl.Started() && s.br.Buffered() < packetHead+binlog.HeaderSize
}

// awaitMore waits briefly for another event, so that more transactions can share one log value. It
// reports whether an event arrived. The type groupCommit decides how long to wait.
func (s *stream) awaitMore() bool {
	for now := time.Now(); s.group.waits(now, len(s.bl.Txns())); now = time.Now() {
		if s.conn.SetReadDeadline(now.Add(groupRecheck)) != nil {
			return false
		}
		_, err := s.br.Peek(packetHead + binlog.HeaderSize)
		if s.conn.SetReadDeadline(time.Time{}) != nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return err == nil // an error can be ignored here, because the next read returns it again
		}
	}
	return false
}

// next reads one event.
func (s *stream) next() error {
	h, err := s.header()
	if err != nil {
		return err
	}
	if s.mode != between {
		return s.readTxnEvent(h)
	}
	switch h.Type {
	case binlog.GTID, binlog.GTIDTagged:
		return s.beginTxn(h)
	case binlog.Rotate:
		event, err := s.readEvent(h)
		if err != nil {
			return err
		}
		if s.file, s.pos, err = binlog.ParseRotate(event); err != nil {
			return fmt.Errorf("read dump: %w", err)
		}
		return nil
	case binlog.FormatDescription, binlog.PreviousGTIDs, binlog.Stop:
		return s.discard(h)
	case binlog.Heartbeat, binlog.HeartbeatV2:
		return s.heartbeat(h)
	}
	if h.Flags&binlog.FlagIgnorable != 0 {
		return s.discard(h)
	}
	return fmt.Errorf("read dump: %w: %v event at %s:%d is outside a transaction with a GTID", ErrUnsuitableMaster, h.Type, s.file, h.LogPos)
}

// header reads and discards the packet headers that precede an event (see packetHead). It returns
// the parsed event header, whose bytes remain in the read buffer.
func (s *stream) header() (binlog.Header, error) {
	b, err := s.br.Peek(wire.HeaderSize + 1)
	if err != nil {
		return binlog.Header{}, fmt.Errorf("read dump: %w", err)
	}
	n := int(b[0]) | int(b[1])<<8 | int(b[2])<<16
	if n == 0 || b[wire.HeaderSize] != wire.MarkOK || n < packetHead-wire.HeaderSize+binlog.HeaderSize {
		return binlog.Header{}, s.notAnEvent(n)
	}
	if b, err = s.br.Peek(packetHead + binlog.HeaderSize); err != nil {
		return binlog.Header{}, fmt.Errorf("read dump: %w", err)
	}
	if _, err = semisync.ParseHeader(b[wire.HeaderSize+1:]); err != nil {
		return binlog.Header{}, fmt.Errorf("read dump: %w: the server does not treat the agent as a semi-synchronous replica: %w", ErrUnsuitableMaster, err)
	}
	h, err := binlog.ParseHeader(b[packetHead:])
	if err != nil {
		return binlog.Header{}, fmt.Errorf("read dump: %w", err)
	}
	_, _ = s.br.Discard(packetHead) // cannot fail, because the bytes were already peeked
	s.frame, s.more = n-(packetHead-wire.HeaderSize), n == wire.MaxPayload
	if (!s.more && int(h.Size) != s.frame) || (s.more && int(h.Size) < s.frame) {
		return binlog.Header{}, fmt.Errorf("read dump: event of %d bytes in a packet of %d: %w", h.Size, n, relay.ErrProtocol)
	}
	return h, nil
}

// notAnEvent reads a packet that is not a binary log event. A packet of this kind ends the dump.
func (s *stream) notAnEvent(n int) error {
	b := make([]byte, wire.HeaderSize+min(n, 1024))
	if _, err := io.ReadFull(s.br, b); err != nil {
		return fmt.Errorf("read dump: %w", err)
	}
	b = b[wire.HeaderSize:]
	switch {
	case wire.IsEOF(b):
		return errStreamEnded
	case len(b) > 0 && b[0] == wire.MarkERR:
		err := parseServerError(b)
		if e := (*wire.Error)(nil); errors.As(err, &e) && e.Code == wire.CodeCannotSendBinlog {
			// The server reports a fatal error: the binary logs were purged, or another connection
			// used this replica's UUID.
			return fmt.Errorf("read dump: %w: %w", ErrUnsuitableMaster, err)
		}
		return fmt.Errorf("read dump: %w", err)
	}
	return fmt.Errorf("read dump: packet of %d bytes is not an event: %w", n, relay.ErrProtocol)
}

// read fills p with the next bytes of the event, across frame boundaries.
func (s *stream) read(p []byte) error {
	for len(p) > 0 {
		if s.frame == 0 {
			if err := s.nextFrame(); err != nil {
				return err
			}
		}
		n := min(len(p), s.frame)
		if _, err := io.ReadFull(s.br, p[:n]); err != nil {
			return fmt.Errorf("read dump: %w", err)
		}
		s.frame -= n
		p = p[n:]
	}
	return nil
}

func (s *stream) nextFrame() error {
	if !s.more {
		return fmt.Errorf("read dump: event continues after its last frame: %w", relay.ErrProtocol)
	}
	var head [wire.HeaderSize]byte
	if _, err := io.ReadFull(s.br, head[:]); err != nil {
		return fmt.Errorf("read dump: %w", err)
	}
	s.frame = int(head[0]) | int(head[1])<<8 | int(head[2])<<16
	s.more = s.frame == wire.MaxPayload
	return nil
}

// endEvent verifies that the packet ends with the event, and advances the position.
func (s *stream) endEvent(h binlog.Header) error {
	if s.more && s.frame == 0 {
		if err := s.nextFrame(); err != nil {
			return err
		}
	}
	if s.frame != 0 || s.more {
		return fmt.Errorf("read dump: %d bytes after an event: %w", s.frame, relay.ErrProtocol)
	}
	if h.LogPos != 0 && h.Flags&binlog.FlagArtificial == 0 {
		s.moveTo(h.LogPos)
	}
	return nil
}

// moveTo updates the 64-bit binary log position from an event header's end_log_pos, which holds
// only the low 32 bits. The high bits can be inferred, because positions only increase within a
// file.
func (s *stream) moveTo(low uint32) {
	pos := s.pos&^0xffffffff | uint64(low)
	if pos < s.pos {
		pos += 1 << 32
	}
	s.pos = pos
}

// readEvent reads an entire small event into a reused buffer.
func (s *stream) readEvent(h binlog.Header) ([]byte, error) {
	if h.Size > maxControl {
		return nil, fmt.Errorf("read dump: %v event of %d bytes, limit %d: %w", h.Type, h.Size, maxControl, relay.ErrProtocol)
	}
	if cap(s.control) < int(h.Size) {
		s.control = make([]byte, h.Size)
	}
	event := s.control[:h.Size]
	if err := s.read(event); err != nil {
		return nil, err
	}
	return event, s.endEvent(h)
}

func (s *stream) discard(h binlog.Header) error {
	for left := int(h.Size); left > 0; {
		if s.frame == 0 {
			if err := s.nextFrame(); err != nil {
				return err
			}
		}
		n, err := s.br.Discard(min(left, s.frame))
		if err != nil {
			return fmt.Errorf("read dump: %w", err)
		}
		s.frame -= n
		left -= n
	}
	return s.endEvent(h)
}

// heartbeat reads a heartbeat event. Only a version 2 heartbeat updates the position, because only
// that version carries all 64 bits of the position.
func (s *stream) heartbeat(h binlog.Header) error {
	h.LogPos = 0
	event, err := s.readEvent(h)
	if err != nil {
		return err
	}
	file, pos, err := binlog.ParseHeartbeat(event)
	if err != nil {
		return fmt.Errorf("read dump: %w", err)
	}
	if h.Type == binlog.HeartbeatV2 && file == s.file && pos > s.pos {
		s.pos = pos
	}
	return nil
}

// parseServerError reads the payload of an error packet.
func parseServerError(b []byte) error {
	if e, ok := wire.ParseError(b); ok {
		return e
	}
	return fmt.Errorf("parse error packet: %w", relay.ErrProtocol)
}
