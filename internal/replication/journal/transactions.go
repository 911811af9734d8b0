package journal

import (
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Transactions reads the valid transactions of a log in order. It is not safe for concurrent use.
type Transactions struct{ walk walk }

// NewTransactions returns a reader that begins at base.Next.
func NewTransactions(log Log, base Base) *Transactions {
	return &Transactions{walk{log: log, classifier: classifier{epoch: base.Epoch}}}
}

// At calls the callback for each valid transaction that ends at instance i. At must be called for
// every instance, in order. The transaction's events can be read only during the callback.
func (t *Transactions) At(i paxos.Instance, pass func(gtid.GTID, io.Reader) error) error {
	return t.walk.step(i, pass)
}

// Between calls pass for each valid transaction that ends after one log position, and at or before
// another. The journal must have processed that position. The transaction's events can be read only
// during the callback.
func Between(j *Journal, after, through uint64, pass func(position uint64, events io.Reader) error) error {
	scan, err := scanAfter(j, paxos.Instance(after))
	if err != nil {
		return err
	}
	for i := scan.from; i <= paxos.Instance(through); i++ {
		err := scan.walk.step(i, func(_ gtid.GTID, events io.Reader) error {
			if i <= paxos.Instance(after) {
				return nil
			}
			return pass(uint64(i), events)
		})
		if err != nil {
			return fmt.Errorf("read the transactions of instance %d: %w", i, err)
		}
	}
	return nil
}
