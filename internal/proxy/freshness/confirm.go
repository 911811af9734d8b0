package freshness

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// A follower can apply a transaction before the master's server has committed it. A client that saw
// such a transaction could miss it in a later read on the master. The proxy therefore withholds the
// result of a read on a follower until the master has committed every transaction that the read may
// have seen.

// Confirmation is the master's assurance that its server has committed the log through a position.
type Confirmation struct {
	Through uint64 `json:"through"`
	// LockedUntil is the last log position at which a session on the master held write locks from
	// LOCK TABLES. The value is math.MaxUint64 while a session holds such locks. The locks keep the
	// master's other sessions from reading committed rows that a follower may already show.
	LockedUntil uint64 `json:"locked_until"`
}

// ErrLocked means that a read on a follower may have seen rows that LOCK TABLES was still hiding
// from other sessions on the master; see Confirmation.
var ErrLocked = errors.New("tables are locked on the master")

// Confirmer asks the master to confirm that its server has committed the log through a position.
// Concurrent callers share one request. The last confirmation is reused until a new transaction
// appears in the log. It is safe for concurrent use.
type Confirmer struct {
	// Chosen returns the newest log position that this node knows to be chosen.
	Chosen func() uint64
	// Ask waits until the master has committed the log through a position.
	Ask func(ctx context.Context, through uint64) (Confirmation, error)

	mu      sync.Mutex
	last    Confirmation
	pending *round // the request in progress
}

// Confirm waits until the master has committed every transaction that this node's server may have
// applied. It returns a log position that covers those transactions. The parameter applied is a
// position that this node's server had already applied when the read began. If a session on the
// master held write locks from LOCK TABLES after that position, Confirm returns ErrLocked.
func (c *Confirmer) Confirm(ctx context.Context, applied uint64) (through uint64, err error) {
	through = c.Chosen()
	for asked := false; ; asked = true {
		c.mu.Lock()
		last, request := c.last, c.pending
		confirmed, locked := last.Through >= through, last.LockedUntil > applied
		if request == nil && (!confirmed || (locked && !asked)) {
			request = &round{done: make(chan struct{})}
			c.pending = request
			go c.ask(request)
		}
		c.mu.Unlock()
		switch {
		case confirmed && !locked:
			return through, nil
		case confirmed && asked:
			return 0, ErrLocked
		}
		select {
		case <-request.done:
			err = request.err
		case <-ctx.Done():
			err = ctx.Err()
		}
		if err != nil {
			return 0, fmt.Errorf("confirm a read: %w", err)
		}
	}
}

// Confirmed returns the result of Confirm, if that is a success without a request to the master.
func (c *Confirmer) Confirmed(applied uint64) (through uint64, ok bool) {
	through = c.Chosen()
	c.mu.Lock()
	defer c.mu.Unlock()
	return through, c.last.Through >= through && c.last.LockedUntil <= applied
}

func (c *Confirmer) ask(request *round) {
	ctx, cancel := context.WithTimeout(context.Background(), roundTimeout)
	defer cancel()
	confirmation, err := c.Ask(ctx, c.Chosen())
	c.mu.Lock()
	defer c.mu.Unlock()
	request.err, c.pending = err, nil
	if err == nil {
		c.last = confirmation
	}
	close(request.done)
}
