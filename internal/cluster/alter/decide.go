package alter

import (
	"errors"
	"time"
)

const (
	// blockLimit is how long replication may wait for a lock when it must make progress before the
	// statement can commit. After that, the statement is probably what blocks it.
	blockLimit = 2 * time.Second
	// commitLimit is how long a released statement and replication may both wait for locks. A
	// prepared XA transaction can deadlock them.
	commitLimit = 5 * time.Second
	// silenceLimit is how long a statement runs without a repeated notice.
	silenceLimit = 6 * repeatEvery
)

// The reasons for rolling a statement back.
var (
	errBlocks    = errors.New("replication waits for a lock, and must proceed before the statement")
	errAhead     = errors.New("the statement blocks replication, and the master has not finished")
	errDeadlock  = errors.New("the statement and replication both wait for locks")
	errSilence   = errors.New("the master has stopped announcing the statement")
	errEnded     = errors.New("the statement has ended on the master without a matching transaction")
	errNewMaster = errors.New("the master has changed")
	errTooLate   = errors.New("the master has finished before this follower could start")
	errCanceled  = errors.New("replication is being restarted or stopped")
)

// view is the state of a statement that has not committed. Each duration is how long its condition
// has held, or zero if it does not hold now.
type view struct {
	commutes  bool
	preparing bool // it has yet to get the first of two exclusive locks
	chosen    bool // the master's transaction is in the log
	inOrder   bool // the server has executed everything that must precede it so far
	released  bool

	running time.Duration // since it started
	waiting time.Duration // for an exclusive lock
	blocked time.Duration // the default channel waits for a lock
	silent  time.Duration // since the last notice
}

type step uint8

const (
	keepWaiting step = iota
	passPreparation
	release
)

// next returns what to do, or the reason for rolling the statement back.
func next(v view) (step, error) {
	switch {
	case v.released && min(v.waiting, v.blocked) > commitLimit:
		return 0, errDeadlock
	case v.released:
		return keepWaiting, nil
	case v.chosen && v.inOrder:
		return release, nil
	case !v.chosen && v.silent > silenceLimit:
		return 0, errSilence
	case v.preparing && v.waiting > 0:
		return passPreparation, nil
	case v.blocked > blockLimit && (!v.commutes || !v.inOrder):
		return 0, errBlocks
	case v.blocked > blockLimit+v.running-v.blocked:
		// Waiting has now caused as much lag as repeating the work would.
		return 0, errAhead
	}
	return keepWaiting, nil
}

// stopwatch measures how long a condition has held without interruption.
type stopwatch struct{ since time.Time }

func (s *stopwatch) update(holds bool, now time.Time) time.Duration {
	if !holds {
		s.since = time.Time{}
		return 0
	}
	if s.since.IsZero() {
		s.since = now
	}
	return max(now.Sub(s.since), 1)
}
