package tail

import (
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// maxReusedQuery is the size of the largest query event that is read into the reused buffer.
const maxReusedQuery = 64 << 10

// readQuery adds a query event to the current transaction. It repairs the text that the master has
// logged inexactly, and rejects the transaction if that is impossible; see queryevent.RepairText.
func (s *stream) readQuery(h binlog.Header) error {
	event, err := s.readWholeQuery(h)
	if err != nil {
		return err
	}
	repaired, err := queryevent.RepairText(event)
	if err != nil {
		if s.t.o.Refuse != nil {
			message := "phxsql: the statement is rolled back: " + err.Error() + " (hint: use SET NAMES utf8mb4)"
			s.t.o.Refuse(queryevent.Connection(event), &wire.Error{Code: wire.CodeNotSupported, State: "42000", Message: message})
		}
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if repaired == nil {
		return s.collect(event)
	}
	if err := s.resize(len(repaired) - len(event)); err != nil {
		return err
	}
	return s.collect(repaired)
}

func (s *stream) readWholeQuery(h binlog.Header) ([]byte, error) {
	if h.Size <= maxReusedQuery {
		return s.readEvent(h)
	}
	event := make([]byte, h.Size)
	if err := s.read(event); err != nil {
		return nil, err
	}
	return event, s.endEvent(h)
}

// resize changes the size of the current transaction, also in its GTID event. That is possible
// only until its first chunk is proposed.
func (s *stream) resize(growth int) error {
	if growth == 0 {
		return nil
	}
	if s.mode == chunking && s.offset > 0 {
		return fmt.Errorf("%w: transaction %v is too large for its statement to be repaired", ErrRefused, s.txn.GTID)
	}
	return s.replaceEvents(slices.Clone(binlog.AfterGTID(s.bl.Open())), growth)
}

// payloadRepairer repairs the query events of a decompressed transaction, such as its savepoints,
// and passes all events on.
type payloadRepairer struct {
	out     func([]byte) error
	split   binlog.Splitter
	query   []byte // the part of a query event that has arrived; empty within other events
	changed bool
}

// write takes the next bytes of the events.
func (p *payloadRepairer) write(b []byte) error { return p.split.Split(b, p.head, p.body) }

func (p *payloadRepairer) head(h binlog.Header, head []byte) error {
	if h.Type != binlog.Query {
		return p.out(head)
	}
	p.query = append(p.query, head...)
	return nil
}

func (p *payloadRepairer) body(b []byte) error {
	if len(p.query) == 0 {
		return p.out(b)
	}
	p.query = append(p.query, b...)
	if len(b) < int(p.split.Left()) {
		return nil
	}
	event := p.query
	p.query = p.query[:0]
	repaired, err := queryevent.RepairText(event)
	switch {
	case err != nil:
		return err
	case repaired == nil:
		return p.out(event)
	case len(repaired) != len(event):
		return fmt.Errorf("repair a compressed statement: %w", queryevent.ErrUnconvertible)
	}
	p.changed = true
	return p.out(repaired)
}
