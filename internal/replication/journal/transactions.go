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
	return &Transactions{walk{log: log, fold: fold{epoch: base.Epoch}}}
}

// At calls pass for each valid transaction that is complete at instance i. It must be called for
// every instance, in order. The events can be read only during the call.
func (t *Transactions) At(i paxos.Instance, pass func(gtid.GTID, io.Reader) error) error {
	return t.walk.step(i, pass)
}
