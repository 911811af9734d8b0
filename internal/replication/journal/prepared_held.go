package journal

import (
	"context"
	"fmt"
	"io"
	"sort"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
)

// Prepared returns the XA transactions that must be in the prepared state on a server with the
// given executed GTID set. The result maps each XID to the GTID of its XA PREPARE. Prepared returns
// ErrLogBehind if the log does not yet contain all transactions of the set.
func Prepared(ctx context.Context, j *Journal, have *gtid.Set) (map[string]gtid.GTID, error) {
	if err := j.WaitThrough(ctx, j.log.Chosen()); err != nil {
		return nil, err
	}
	if !j.Contains(have) {
		return nil, fmt.Errorf("find prepared XA transactions: %w", ErrLogBehind)
	}
	at, ordered := beforeUndecided(j, have)
	gaps, open := newGaps(have, ordered, at.executed), map[string]gtid.GTID{}
	var xa queryevent.XAReader
	defer xa.Close()
	pass := func(g gtid.GTID, events io.Reader) error {
		if !gaps.has(g) {
			return nil
		}
		id, kind, err := xa.Read(events)
		delete(open, id)
		if kind == queryevent.XAPrepared {
			open[id] = g
		}
		return err
	}
	w := walk{log: j.log, classifier: at.classifier, voided: Voided(j)}
	for i, end := at.next, j.Through(); i <= end && gaps.within(); i++ {
		err := ctx.Err()
		if err == nil {
			err = w.step(i, pass)
		}
		if err != nil {
			return nil, fmt.Errorf("find prepared XA transactions at instance %d: %w", i, err)
		}
	}
	return open, nil
}

// beforeUndecided returns the checkpoint at which to start scanning the log for the XA transactions
// that are prepared on a server. The parameter have is the server's GTID set. The checkpoint
// precedes all XA PREPAREs of those transactions, and also the last transaction that the server has
// executed. The second result is the server's GTID set without empty and errant transactions; see
// Journal.orderedGTIDs.
func beforeUndecided(j *Journal, have *gtid.Set) (checkpoint, *gtid.Set) {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	list, ordered := j.index.list, j.orderedGTIDs(have)
	n := max(0, sort.Search(len(list), func(i int) bool { return list[i].executed.ContainsSet(ordered) })-1)
	for undecided := list[n].undecided; undecided != 0 && n > 0 && list[n].next > undecided; {
		n--
	}
	for n < len(list)-1 && list[n].next < first {
		n++
	}
	return list[n], ordered
}
