package journal

import (
	"cmp"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// Cursor reads the log for one replica and tracks the gaps in the replica's GTID set. It is not safe
// for concurrent use.
type Cursor struct {
	journal    *Journal
	log        Log
	start      checkpoint
	forgotten  *gtid.Set
	gaps       gaps
	next       paxos.Instance
	classifier classifier
	settings   *Settings
	value      entry.Value
}

// Point is a log instance, with the epoch and the settings that are in effect there.
type Point struct {
	Instance paxos.Instance
	Epoch    paxos.Instance // the instance that began the epoch
	Settings *Settings
}

// Resume returns a cursor positioned at or before the first transaction that is missing from a
// replica's gtid_executed. It returns a *TrimmedError if the replica needs transactions that have
// been trimmed from the log.
func Resume(j *Journal, executed *gtid.Set) (*Cursor, error) {
	at, forgotten, ordered, err := j.start(executed)
	if err != nil {
		return nil, err
	}
	return &Cursor{
		journal: j, log: j.log, start: at, forgotten: forgotten, gaps: newGaps(executed, ordered, at.executed),
		next: at.next, classifier: at.classifier, settings: cmp.Or(at.settings, &Settings{}),
	}, nil
}

// LostGTIDs returns the GTIDs of trimmed transactions that the replica has executed, but that a
// crash has removed from its gtid_executed. Lost GTIDs whose transactions are still in the log are
// not included.
func (c *Cursor) LostGTIDs() *gtid.Set { return c.forgotten }

// Next returns the instance that the next call of Read will consume.
func (c *Cursor) Next() paxos.Instance { return c.next }

// Point returns the instance that Read has consumed last, with the epoch and the settings in effect
// there.
func (c *Cursor) Point() Point {
	return Point{Instance: c.next - 1, Epoch: c.classifier.epoch.Instance, Settings: c.settings}
}

// Read consumes the next instance, which must be chosen. It returns the entry's value in four
// cases: a notice (see Listener), the start of an epoch, a group of valid transactions, or the last
// chunk of a valid transaction. For any other entry it returns nil. The returned value may be used
// only until the next call.
func (c *Cursor) Read() (*entry.Value, error) {
	i := c.next
	e, err := c.log.Read(i)
	if err != nil {
		return nil, err
	}
	c.next++
	if e.Kind != paxos.Normal {
		return nil, nil
	}
	if err := c.value.Decode(e.Data); err != nil {
		return nil, err
	}
	if c.value.Kind == entry.Settings {
		change, err := entry.DecodeChange(c.value.Events)
		if err != nil {
			return nil, err
		}
		c.settings = c.settings.with(i, change)
	}
	switch c.classifier.apply(i, &c.value) {
	case wholeTxns, finalChunk, notice, epochStart:
		return &c.value, nil
	}
	return nil, nil
}

// Chunks returns a reader for all chunks of a large transaction. Call it directly after Read has
// returned that transaction's last chunk.
func (c *Cursor) Chunks() *Chunks { return newChunks(c.log, c.classifier, c.value.Txns[0], c.next-1) }

// Pass advances the cursor past a transaction, and reports whether the replica already has that
// transaction. It must be called for every transaction that Read returns, in order.
func (c *Cursor) Pass(g gtid.GTID) (has bool) { return c.gaps.has(g) }

// InGap reports whether the replica has already executed a transaction that comes later in the log
// than the cursor. Any transaction that the replica lacks here is thus a gap in its GTID set. Empty
// and errant transactions are ignored, because a replica can have them out of log order.
func (c *Cursor) InGap() bool { return c.gaps.within() }

// Undecided returns the GTIDs of the XA PREPAREs that must be sent to the replica again. At a
// restart, a replica loses the GTIDs of all its XA PREPAREs, and rolls back the XA transactions
// that are still prepared. Those transactions must be sent again, but completed ones must not.
// Undecided therefore returns an XA PREPARE only if the replica has later transactions, and has
// neither the XA PREPARE nor its XA COMMIT or XA ROLLBACK.
func (c *Cursor) Undecided() (*gtid.Set, error) {
	return findUndecided(c.log, c.start, c.gaps.have, c.gaps.ordered, Voided(c.journal))
}
