package tail

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/semisync"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay"
	"github.com/phxsql/phxsql/paxos"
)

// Errors that end a Tail, other than the cancellation of its context.
var (
	// ErrNotChosen means that this node lost leadership while the Tail was proposing a value. The
	// value was either rejected, or its outcome is unknown. The commits that wait for an
	// acknowledgement stay blocked in mysqld.
	ErrNotChosen = errors.New("the value is not known to be chosen")
	// ErrServerGone means that the server process is unreachable or has been replaced. Its pending
	// commits are not acknowledged.
	ErrServerGone = errors.New("server process has exited")
	// ErrUnsuitableMaster means that the server's configuration could lose commits, or that the
	// server wrote an event that cannot be replicated.
	ErrUnsuitableMaster = errors.New("server cannot be the master")
	// ErrDiverged means that the server has transactions that are not in the log, or has reused one
	// of the log's GTIDs for a different transaction. The server must be rebuilt.
	ErrDiverged = errors.New("server holds transactions that the log does not")
)

// Proposer queues values for the log. Propose may block to apply backpressure, and retains the data
// slice. For each value that it accepts, it calls the callback once. The calls are in proposal
// order, but can come from any goroutine. A nil error in the callback means that the value was
// chosen at instance i.
type Proposer interface {
	Propose(data []byte, done func(i paxos.Instance, err error)) error
}

// Validator tells the Tail whether its chosen log values take effect. Being chosen is not enough:
// all members ignore a master's value if it enters the log after a newer master's epoch has begun.
// *journal.Journal implements Validator.
type Validator interface {
	// Executed returns all valid transactions in the log so far.
	Executed() *gtid.Set
	// Confirm returns nil if all values that the master of the given epoch has proposed through log
	// position i take effect.
	Confirm(ctx context.Context, epoch uint64, i paxos.Instance) error
}

// Options configures a Tail. Zero sizes and durations select the defaults.
type Options struct {
	Socket   string // the server's Unix socket
	User     string // an account with all privileges
	Password string

	ReplicaID   uint32    // the server ID with which the tail registers as a replica; must differ from the server's own ID
	ReplicaUUID gtid.UUID // replica UUID to register with

	Epoch, Node uint64 // recorded in each proposed value

	// GroupSize is the approximate maximum size of a Transactions value, in bytes. ChunkSize is the
	// approximate maximum size of a Chunk value. A transaction that exceeds ChunkSize is split into
	// chunks. Both sizes default to 1 MiB.
	GroupSize, ChunkSize int
	// ConnectTimeout is how long the Tail keeps trying to connect to an unreachable server. The
	// default is 5 s.
	ConnectTimeout time.Duration

	// Errant, if set, identifies the server's harmless errant transactions. The Tail proposes an
	// empty transaction for each.
	Errant relay.ErrantFunc
	// Amender, if set, sees each transaction before it is proposed.
	Amender Amender
	// Refuse, if set, gives a connection the error for a statement whose text cannot be replicated.
	Refuse func(connection uint32, e *wire.Error)
	// ExpandDeletions makes the Tail decompress certain compressed transactions before proposing
	// them. These are the transactions whose delete events or foreign key cascades must later be
	// corrected for external binary log readers (see rowevent.Corrector), and those with a savepoint
	// whose name needs a repair.
	ExpandDeletions bool
	// Saturated, if set, reports whether threads are queued for the CPUs. While it returns true,
	// commits wait briefly for each other; see groupCommit.
	Saturated func() bool
	// Grouped, if set, is called each time that commits have waited for further commits to join
	// their group, and some have arrived. Commits wait only while the CPUs are saturated, so the
	// call signals that the node is CPU-bound; see host.Group.Coalesce.
	Grouped func()
	// UseBatchPolicy, if set together with Saturated, gives mysqld the CPU scheduling policy
	// SCHED_BATCH until the returned function is called; see Tail.adaptPolicy.
	UseBatchPolicy func() (restore func() error, err error)

	Logger *slog.Logger
}

// Stats holds the state and counters of a Tail.
type Stats struct {
	Attached     bool // the tail is connected, and the server treats it as semi-synchronous
	Sent         semisync.Position
	Chosen       semisync.Position
	Acked        semisync.Position
	Drained      bool   // all transactions that were received are chosen and acknowledged
	InFlight     int    // values proposed but not yet chosen
	Connections  uint64 // number of connections on which a binary log dump was started
	Values       uint64
	Transactions uint64
	Skipped      uint64 // duplicate transactions that the server resent
	Bytes        uint64 // total size of the events, as received
}

