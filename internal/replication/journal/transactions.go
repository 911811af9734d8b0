package journal

import (
	"io"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Transactions reads the transactions of a log that count, in order. It is not for several
// goroutines at once.
type Transactions struct{ walk walk }

// NewTransactions returns a reader that begins at base.Next.
func NewTransactions(log Log, base Base) *Transactions {
	return &Transactions{walk{log: log, fold: fold{epoch: base.Epoch}}}
}

// At hands to pass each transaction that counts and is complete at instance i, with its events.
// It must be called for every instance, in order. The events are valid during the call.
func (t *Transactions) At(i paxos.Instance, pass func(gtid.GTID, io.Reader) error) error {
	return t.walk.step(i, pass)
}
