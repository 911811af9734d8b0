package consistency

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// roundArrivalTimeout is how long a member waits for an announced round to arrive in the log.
	roundArrivalTimeout = 5 * time.Second
	// holdReplication limits how long replication is paused for a comparison round. The node sends
	// its mysqld no transactions beyond the round's log position, and waits until mysqld has
	// applied all earlier ones. The limit is long enough for a server that lags by peers.NearLag,
	// and is shorter than replica_net_timeout.
	holdReplication = peers.NearLag + 2*time.Second
	// repairBudget is how long a member may spend on repairs in one round. Replication is paused
	// during that time.
	repairBudget = 2 * time.Second
	// sumLimit is the timeout for reading the chunks of one round, which a slow disk may exceed.
	sumLimit = 2 * time.Minute
	// scanLimit replaces sumLimit in a round that reads a large table with a single query; see
	// Chunk.
	scanLimit = time.Hour
)

// roundLimit returns the timeout for a round.
func roundLimit(large bool) time.Duration {
	if large {
		return roundArrivalTimeout + scanLimit
	}
	return roundArrivalTimeout + sumLimit
}

// localRound is this member's state for one round.
type localRound struct {
	id   string
	ctx  context.Context
	end  context.CancelFunc
	done chan struct{} // closed when res and err are set
	res  Result
	err  error

	mu    sync.Mutex
	begun bool

	source repairSource
	ddl    recentDDL // DDL logged since the round was announced
	// redefined holds the schema objects of all kinds that DDL has changed in that time.
	redefined schema.Tracker
}

// begin marks the round as started. It returns false if the round had already started.
func (t *localRound) begin() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	was := t.begun
	t.begun = true
	return !was
}

func (t *localRound) fail(err error) {
	t.err = err
	close(t.done)
	t.end()
}

// errNotReached means that a member did not reach the round's log position in time.
var errNotReached = errors.New("the round's log position was not reached in time")

// roundTracker holds the latest localRound. It is safe for concurrent use.
type roundTracker struct {
	mu      sync.Mutex
	current *localRound
}

// onPrepare prepares for a round, and abandons the previous one.
func (a *Checker) onPrepare(_ context.Context, _ paxos.NodeID, req request) (ready, error) {
	s := a.o.State()
	if s.Unable == "" && s.Unverified && !req.Verify {
		s.Unable = "its data is new and not verified yet"
	}
	if s.Unable != "" {
		return ready{Reason: s.Unable}, nil
	}
	a.rounds.register(a.running, req)
	explained := a.changes.systemTables()
	for _, f := range a.Eligibility.findings.where(func(f finding) bool { return f.Explained }) {
		explained = append(explained, f.Table)
	}
	return ready{Able: true, Explained: explained}, nil
}

// register records that the master is about to write a comparison round to the replicated log. The
// round fails on this member unless it arrives within roundArrivalTimeout.
func (m *roundTracker) register(ctx context.Context, req request) *localRound {
	t := &localRound{id: req.ID, done: make(chan struct{})}
	t.ctx, t.end = context.WithTimeout(ctx, roundLimit(req.Large))
	time.AfterFunc(roundArrivalTimeout, func() {
		if t.begin() {
			t.fail(errNotReached)
		}
	})
	m.mu.Lock()
	old := m.current
	m.current = t
	m.mu.Unlock()
	if old != nil {
		old.end()
	}
	return t
}

// observe passes a statement from the log to the comparison round that is in progress, if any, so
// that the round knows about concurrent DDL.
func (m *roundTracker) observe(q queryevent.Query) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.current; t != nil && t.ctx.Err() == nil {
		t.ddl.add(q)
	}
}

// observeChange is like observe, for the repair of definitions.
func (m *roundTracker) observeChange(change schema.Change) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current == nil || m.current.ctx.Err() != nil {
		return
	}
	changed := change.Tables(schema.Redefined)
	for _, o := range change.Objects {
		changed = append(changed, o.Name)
		if o.Table != (schema.Pattern{}) {
			changed = append(changed, o.Table)
		}
	}
	m.current.redefined.Record(time.Now(), changed...)
}