// Tail reads the binary log of the local master, and proposes each transaction to the replicated
// log. It acts as the master's only semi-synchronous replica. A Tail serves one epoch and one
// mysqld process, and can be run only once.
type Tail struct {
	o      Options
	p      Proposer
	ledger Validator
	logger *slog.Logger
	cancel context.CancelCauseFunc

	// The next two GTID sets detect when the server sends a transaction with a GTID that is already
	// in use. If the log had the GTID before this Tail started, the server has reused it, which is
	// an error. If this Tail has proposed the GTID, the server is resending the transaction after a
	// reconnect, and the Tail skips it. Only Run's goroutine uses these fields.
	before   *gtid.Set // transactions that were in the log when the Tail started
	proposed *gtid.Set // transactions that this Tail has proposed
	rowless  rowlessXA
	payloads rowevent.Payloads

	pid       int32        // process ID of the server
	writers   atomic.Int32 // the number of writing sessions at the latest proposal; adaptPolicy resets it
	doneFn    func(paxos.Instance, error)
	ackable   notify.Wakeup // signaled when an acknowledgement may be due
	emptyAcks notify.Wakeup // signaled to request an empty acknowledgement

	mu        sync.Mutex
	tracker   semisync.Tracker
	newest    paxos.Instance // newest chosen instance
	receiving bool           // received data has not been proposed yet
	stats     Stats
	changed   notify.Broadcast // wakes the callers of waitFor
}

// New returns a Tail that proposes to p. The Validator must have processed the log up to and
// including the entry that begins the Tail's epoch.
func New(p Proposer, ledger Validator, o Options) *Tail {
	if o.GroupSize <= 0 {
		o.GroupSize = 1 << 20
	}
	if o.ChunkSize <= 0 {
		o.ChunkSize = 1 << 20
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.ConnectTimeout <= 0 {
		o.ConnectTimeout = 5 * time.Second
	}
	t := &Tail{
		o: o, p: p, ledger: ledger, logger: o.Logger, ackable: notify.NewWakeup(), emptyAcks: notify.NewWakeup(),
		before: &gtid.Set{}, proposed: &gtid.Set{},
	}
	t.doneFn = t.done
	return t
}

// Run attaches to the server and stays attached until ctx is done, the node loses leadership or the
// server exits. It always returns an error. Use errors.Is with this package's errors, such as
// ErrServerGone, to identify the reason.
func (t *Tail) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	t.cancel = cancel
	if t.o.Saturated != nil && t.o.UseBatchPolicy != nil {
		background.Go(func() { t.adaptPolicy(ctx) })
	}
	defer t.rowless.reader.Close()
	defer t.payloads.Close()
	t.before = t.ledger.Executed()
	backoff := retry.Backoff{Min: 20 * time.Millisecond, Max: 500 * time.Millisecond}
	detachedAt := time.Now()
	for {
		connected, err := t.attach(ctx)
		t.detached()
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("tail server: %w", context.Cause(ctx))
		case isPermanent(err):
			return fmt.Errorf("tail server: %w", err)
		case connected:
			backoff.Reset()
			detachedAt = time.Now()
		case time.Since(detachedAt) > t.o.ConnectTimeout:
			return fmt.Errorf("tail server: %w: %w", ErrServerGone, err)
		}
		t.logger.Warn("tail_broken", "error", err)
		_ = retry.Sleep(ctx, backoff.Next())
	}
}

// isPermanent reports whether reconnecting would fail with the same error.
func isPermanent(err error) bool {
	permanent := []error{ErrNotChosen, ErrServerGone, ErrUnsuitableMaster, ErrDiverged, ErrRefused, journal.ErrSuperseded}
	return slices.ContainsFunc(permanent, func(target error) bool { return errors.Is(err, target) })
}

