package archive

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// maxClockSkew is how far commit times may go backward without being recorded as a clockStep.
const maxClockSkew = 5 * time.Second

// ErrClockStep means that no position in the log separates the commits before a time from those
// after it.
var ErrClockStep = errors.New("commit times go backward in the log")

// clockStep is a marker for a transaction whose commit time is well before that of an earlier
// transaction, because a clock was set back, or because the previous master's clock was ahead.
type clockStep struct {
	instance  paxos.Instance
	index     int // of the transaction in its entry
	committed time.Time
}

func (c clockStep) path() string {
	return fmt.Sprintf("%s/%s%020d-%d-%s", logFolder, clockPrefix, c.instance, c.index, stamp(c.committed))
}

func parseClockStep(name string) (clockStep, bool) {
	rest, ok := strings.CutPrefix(name, clockPrefix)
	f := strings.Split(rest, "-")
	if !ok || len(f) != 3 {
		return clockStep{}, false
	}
	instance, err1 := parseInstance(f[0])
	index, err2 := strconv.Atoi(f[1])
	committed, err3 := time.Parse(stampLayout, f[2])
	return clockStep{instance, index, committed}, errors.Join(err1, err2, err3) == nil
}

// Clock follows the commit times of consecutive log entries; see Archive.RecordClockSteps.
type Clock struct {
	// Newest is the latest commit time since the last step back. Initially it is an upper bound on
	// the commit times of the preceding entries, or zero if that is unknown.
	Newest time.Time
	epoch  uint64
}

// RecordClockSteps advances c past an entry, and stores a marker wherever the commit times step
// back. It must be called before the entry is archived.
func (a *Archive) RecordClockSteps(ctx context.Context, c *Clock, e paxos.Entry) error {
	times, epoch, err := commitTimes(e)
	if err != nil || epoch < c.epoch { // the transactions of a deposed master were never committed
		return err
	}
	c.epoch = epoch
	for n, committed := range times {
		if c.Newest.Sub(committed) <= maxClockSkew {
			c.Newest = later(c.Newest, committed)
			continue
		}
		if err := a.ensureMarker(ctx, clockStep{e.Instance, n, committed}.path()); err != nil {
			return err
		}
		c.Newest = committed
	}
	return nil
}

// checkClock fails if the log has a commit from up to the time to restore behind the cut, which lies
// after the first keep transactions of instance i.
//
// Commit times that go backward by at most maxClockSkew have no marker. The check therefore reads on
// until the times are that far past the time to restore, and no marker leads back into that period.
func (l *Log) checkClock(ctx context.Context, c *cutter, i paxos.Instance, keep int) error {
	if l.moment.At.IsZero() || l.ignoresClock {
		return nil
	}
	horizon, through := l.moment.At.Add(maxClockSkew), i
	for _, s := range l.clockSteps {
		switch behind := s.instance > i || (s.instance == i && s.index >= keep); {
		case !behind || s.committed.After(horizon):
		case !s.committed.After(l.moment.At):
			return l.clockError(c, s.committed)
		default:
			through = max(through, s.instance)
		}
	}
	isRead := c.first != (gtid.GTID{}) // otherwise the log continues with other keys
	for next := i + 1; isRead && c.omitted.IsZero() && next <= l.end && (next <= through || !c.last.After(horizon)); next++ {
		_, _, err := c.at(next)
		if endsRestorableLog(err) {
			break
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	if !c.omitted.IsZero() {
		return l.clockError(c, c.omitted)
	}
	return nil
}

// endsRestorableLog reports whether an error means that no restore can pass the entry that caused it.
func endsRestorableLog(err error) bool {
	_, gap := errors.AsType[*GapError](err)
	return gap || IsLost(err) || errors.Is(err, ErrWrongKey) || errors.Is(err, ErrKeyNotCached) || errors.Is(err, ErrMixed)
}

func (l *Log) clockError(c *cutter, omitted time.Time) error {
	advice := "select the position with --before, using a GTID from 'phxsql log find' or 'phxsql log dump'"
	if c.first != (gtid.GTID{}) {
		advice = fmt.Sprintf("--before %v restores everything before the first commit after that time; "+
			"'phxsql log find' shows the GTIDs of later ones", c.first)
	}
	at := RecoveryTarget{At: omitted.In(l.moment.At.Location())}
	return hint.Add(fmt.Errorf("%w: a commit at %v follows one that is later than %v", ErrClockStep, at, l.moment),
		"the masters' clocks differed, or the log was imported from MySQL 5.7, which records when statements begin; "+advice)
}
