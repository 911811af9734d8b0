package journal

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// VoidKey is the setting that holds the GTID set of voided (canceled) transactions. A voided
// transaction is still in the log, but every reader of the log gets an empty transaction in its
// place. Transactions are voided during an import from an external server: if no member can apply a
// transaction, the import voids that transaction and the ones that follow it in the log.
//
// The change of this setting always comes later in the log than the transactions that it voids. The
// set only grows.
const VoidKey Key[string] = "follow.void"

// ErrVoided means that a Reader cannot continue, because an import has since canceled transactions
// that the Reader has already delivered; see VoidKey.
var ErrVoided = errors.New("transactions that this reader has received were voided, " +
	"because the cluster could not apply them during an import; take a new snapshot")

func voidedOf(s *Settings) *gtid.Set {
	set, err := gtid.ParseSet(VoidKey.Get(s))
	if err != nil {
		return &gtid.Set{} // treat an unreadable setting as empty; the server then stops at the first transaction that it cannot apply
	}
	return set
}

// Voided returns the transactions that an import has canceled because they could not be applied, as
// far as the journal has read the log; see VoidKey. The caller must not change the set.
func Voided(j *Journal) *gtid.Set {
	if set := j.voided.Load(); set != nil {
		return set
	}
	return &gtid.Set{}
}

// Voided reports whether an import has canceled the given transaction; see VoidKey.
func (c *Cursor) Voided(g gtid.GTID) bool { return Voided(c.journal).Contains(g) }

// undoVoided corrects the journal's state after an import has canceled transactions that the
// journal has already processed; see VoidKey. It recomputes the disabled scheduled events and the
// prepared XA transactions, both in the current state and in the checkpoints. For this, a second
// journal rereads the affected part of the log and ignores the canceled transactions. The argument
// holds all transactions canceled so far. The caller holds j.advancing, but not j.mu.
func (j *Journal) undoVoided(voided *gtid.Set) error {
	if j.ignored.ContainsSet(voided) {
		return nil
	}
	list, affected := j.checkpointsToReplay(voided.Minus(j.ignored))
	replay := New(j.log, list[0].base(), slog.New(slog.DiscardHandler))
	defer replay.xa.Close()
	replay.ignored = voided
	corrected := map[paxos.Instance]checkpoint{}
	for i := list[0].next; i < j.next; i++ {
		if err := replay.step(i); err != nil {
			return err
		}
		if affected < len(list) && list[affected].next == i+1 {
			corrected[i+1] = checkpoint{disabled: replay.disabled, undecided: replay.undecided()}
			affected++
		}
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.ignored = voided
	j.disabled = replay.disabled
	j.open = replay.open
	for n := range j.index.list {
		c := &j.index.list[n]
		if now, ok := corrected[c.next]; ok {
			c.disabled, c.undecided = now.disabled, now.undecided
		}
	}
	return nil
}

// checkpointsToReplay returns the checkpoints of the part of the log that must be reread after an
// import has canceled (voided) the given transactions; see VoidKey. The first checkpoint precedes
// the voided transactions, and also the XA PREPAREs that were still undecided before them. If the
// log is trimmed beyond that point, the first checkpoint is the oldest untrimmed one. The
// checkpoints in list[affected:] come after a voided transaction, and must be corrected.
func (j *Journal) checkpointsToReplay(voided *gtid.Set) (list []checkpoint, affected int) {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	list = j.index.list
	for len(list) > 1 && list[0].next < first {
		list = list[1:]
	}
	affected = len(list)
	for affected > 1 && !voided.Minus(list[affected-1].executed).Equal(voided) {
		affected--
	}
	n := affected - 1
	for undecided := list[n].undecided; undecided != 0 && n > 0 && list[n].next > undecided; {
		n--
	}
	return slices.Clone(list[n:]), affected - n
}

// emptyReplacement returns an empty transaction to send in place of a voided transaction. The
// argument holds the first events of the voided transaction.
func emptyReplacement(events []byte) ([]byte, error) {
	event, _, err := binlog.CutGTID(events)
	if err != nil {
		return nil, err
	}
	at, err := binlog.CommitTime(event)
	if err != nil {
		at = time.Unix(int64(event.Header().Timestamp), 0)
	}
	return queryevent.EmptyReplacement(event, at)
}

// Missing is a transaction in the log that a server lacks.
type Missing struct {
	GTID     gtid.GTID
	Instance paxos.Instance
	Events   []byte // the transaction's events; for a chunked transaction, only the first chunk
}

// FirstMissing returns the first transaction in the log that is not in a server's executed set.
func FirstMissing(j *Journal, executed *gtid.Set) (m Missing, found bool, err error) {
	err = eachMissing(j, executed, func(c *Cursor, v *entry.Value, g gtid.GTID, events []byte) (bool, error) {
		var err error
		if v.Kind == entry.Chunk {
			events, err = c.Chunks().Next()
		}
		m, found = Missing{GTID: g, Instance: c.Next() - 1, Events: bytes.Clone(events)}, true
		return false, err
	})
	return m, found, err
}

// MissingFrom returns the GTIDs of all transactions in the log that a server has not executed. It
// returns an error unless the earliest of these transactions has the GTID first.
func MissingFrom(j *Journal, executed *gtid.Set, first gtid.GTID) (*gtid.Set, error) {
	set := &gtid.Set{}
	err := eachMissing(j, executed, func(_ *Cursor, _ *entry.Value, g gtid.GTID, _ []byte) (bool, error) {
		if set.Empty() && g != first {
			return false, errors.New("the server lacks an earlier transaction: " + g.String())
		}
		set.Add(g)
		return true, nil
	})
	return set, err
}

func eachMissing(j *Journal, executed *gtid.Set, visit func(*Cursor, *entry.Value, gtid.GTID, []byte) (more bool, err error)) error {
	c, err := Resume(j, executed)
	if err != nil {
		return err
	}
	for end := j.log.Chosen(); c.Next() <= end; {
		v, err := c.Read()
		if err != nil {
			return err
		}
		if v == nil {
			continue
		}
		rest := v.Events
		for _, t := range v.Txns {
			events := rest[:min(t.Size, uint64(len(rest)))]
			rest = rest[len(events):]
			if executed.Contains(t.GTID) {
				continue
			}
			if more, err := visit(c, v, t.GTID, events); !more || err != nil {
				return err
			}
		}
	}
	return nil
}