// propose submits a value to the log. The parameter "end" is the position in the server's binary
// log at which the value's last transaction ends. The Tail may acknowledge that position once the
// value is chosen. The position is zero if there is nothing to acknowledge, as for a chunk that
// does not complete its transaction.
func (t *Tail) propose(data []byte, txns []entry.Txn, end semisync.Position, size int) error {
	t.mu.Lock()
	t.stats.Values++
	t.stats.Bytes += uint64(size)
	if !end.IsZero() {
		t.tracker.Sent(end)
		t.receiving = false
		t.stats.Transactions += uint64(len(txns))
	}
	t.tracker.Propose(end)
	t.mu.Unlock()
	if !end.IsZero() {
		for i := range txns {
			t.proposed.Add(txns[i].GTID)
		}
	}
	if err := t.p.Propose(data, t.doneFn); err != nil {
		return fmt.Errorf("propose: %w: %w", ErrNotChosen, err)
	}
	return nil
}

// done receives the outcome of each proposed value. The proposer calls it in proposal order.
func (t *Tail) done(i paxos.Instance, err error) {
	if err != nil {
		t.cancel(fmt.Errorf("%w: %w", ErrNotChosen, err))
		return
	}
	t.mu.Lock()
	t.tracker.Done()
	t.newest = i
	t.mu.Unlock()
	t.ackable.Send()
}

// requestEmptyAck makes the Tail, if it is connected, send a semi-sync acknowledgement with a zero
// position. The packet acknowledges nothing, but wakes mysqld's acknowledgement receiver thread.
func (t *Tail) requestEmptyAck() { t.emptyAcks.Send() }

// skipped records that the Tail has skipped a transaction, because the server sent it again after
// it had been proposed.
func (t *Tail) skipped(end semisync.Position) {
	t.mu.Lock()
	t.tracker.Sent(end)
	t.tracker.Skip(end)
	t.receiving = false
	t.stats.Skipped++
	t.changed.Send()
	t.mu.Unlock()
	t.ackable.Send()
}

// begin records that a transaction has started to arrive. It returns the end position of the last
// transaction that was proposed or skipped.
func (t *Tail) begin() semisync.Position {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.receiving = true
	sent, _, _ := t.tracker.Positions()
	return sent
}

func (t *Tail) attached() {
	t.mu.Lock()
	t.tracker.Reconnected()
	t.stats.Attached = true
	t.stats.Connections++
	t.changed.Send()
	t.mu.Unlock()
	t.ackable.Send()
}

func (t *Tail) detached() {
	t.mu.Lock()
	t.stats.Attached = false
	t.receiving = false
	t.mu.Unlock()
}

// Stats returns the Tail's state and counters.
func (t *Tail) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.stats
	s.Sent, s.Chosen, s.Acked = t.tracker.Positions()
	s.InFlight = t.tracker.InFlight()
	s.Drained = s.Attached && !t.receiving && t.tracker.Drained()
	return s
}

// WaitAttached waits until the server has accepted this Tail as its semi-synchronous replica.
func (t *Tail) WaitAttached(ctx context.Context) error {
	return t.waitFor(ctx, func() bool { return t.stats.Attached })
}

// waitFor waits until cond, which is called with mu held, returns true.
func (t *Tail) waitFor(ctx context.Context, cond func() bool) error {
	for {
		t.mu.Lock()
		if cond() {
			t.mu.Unlock()
			return nil
		}
		changed := t.changed.Wait()
		t.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for tail: %w", ctx.Err())
		}
	}
}

// acknowledge sends an acknowledgement whenever the position that may be acknowledged advances,
// until ctx is done or the connection fails.
func (t *Tail) acknowledge(ctx context.Context, send func(semisync.Position) error) error {
	for {
		select {
		case <-t.ackable:
		case <-t.emptyAcks:
			if err := send(semisync.Position{}); err != nil { // the zero position acknowledges nothing
				return err
			}
			continue
		case <-ctx.Done():
			return ctx.Err()
		}
		t.mu.Lock()
		p, ok := t.tracker.Next()
		newest := t.newest
		t.mu.Unlock()
		if !ok {
			continue
		}
		// Before acknowledging a chosen value to mysqld, confirm that the value takes effect. It
		// has no effect if it entered the log after a newer master's epoch began.
		if newest > 0 {
			if err := t.ledger.Confirm(ctx, t.o.Epoch, newest); err != nil {
				return err
			}
		}
		if err := send(p); err != nil {
			return err
		}
		t.mu.Lock()
		t.changed.Send()
		t.mu.Unlock()
	}
}
