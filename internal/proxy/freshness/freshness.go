// Package freshness delays a read on a follower until the follower's server is up to date. The
// server must have applied every write that the master had acknowledged when the read began.
//
// Concurrent callers share one request to the master and one request to the local server. Wait
// returns nil only if the server has executed every write that was acknowledged to any client
// before the call. The only exception is recent writes within the lag that the caller allows.
package freshness

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Log is the cluster's log.
type Log interface {
	// ReadIndex returns a log position at or after every write that was acknowledged before the
	// call; see host.Group.
	ReadIndex(ctx context.Context) (paxos.Instance, error)
}

// Journal is this node's index of the chosen log entries.
type Journal interface {
	WaitThrough(ctx context.Context, i paxos.Instance) error
	Through() paxos.Instance
	Executed() *gtid.Set
}

// Server is the local server.
type Server interface {
	// AwaitSet waits until the server has executed all transactions of a GTID set.
	AwaitSet(ctx context.Context, set *gtid.Set) error
	// PID returns the server's process ID, which reveals a restart. After a restart, the server may
	// lack transactions that it had executed before.
	PID() int
}

// roundTimeout limits one round. A round asks the master for its log position (ReadIndex), and
// waits until the local server has reached that position. If a round times out, each caller of Wait
// joins the next round, unless the caller's own deadline has passed.
const roundTimeout = 3 * time.Second

// Reads delays reads until the local server is up to date. It is safe for concurrent use.
type Reads struct {
	log     Log
	journal Journal
	server  Server

	mu        sync.Mutex
	current   *round    // the round in progress
	next      *round    // the round for callers that arrived after the current round began
	freshAsOf time.Time // the server has every write that was acknowledged before this time
	through   paxos.Instance
	pid       int // the server process that the fields freshAsOf and through describe
}

// round is one ReadIndex request, followed by a wait for the server to reach that position.
type round struct {
	done chan struct{}
	err  error
}

// New returns a Reads value for the local server.
func New(log Log, j Journal, server Server) *Reads {
	return &Reads{log: log, journal: j, server: server}
}

// Wait waits until the local server has applied every write that was acknowledged before the call.
// A nonzero lag allows the server's data to be stale by up to that duration.
func (r *Reads) Wait(ctx context.Context, lag time.Duration) error {
	for {
		joined := r.join(lag)
		if joined == nil {
			return nil
		}
		select {
		case <-joined.done:
		case <-ctx.Done():
			return fmt.Errorf("wait for fresh data: %w", ctx.Err())
		}
		if joined.err == nil {
			return nil
		}
		if err := ctx.Err(); err != nil || !errors.Is(joined.err, context.DeadlineExceeded) {
			return fmt.Errorf("wait for fresh data: %w", joined.err)
		}
	}
}

// join returns the catch-up round that the caller must wait for. It never returns a round that is
// already running, because such a round obtained its log position earlier, and could miss writes
// that were acknowledged before the call. The result is nil if the server's data is already fresh
// enough.
func (r *Reads) join(lag time.Duration) *round {
	r.mu.Lock()
	defer r.mu.Unlock()
	if lag > 0 && time.Since(r.freshAsOf) < lag && r.pid == r.server.PID() {
		return nil
	}
	if r.next == nil {
		r.next = &round{done: make(chan struct{})}
		if r.current == nil {
			go r.runRounds()
		}
	}
	return r.next
}

// runRounds serves the callers of Wait in rounds, until no caller is waiting. Each round asks once
// for a log position that covers all acknowledged writes, and waits until the local server has
// reached that position.
func (r *Reads) runRounds() {
	for {
		r.mu.Lock()
		r.current, r.next = r.next, nil
		current := r.current
		r.mu.Unlock()
		if current == nil {
			return
		}
		current.err = r.runRound()
		close(current.done)
	}
}

func (r *Reads) runRound() error {
	ctx, cancel := context.WithTimeout(context.Background(), roundTimeout)
	defer cancel()
	began, pid := time.Now(), r.server.PID()
	i, err := r.log.ReadIndex(ctx)
	if err != nil {
		return err
	}
	r.mu.Lock()
	through, known := r.through, r.pid == pid && i <= r.through
	r.mu.Unlock()
	if !known {
		if err := r.journal.WaitThrough(ctx, i); err != nil {
			return err
		}
		through = r.journal.Through() // read the log position before the GTID set, so that the set covers this position
		if err := r.server.AwaitSet(ctx, r.journal.Executed()); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.freshAsOf = began
	r.through = through
	r.pid = pid
	return nil
}

// Applied returns a log position that the local server has applied. After Wait without a lag, the
// position covers every write that was acknowledged before that call.
func (r *Reads) Applied() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return uint64(r.through)
}

// Has reports whether the running server is known to have applied a log position, without waiting. If so,
// it also returns the result of Applied.
func (r *Reads) Has(position uint64) (applied uint64, ok bool) {
	pid := r.server.PID()
	r.mu.Lock()
	defer r.mu.Unlock()
	return uint64(r.through), r.pid == pid && position <= uint64(r.through)
}
