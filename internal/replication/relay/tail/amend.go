package tail

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/replication/entry"
)

// ErrRefused means that a transaction was rejected, because followers would be unable to reproduce
// it. The transaction is never proposed, so the master's mysqld must be killed to roll it back.
var ErrRefused = errors.New("a transaction cannot be replicated, and is rolled back")

// Amender adds information to a master's transactions. Followers need this information, but MySQL
// does not log it.
type Amender interface {
	// Amend is called while a transaction waits to commit. It receives the events that follow the
	// GTID event, and must not modify them. The last argument is false if these events are only the
	// first part of the transaction. An error rejects the transaction.
	Amend(ctx context.Context, events []byte, whole bool) (Amendment, error)
	// Reconnected is called each time the Tail connects to the master's mysqld. mysqld then resends
	// all transactions that have not been proposed for the log, so Amend may see a transaction a
	// second time.
	Reconnected()
}

// Amendment is a change to a transaction. The zero value changes nothing.
type Amendment struct {
	// Events, if not nil, holds the replacement for the events that Amend received.
	Events []byte
	// Growth is the number of bytes by which the whole transaction grows.
	Growth int
	// Rest is used for a transaction that is split into chunks, of which Amend receives only the
	// first. If Rest is set, it rewrites each of the later chunks. The returned bytes are valid
	// until the next call.
	Rest func(part []byte) ([]byte, error)
	// Observe, if set, inspects a transaction that is split into chunks. It receives each chunk
	// except the first, before any rewriting. An error rejects the transaction.
	Observe func(part []byte, last bool) error
}

// amend lets the Amender add information to the current transaction. It passes the transaction's
// events that have been read so far. The parameter whole is false if more events follow.
func (s *stream) amend(whole bool) error {
	s.amendment = Amendment{}
	if s.t.o.Amender == nil {
		return nil
	}
	a, err := s.t.o.Amender.Amend(s.ctx, binlog.AfterGTID(s.bl.Open()), whole)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	s.amendment = a
	if a.Events == nil {
		return nil
	}
	return s.replaceEvents(a.Events, a.Growth)
}

// replaceEvents replaces the events that have been collected after the GTID event. The whole
// transaction grows by the given number of bytes.
func (s *stream) replaceEvents(with []byte, growth int) error {
	events := s.bl.Open()
	head := events[:len(events)-len(binlog.AfterGTID(events))]
	size := int(s.txn.Size) - len(head) + growth
	amended, ok := binlog.AppendWithLength(nil, head, size)
	if !ok {
		return fmt.Errorf("%w: GTID event of transaction %v: %w", ErrRefused, s.txn.GTID, binlog.ErrMalformed)
	}
	s.txn.Size = uint64(len(amended) + size)
	s.bl.Replace(amended, with)
	return nil
}

// amendChunk applies the Amender's changes to the transaction chunk that the entry builder
// currently holds.
func (s *stream) amendChunk(last bool) error {
	if s.offset == 0 {
		if err := s.amend(last); err != nil {
			return err
		}
	} else if err := s.amendRest(last); err != nil {
		return fmt.Errorf("%w: %w", ErrRefused, err)
	}
	if end := s.offset + uint64(s.bl.Len()); end > s.txn.Size || last != (end == s.txn.Size) {
		return fmt.Errorf("%w: amended transaction %v has an unexpected size: %w", ErrRefused, s.txn.GTID, entry.ErrMalformed)
	}
	return nil
}

func (s *stream) amendRest(last bool) error {
	if s.amendment.Observe != nil {
		if err := s.amendment.Observe(s.bl.Open(), last); err != nil {
			return err
		}
	}
	if s.amendment.Rest == nil {
		return nil
	}
	part, err := s.amendment.Rest(s.bl.Open())
	s.bl.Replace(part)
	return err
}
