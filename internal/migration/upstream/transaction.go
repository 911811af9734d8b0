package upstream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// Types of events that are looked at here, beside those of package binlog.
const (
	intVar       binlog.Type = 5
	random       binlog.Type = 13
	userVar      binlog.Type = 14
	beginLoad    binlog.Type = 17
	executeLoad  binlog.Type = 18
	incident     binlog.Type = 26
	maxStatement             = 64 << 20 // bytes of a statement; a larger one is refused
)

// ErrUnfit says that the server writes what the members could not execute. Only another copy goes
// on behind it.
var ErrUnfit = errors.New("the server's binary log has what no member could execute")

// transaction is one of the server's transactions while its events arrive.
type transaction struct {
	gtid     []byte             // its GTID event, whole, with a checksum; of an older server, made from it
	tx       binlog.Transaction // what that says; without a GTID the number is 0
	serverID uint32
	at       time.Time // when it was committed
	left     uint64    // bytes that are still to come; 0: the server does not say it

	open     bool // it has a BEGIN
	ended    bool
	complete bool      // all of it is here
	system   bool      // it changes the server's own tables
	user     bool      // it changes others, or may
	leftOut  [2]string // a statement that was left out, and why
	empty    bool      // a statement of it was left out: nothing of it is executed

	body spool
}

// eventReader reads events and puts whole transactions together.
type eventReader struct {
	p        packets
	checksum bool // the server's events have one
	trusted  bool // the server is a cluster like this one: members can execute its statements
	dir      string
	txn      *transaction
}

// header reads the first part of an event, and returns the bytes too.
func (r *eventReader) header() (binlog.Header, []byte, error) {
	if err := r.p.next(); err != nil {
		return binlog.Header{}, nil, err
	}
	head := make([]byte, binlog.HeaderSize)
	if _, err := io.ReadFull(&r.p, head); err != nil {
		return binlog.Header{}, nil, fmt.Errorf("read event: %w", err)
	}
	h, err := binlog.ParseHeader(head)
	return h, head, err
}

// size is how many bytes of an event follow its header, without a checksum.
func (r *eventReader) size(h binlog.Header) (int, error) {
	n := int(h.Size) - binlog.HeaderSize
	if r.checksum {
		n -= binlog.ChecksumSize
	}
	if n < 0 {
		return 0, fmt.Errorf("read event: %v of %d bytes: %w", h.Type, h.Size, binlog.ErrMalformed)
	}
	return n, nil
}

// raw reads a small event as it came.
func (r *eventReader) raw(h binlog.Header, head []byte) ([]byte, error) {
	if h.Size > maxAnswer {
		return nil, fmt.Errorf("read event: %v of %d bytes: %w", h.Type, h.Size, errProtocol)
	}
	event := append(make([]byte, 0, h.Size), head...)[:h.Size]
	if _, err := io.ReadFull(&r.p, event[len(head):]); err != nil {
		return nil, fmt.Errorf("read event: %w", err)
	}
	return event, r.p.ended()
}

// whole reads an event to its end and returns it with a checksum, whether the server has any or
// not.
func (r *eventReader) whole(h binlog.Header, head []byte) ([]byte, error) {
	if h.Size > maxStatement {
		return nil, fmt.Errorf("%w: %v of %d bytes, limit %d", ErrUnfit, h.Type, h.Size, maxStatement)
	}
	n, err := r.size(h)
	if err != nil {
		return nil, err
	}
	// Memory is taken as the bytes arrive, not by the size that the header claims.
	var got bytes.Buffer
	got.Grow(len(head) + min(n, 64<<10) + binlog.ChecksumSize)
	_, _ = got.Write(head) // never fails
	if _, err := io.CopyN(&got, &r.p, int64(n)); err != nil {
		return nil, fmt.Errorf("read event: %w", err)
	}
	event := got.Bytes()
	binary.LittleEndian.PutUint32(event[9:], uint32(len(event)+binlog.ChecksumSize))
	sum := crc32.ChecksumIEEE(event)
	if err := r.verify(h, sum); err != nil {
		return nil, err
	}
	return binary.LittleEndian.AppendUint32(event, sum), r.p.ended()
}

// verify reads the server's checksum of an event, if it has one.
func (r *eventReader) verify(h binlog.Header, sum uint32) error {
	if !r.checksum {
		return nil
	}
	var own [binlog.ChecksumSize]byte
	if _, err := io.ReadFull(&r.p, own[:]); err != nil {
		return fmt.Errorf("read event: %w", err)
	}
	if binary.LittleEndian.Uint32(own[:]) != sum && h.Type != binlog.FormatDescription {
		return fmt.Errorf("read event: the checksum of a %v is wrong: %w", h.Type, binlog.ErrMalformed)
	}
	return nil
}

