package journal

import (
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
