package archive

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// RecoveryTarget is a point in time to restore: a position between two transactions of the log. The
// zero RecoveryTarget is the end of the log.
type RecoveryTarget struct {
	// At, if not zero, ends the log before the first transaction that was committed after this
	// time.
	At time.Time
	// Before, if not zero, ends the log before this transaction.
	Before gtid.GTID
}

func (m RecoveryTarget) String() string {
	switch {
	case m.Before != (gtid.GTID{}):
		return "before " + m.Before.String()
	case !m.At.IsZero():
		return m.At.Format("2006-01-02 15:04:05.999999 MST")
	}
	return "the latest point in time"
}

// latest reports whether m is the end of the log.
func (m RecoveryTarget) latest() bool { return m == RecoveryTarget{} }

// excludes reports whether the log must end before a committed transaction.
func (m RecoveryTarget) excludes(g gtid.GTID, committed time.Time) bool {
	return (m.Before != (gtid.GTID{}) && g == m.Before) || (!m.At.IsZero() && committed.After(m.At))
}

// cutter locates a point in time in the log.
type cutter struct {
	moment RecoveryTarget
	txns   *journal.Transactions
	newest time.Time // the latest commit time before the point

	// These fields describe the transactions behind the point.
	first   gtid.GTID // the first of them; zero until it is found
	last    time.Time // the commit time of the last one that was read
	omitted time.Time // a commit time that is not after RecoveryTarget.At; zero if there is none

	version   uint32             // the latest MySQL version that was seen
	onRelease func(string) error // see Log.OnRelease; may be nil
	head      bytes.Buffer       // the first event of the current transaction
}

// at reports whether log instance i contains a transaction that is past the point in time to
// restore. The first result counts the instance's transactions that precede that point.
func (c *cutter) at(i paxos.Instance) (keep int, found bool, err error) {
	err = c.txns.At(i, func(g gtid.GTID, events io.Reader) error {
		c.head.Reset()
		committed, err := CommitTime(io.TeeReader(events, &c.head))
		if err != nil {
			return fmt.Errorf("read %v at instance %d: %w", g, i, err)
		}
		if c.first != (gtid.GTID{}) || c.moment.excludes(g, committed) {
			c.first, c.last = cmp.Or(c.first, g), committed
			if !committed.After(c.moment.At) {
				c.omitted = committed
			}
			return nil
		}
		keep++
		if committed.After(c.newest) {
			c.newest = committed
		}
		return c.noteRelease()
	})
	return keep, c.first != (gtid.GTID{}), err
}

// noteRelease reports the MySQL release that wrote the current transaction, if it is the latest so far.
// An imported transaction has a tagged GTID or the earliest supported version, so its source does not count.
func (c *cutter) noteRelease() error {
	event, _, err := binlog.Cut(c.head.Bytes())
	if err != nil {
		return damaged(err)
	}
	version := binlog.ServerVersion(event)
	if version <= c.version || c.onRelease == nil {
		return nil
	}
	c.version = version
	return c.onRelease(fmt.Sprintf("%d.%d.%d", version/10000, version/100%100, version%100))
}

// CommitTime reads the commit time from the first event of a transaction.
func CommitTime(events io.Reader) (time.Time, error) {
	at, err := journal.CommitTime(events)
	if errors.Is(err, binlog.ErrMalformed) {
		err = damaged(err)
	}
	return at, err
}

// truncate returns a copy of e that holds only the given number of leading transactions.
func truncate(e paxos.Entry, keep int) (paxos.Entry, error) {
	v, err := entry.Decode(e.Data)
	if err != nil {
		return e, err
	}
	size := uint64(0)
	for _, t := range v.Txns[:keep] {
		size += t.Size
	}
	v.Txns, v.Events = v.Txns[:keep], v.Events[:size]
	e.Data = v.Encode()
	return e, nil
}

// LatestCommitTime returns the latest commit timestamp in a log entry, or zero if the entry has no
// transaction. The result is only an upper bound on actual commits: if the entry comes from a
// master that had already been deposed, its transactions were never committed.
func LatestCommitTime(e paxos.Entry) (time.Time, error) {
	var newest time.Time
	times, _, err := commitTimes(e)
	for _, committed := range times {
		newest = later(newest, committed)
	}
	return newest, err
}

// commitTimes returns the commit timestamps of the transactions that begin in a log entry, and the
// epoch of their master. The epoch is 0 if no transaction begins there.
func commitTimes(e paxos.Entry) (times []time.Time, epoch uint64, err error) {
	if e.Kind != paxos.Normal {
		return nil, 0, nil
	}
	v, err := entry.Decode(e.Data)
	if err != nil || (v.Kind != entry.Transactions && (v.Kind != entry.Chunk || v.Offset != 0)) {
		return nil, 0, err
	}
	rest := v.Events
	for _, t := range v.Txns {
		committed, err := CommitTime(bytes.NewReader(rest))
		if err != nil {
			return nil, 0, fmt.Errorf("read %v at instance %d: %w", t.GTID, e.Instance, err)
		}
		times, rest = append(times, committed), rest[min(t.Size, uint64(len(rest))):]
	}
	return times, v.Epoch, nil
}
