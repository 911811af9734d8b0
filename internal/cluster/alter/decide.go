package alter

import (
	"errors"
	"time"
)

const (
	// blockLimit is the timeout for a suspected deadlock. The follower's ALTER TABLE waits for the
	// applier to execute earlier transactions, while the applier waits for a lock. If the applier
	// waits for longer than blockLimit, the ALTER TABLE is assumed to hold that lock, and is rolled
	// back.
	blockLimit = 2 * time.Second
	// commitLimit is a deadlock timeout that applies after the ALTER TABLE has been allowed to
	// commit. If both the ALTER TABLE and replication wait for locks for this long, the ALTER TABLE
	// is rolled back. A prepared XA transaction can cause such a deadlock.
	commitLimit = 5 * time.Second
	// silenceLimit is how long a follower keeps running an ALTER TABLE after the master last
	// announced it. While the statement runs on the master, the announcement is repeated every
	// repeatEvery.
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

// view is the state of an ALTER TABLE statement that has not committed yet. Each duration field
// says how long a condition has been true, and is zero if the condition is false now.
type view struct {
	commutes  bool
	preparing bool // the statement has not yet acquired the first of its two exclusive locks
	chosen    bool // the master's transaction is in the log
	inOrder   bool // the server has executed all transactions that are known to precede the statement
	released  bool

	running time.Duration // time since the statement started
	waiting time.Duration // how long the statement has waited for an exclusive lock
	blocked time.Duration // how long ordinary replication has waited for a lock
	silent  time.Duration // time since the master's last notice
}

type step uint8

const (
	keepWaiting step = iota
	passPreparation
	release
)

// next returns the next step for a running statement, or an error that says why the statement must
// be rolled back.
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
		// Give up on the concurrent ALTER TABLE. It has now blocked replication for longer than its
		// own work took, plus blockLimit. Further waiting would cost more than rolling the
		// statement back and running it again later.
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