// pass brings an event of any size into the transaction, with a checksum.
func (r *eventReader) pass(h binlog.Header, head []byte) error {
	n, err := r.size(h)
	if err != nil {
		return err
	}
	binary.LittleEndian.PutUint32(head[9:], uint32(binlog.HeaderSize+n+binlog.ChecksumSize))
	sum := crc32.NewIEEE()
	_, _ = sum.Write(head) // never fails
	if _, err := r.txn.body.Write(head); err != nil {
		return err
	}
	if _, err := io.CopyN(io.MultiWriter(&r.txn.body, sum), &r.p, int64(n)); err != nil {
		return fmt.Errorf("read event: %w", err)
	}
	if err := r.verify(h, sum.Sum32()); err != nil {
		return err
	}
	if _, err := r.txn.body.Write(binary.LittleEndian.AppendUint32(nil, sum.Sum32())); err != nil {
		return err
	}
	return r.p.ended()
}

// begin takes the event with which a transaction begins.
func (r *eventReader) begin(h binlog.Header, head []byte) error {
	event, err := r.whole(h, head)
	if err != nil {
		return err
	}
	t := r.txn
	t.body.reset()
	*t = transaction{body: t.body, serverID: h.ServerID, at: time.Unix(int64(h.Timestamp), 0)}
	if h.Type == binlog.GTIDTagged {
		if t.tx, err = binlog.ParseGTID(event); err != nil {
			return err
		}
		t.gtid = event
	} else if t.tx, err = binlog.ParseOldGTID(event); err != nil {
		return err
	}
	if at, err := binlog.CommitTime(event); err == nil && at.Unix() > 0 {
		t.at = at
	}
	if t.tx.Length > uint64(h.Size) {
		t.left = t.tx.Length - uint64(h.Size)
	}
	return nil
}

// inside takes an event of the transaction. It reports true with the last one.
func (r *eventReader) inside(h binlog.Header, head []byte) (done bool, err error) {
	t := r.txn
	known := t.left > 0
	if known && uint64(h.Size) > t.left {
		return false, fmt.Errorf("read transaction %v: %v of %d bytes, %d are left: %w", t.tx.GTID, h.Type, h.Size, t.left, binlog.ErrMalformed)
	}
	if err := r.examine(h, head); err != nil {
		return false, err
	}
	if !known {
		return t.ended, nil
	}
	t.left -= uint64(h.Size)
	return t.left == 0, nil
}

// examine looks at an event on its way: what no member could execute is left out or refused.
func (r *eventReader) examine(h binlog.Header, head []byte) error {
	t := r.txn
	switch h.Type {
	case binlog.Query:
		return r.statement(h, head)
	case binlog.XID, binlog.XAPrepare:
		t.ended = true
	case binlog.TransactionPayload:
		t.user, t.ended = true, true
	case binlog.TableMap:
		event, err := r.whole(h, head)
		if err != nil {
			return err
		}
		if isSystem(mappedSchema(event)) {
			t.system = true
		} else {
			t.user = true
		}
		_, err = t.body.Write(event)
		return err
	case intVar, random, userVar, beginLoad, executeLoad:
		return fmt.Errorf("%w: %s", ErrUnfit, "a statement in place of the rows that it changes; binlog_format must be ROW in all sessions there")
	case incident:
		return fmt.Errorf("%w: %s", ErrUnfit, "it says that something is missing in it (an incident event)")
	}
	return r.pass(h, head)
}

// mappedSchema is the schema of the table that an event announces: number u48, flags u16, length
// u8, name.
func mappedSchema(event []byte) string {
	b := event[binlog.HeaderSize : len(event)-binlog.ChecksumSize]
	if len(b) < 9 || len(b) < 9+int(b[8]) {
		return ""
	}
	return string(b[9 : 9+int(b[8])])
}

// isSystem reports whether a schema belongs to each server itself. Members keep their own.
func isSystem(schema string) bool {
	switch strings.ToLower(schema) {
	case "mysql", "sys", "performance_schema", "information_schema":
		return true
	}
	return false
}

// finish returns the transaction's GTID event, and reports whether the events that were kept
// follow it. A transaction of which nothing is executed is whole: it keeps only its GTID.
func (t *transaction) finish(g gtid.GTID, fresh bool) (head []byte, withBody bool, err error) {
	tx := t.tx
	tx.GTID = g
	if fresh {
		// Nothing of what precedes it is known to the server's logical clock: members execute it
		// when all of that is done.
		tx.LastCommitted, tx.SequenceNumber = 0, 0
	}
	drop := t.empty || t.system && !t.user
	if t.gtid != nil { // it has a tag, and stays as it is
		if drop {
			head, err = queryevent.AppendEmpty(nil, t.gtid, t.serverID, t.at)
			return head, false, err
		}
		if tx.Length != uint64(len(t.gtid))+t.body.size {
			return nil, false, fmt.Errorf("%w: %v has a tag, and cannot be changed on its way; set binlog_checksum to CRC32 there", ErrUnfit, g)
		}
		return t.gtid, true, nil
	}
	for tx.Length = t.body.size; ; tx.Length = uint64(len(head)) + t.body.size {
		head = binlog.AppendGTID(nil, tx, t.serverID, t.at, 0)
		if tx.Length == uint64(len(head))+t.body.size {
			break
		}
	}
	if drop {
		head, err = queryevent.AppendEmpty(nil, head, t.serverID, t.at)
		return head, false, err
	}
	return head, true, nil
}
