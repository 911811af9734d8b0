package journal

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// CommitTime reads the commit time from the first event of a transaction.
func CommitTime(events io.Reader) (time.Time, error) {
	r := binlog.NewReader(events)
	if _, err := r.Next(); err != nil {
		return time.Time{}, err
	}
	event, err := r.GTIDEvent()
	if err != nil {
		return time.Time{}, err
	}
	return binlog.CommitTime(event)
}

// section is the processed log between two checkpoints.
type section struct {
	first, last paxos.Instance
	classifier  classifier
	following   uint64 // total size of the values from the start of this section to the end of the log
}

// sections splits the processed, untrimmed part of the log into sections, one for each checkpoint.
func sections(j *Journal) []section {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	var all []section
	for n, c := range j.index.list {
		s := section{c.next, j.next - 1, c.classifier, j.bytes - c.bytes}
		if n+1 < len(j.index.list) {
			s.last = j.index.list[n+1].next - 1
		}
		if s.first >= first {
			all = append(all, s)
		}
	}
	return all
}

// errFound stops the scan of a section early.
var errFound = errors.New("found")

// commits calls f for each transaction in the section, until f returns false.
func (s section) commits(log Log, f func(paxos.Instance, gtid.GTID, time.Time) bool) error {
	w := walk{log: log, classifier: s.classifier}
	for i := s.first; i <= s.last; i++ {
		err := w.step(i, func(g gtid.GTID, events io.Reader) error {
			at, err := CommitTime(events)
			if err == nil && !f(i, g, at) {
				return errFound
			}
			return err
		})
		if errors.Is(err, errFound) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the transactions of instance %d: %w", i, err)
		}
	}
	return nil
}

// LastCommit returns the GTID and commit time of the newest transaction for which accept returns
// true. It searches only the log after the given instance. The GTID is zero if no transaction
// matches.
func LastCommit(ctx context.Context, j *Journal, after paxos.Instance, accept func(gtid.GTID) bool) (last gtid.GTID, committed time.Time, err error) {
	for _, s := range slices.Backward(sections(j)) {
		if s.last <= after || last.GNO != 0 {
			break
		}
		err := s.commits(j.log, func(i paxos.Instance, g gtid.GTID, at time.Time) bool {
			if i > after && accept(g) {
				last, committed = g, at
			}
			return true
		})
		if err := errors.Join(err, ctx.Err()); err != nil {
			return gtid.GTID{}, time.Time{}, err
		}
	}
	return last, committed, nil
}
