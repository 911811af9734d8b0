// Package journal interprets the chosen Paxos log as a history of MySQL transactions.
//
// A Journal follows the log and maintains the state derived from it: the current epoch, the
// executed GTID set, the replicated settings, undecided XA transactions, disabled scheduled events
// and the cluster's binary log coordinates. A Base is a copy of that state, which replaces a
// trimmed prefix of the log. A Snapshot lets a restart skip most of the remaining log. A Cursor
// reads the log for a replica, and a Reader reads it by binary log position.
//
// A Transactions or Chunk value is valid only if its epoch and node match the latest Epoch value
// before it; otherwise it is void. An Epoch value is valid only if its number is higher than the
// current epoch's number. A new epoch discards an unfinished chunked transaction. These rules
// depend only on the log, so all members derive the same state.
//
// The package never writes to the log and does not connect to MySQL; see packages relay/tail
// and relay/source.
package journal

import (
	"context"

	"github.com/phxsql/phxsql/paxos"
)

// Log is the read interface of the chosen log.
type Log interface {
	// Chosen is the newest instance that is chosen and can be read.
	Chosen() paxos.Instance
	// WaitChosen returns when Chosen is at least i, or with the context's
	// error.
	WaitChosen(ctx context.Context, i paxos.Instance) error
	// Read returns the entry at a chosen instance, which must be at least First. The entry's data
	// is immutable.
	Read(i paxos.Instance) (paxos.Entry, error)
	// First is the oldest instance that is kept.
	First() paxos.Instance
}