func (m *roundTracker) of(id string) *localRound {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t := m.current; t != nil && t.id == id {
		return t
	}
	return nil
}

// Hold performs this member's part of a comparison round. The text argument is the log entry that
// announces the round. Hold is called when the local server has been sent all transactions before
// that entry, and none after it. Replication stays paused until Hold returns. Hold returns after
// taking a snapshot, after a repair, or after a failure. It reports whether it may have changed the
// definitions of tables, which the caller must then read again.
func (a *Checker) Hold(ctx context.Context, text []byte) (redefined bool) {
	r, err := DecodeRound(text)
	if err != nil {
		a.o.Logger.Warn("audit round cannot be read", telemetry.KeyError, err)
		return false
	}
	t := a.rounds.of(r.ID)
	if t == nil || !t.begin() {
		return false // ignore a stale round, or a round in which this node takes no part
	}
	ctx, cancel := context.WithTimeout(ctx, holdReplication)
	defer cancel()
	a.runLocalRound(ctx, t, &r)
	return r.Repair
}

// runLocalRound performs this member's part of a round at the round's log position. Checksums are
// computed in the background, from a snapshot.
func (a *Checker) runLocalRound(ctx context.Context, t *localRound, r *Round) {
	at, err := r.position()
	if err != nil {
		t.fail(err)
		return
	}
	if r.Repair && r.Master != a.o.Self {
		t.res, t.err = a.repair(ctx, r, at)
		close(t.done)
		t.end()
		return
	}
	sessions, end, err := a.snapshot(ctx, at, readersFor(r))
	if err != nil {
		t.fail(err)
		return
	}
	go func() {
		defer end()
		defer t.end()
		t.res, t.err = sessions.sumAll(t.ctx, r)
		certain := t.ddl.discard(r.Chunks, t.res.Sums)
		if rec := a.recording.Load(); rec != nil && t.err == nil {
			rec.add(r, certain)
		}
		// Discard the checksums that concurrent DDL may have affected, but only in rounds whose
		// result is acted on: a repair, or the second comparison of chunks that differed. In a
		// first comparison, a false difference is harmless, because it only causes the chunk to be
		// compared again.
		if r.Confirm || r.Repair {
			t.res.Sums = certain
		}
		if r.Repair && t.err == nil {
			t.source.open(sessions[0], r.Chunks)
		}
		close(t.done)
		if r.Repair && t.err == nil {
			<-t.ctx.Done() // keep the snapshot open, because followers read rows from it until the round ends
			t.source.close()
		}
	}()
}

// snapshot returns n sessions that see exactly the transactions before the given position. The server
// must not execute any other transaction during the call.
func (a *Checker) snapshot(ctx context.Context, at logPosition, n int) (readers, func(), error) {
	if err := at.await(ctx, a.o.Server); err != nil {
		return nil, nil, fmt.Errorf("take snapshot: %w", err)
	}
	sessions, end, err := openSnapshots(ctx, a.o.Server, n)
	if err != nil {
		return nil, nil, fmt.Errorf("take snapshot: %w", err)
	}
	if err := at.check(ctx, a.o.Server); err != nil {
		end()
		return nil, nil, fmt.Errorf("take snapshot: %w", err)
	}
	return sessions, end, nil
}

// onResult returns this member's checksums for a round, once they are computed.
func (a *Checker) onResult(ctx context.Context, _ paxos.NodeID, req request) (Result, error) {
	t, err := a.finished(ctx, req.ID)
	if err != nil {
		return Result{}, err
	}
	res := t.res
	res.Node = a.o.Self
	return res, t.err
}

// finished waits until this member has computed its checksums for the comparison round with the
// given ID, and returns the state of that round.
func (a *Checker) finished(ctx context.Context, id string) (*localRound, error) {
	t := a.rounds.of(id)
	if t == nil {
		return nil, errors.New("read checksums: this node does not take part in that round")
	}
	select {
	case <-t.done:
		return t, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-t.ctx.Done():
	}
	select {
	case <-t.done: // the context was canceled because the round completed
		return t, nil
	default:
		return nil, fmt.Errorf("read checksums: %w", t.ctx.Err())
	}
}
