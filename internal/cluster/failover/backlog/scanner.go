package backlog

import (
	"context"
	"io"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// maxLong limits the number of long transactions that a scanner remembers. At the limit, the
// scanner pauses until the applier has executed some of those transactions.
const maxLong = 1000

// scanner reads the log ahead of the applier, to find pending transactions that will take long to
// apply. It reads each log entry only once.
type scanner struct {
	inspector
	log    journal.Log
	reader *journal.Transactions
	next   paxos.Instance
	last   gtid.GTID // the newest pending transaction that was read
	long   []*transaction
}

func newScanner(j *journal.Journal, log journal.Log, executed *gtid.Set) (*scanner, error) {
	base, err := j.Locate(executed)
	if err != nil {
		return nil, err
	}
	return &scanner{log: log, reader: journal.NewTransactions(log, base), next: base.Next}, nil
}

// advance forgets the transactions that the server has executed, and continues reading the log
// until ctx ends. It reports whether it has reached the end of the log. After an error, the scanner
// must be discarded.
func (s *scanner) advance(ctx context.Context, executed *gtid.Set) (complete bool, err error) {
	s.long = slices.DeleteFunc(s.long, func(t *transaction) bool { return executed.Contains(t.gtid) })
	return s.read(ctx, executed, false, maxLong)
}

// oldest describes the first pending transaction, even if that transaction is small. It must be
// called on a new scanner. It returns nil if no transaction is pending, or if ctx ends first.
func (s *scanner) oldest(ctx context.Context, executed *gtid.Set) (*transaction, error) {
	if _, err := s.read(ctx, executed, true, 1); err != nil || len(s.long) == 0 {
		return nil, err
	}
	return s.long[0], nil
}

func (s *scanner) read(ctx context.Context, executed *gtid.Set, first bool, limit int) (complete bool, err error) {
	visit := func(g gtid.GTID, events io.Reader) error {
		if executed.Contains(g) {
			return nil
		}
		t, err := s.inspect(events, first && len(s.long) == 0)
		if t != nil {
			t.previous = s.last
			s.long = append(s.long, t)
		}
		s.last = g
		return err
	}
	for end := s.log.Chosen(); s.next <= end; s.next++ {
		if ctx.Err() != nil || len(s.long) >= limit {
			return false, nil //nolint:nilerr // the time budget is used up
		}
		if err := s.reader.At(s.next, visit); err != nil {
			return false, err
		}
	}
	return true, nil
}

// isNext reports whether the server has executed all transactions that precede this transaction.
func (t *transaction) isNext(executed *gtid.Set) bool {
	return t.previous == gtid.GTID{} || executed.Contains(t.previous)
}
