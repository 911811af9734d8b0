package replicator

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// A transaction of the source enters the log before any member has applied it, so it can fail on
// all members. In that case, the leader pauses the import, and voids that transaction and all later
// transactions. Members apply a voided transaction as an empty transaction; see journal.VoidKey.
// The leader voids a transaction only after every running server has repeatedly failed to apply it.
// If any server has applied the transaction, the failure is local to one member, and is handled
// like any other applier error. If a member is up but cannot tell whether it has applied the
// transaction, the leader waits for at most unknownTimeout.

const (
	// persistsAfter is how long a server's retries must keep failing before the failure is
	// considered permanent.
	persistsAfter = time.Second
	// unknownTimeout is how long after a failure the leader waits for a member that is up, but cannot
	// tell whether it has applied the transaction. After that, the member counts as down.
	unknownTimeout = time.Minute
	// maxVoidedText limits the length in bytes of the GTID set that lists the voided (canceled)
	// transactions, because the set must fit into one replicated setting.
	maxVoidedText = 48 << 10
)

// callFailure is the RPC that asks a member whether it has applied a transaction. It takes a
// GTID and returns a verdict.
var callFailure = peers.Declare[string, verdict]("follow_failure")

var errTooManyFailures = api.Refused("too_many_failures", "too many transactions of imports have failed in this cluster", "import into a new cluster")

// applyFailure describes the failure of this node's server to apply the log.
type applyFailure struct {
	executed         *gtid.Set // the server's gtid_executed; nil if there is no failure
	since            time.Time
	persists         bool
	errno            int
	message          string
	txn              gtid.GTID // the first transaction that the server has not applied; zero until it is looked up
	appliedElsewhere bool      // another member has applied txn
}

// setError records the applier's latest error. It does not replace a worker thread's message with
// the coordinator thread's generic message. Only the worker's message gives the cause, and the
// server clears that message when the applier restarts.
func (f *applyFailure) setError(errno int, message string) {
	if errno != f.errno || !strings.HasPrefix(message, "Coordinator stopped") {
		f.errno, f.message = errno, message
	}
}

// failureTracker holds the current applyFailure. It is safe for concurrent use.
type failureTracker struct {
	mu  sync.Mutex
	now applyFailure
}

func (f *failureTracker) get() applyFailure {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

func (f *failureTracker) persists() bool { return f.get().persists }

// update calls change to modify the recorded applier failure. It does nothing if the failure has
// been cleared or replaced since the caller read it. The first argument identifies the failure that
// the caller read: it is the pointer in applyFailure.executed.
func (f *failureTracker) update(executed *gtid.Set, change func(*applyFailure)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.now.executed == executed {
		change(&f.now)
	}
}

// applier makes all members apply a transaction, by writing it to the replicated log. It is not
// MySQL's replication applier. If the members' servers fail to apply the transaction, applier voids
// it, which makes them apply an empty transaction instead.
type applier struct {
	*node
	writer   writer
	injector injector
	failure  failureTracker
}

// Retries reports whether the caller should handle an error of the replication applier by simply
// restarting the applier. That is the case if the failed transaction might come from the source and
// fail on all members. The leader voids such a transaction, and the restarted applier then applies
// it as an empty one.
//
// Retries also tracks how long the failure has lasted, so it must be called each time the state of
// this node's server is checked. The first argument is the server's executed GTID set. The other
// arguments describe the error that stopped the applier, if any.
func (f *Replicator) Retries(executed *gtid.Set, errno int, message string) bool {
	return f.applier.observe(executed, errno, message)
}

func (a *applier) observe(executed *gtid.Set, errno int, message string) bool {
	_, importing := a.state()
	voided := journal.Voided(a.o.Journal)
	a.failure.mu.Lock()
	defer a.failure.mu.Unlock()
	cur := &a.failure.now
	if (cur.executed != nil && !cur.executed.Equal(executed)) || wire.IsTransientApplierError(errno) {
		*cur = applyFailure{}
	}
	if errno == 0 || wire.IsTransientApplierError(errno) {
		return false
	}
	if g, ok := failedGTID(message); ok && voided.Contains(g) && !executed.Contains(g) {
		*cur = applyFailure{}
		return true // the transaction is voided, so the restarted applier receives it as an empty transaction
	}
	if !importing {
		*cur = applyFailure{}
		return false
	}
	if cur.executed == nil {
		cur.executed, cur.since = executed, time.Now()
	}
	cur.setError(errno, message)
	cur.persists = time.Since(cur.since) >= persistsAfter
	return !cur.appliedElsewhere
}

// These patterns match the parts of an applier's error message.
var (
	failedTransaction = regexp.MustCompile(`executing transaction '([^']+)'`)
	messagePreamble   = regexp.MustCompile(`(?s)^.*?end_log_pos \d+; `)
	messageOfQuery    = regexp.MustCompile(`(?s)^Error '(.*?)' on query\. Default database.*`)
	messageOfRows     = regexp.MustCompile(`(?s); (handler error|the event's (source|master) log).*`)
)

func failedGTID(message string) (gtid.GTID, bool) {
	m := failedTransaction.FindStringSubmatch(message)
	if m == nil {
		return gtid.GTID{}, false
	}
	g, err := gtid.Parse(m[1])
	return g, err == nil
}

// causeOf returns the cause from an applier's error message. It removes the log positions and the
// statement text, which can contain credentials.
func causeOf(message string) string {
	message = messagePreamble.ReplaceAllString(message, "")
	return strings.TrimSpace(messageOfRows.ReplaceAllString(messageOfQuery.ReplaceAllString(message, "$1"), ""))
}

// verdict is a member's answer when the leader asks whether it has applied a transaction.
type verdict struct {
	Applied bool `json:"applied,omitempty"`
	// Pending means that the member's server is running, but has neither applied the transaction
	// nor failed to apply it.
	Pending bool `json:"pending,omitempty"`
	// Unknown means that the member may have applied the transaction, but cannot tell now, for
	// example because its server is restarting.
	Unknown bool `json:"unknown,omitempty"`
}

func (a *applier) onFailure(ctx context.Context, _ paxos.NodeID, text string) (verdict, error) {
	g, err := gtid.Parse(text)
	if err != nil {
		return verdict{}, err
	}
	if !a.o.Replicates() {
		return verdict{Unknown: a.o.KeepsData()}, nil
	}
	have, err := a.o.Server.Executed(ctx)
	if err == nil && have.Contains(g) {
		return verdict{Applied: !journal.Voided(a.o.Journal).Contains(g)}, nil
	}
	cur := a.failure.get()
	return verdict{Pending: !cur.persists || cur.txn != g}, nil
}

// askMembers asks the other data members that are up whether they have applied a transaction, and
// combines their answers. Until the failure has lasted for unknownTimeout, a member that cannot tell
// or does not answer counts as pending. The second result lists those members, and the ones that are down.
func (a *applier) askMembers(ctx context.Context, g gtid.GTID, failingFor time.Duration) (all verdict, absent []paxos.NodeID) {
	var up []paxos.NodeID
	for _, m := range a.o.Members() {
		switch _, alive := a.o.Peers.Alive(m.ID); {
		case m.ID == a.o.Self || m.Role == paxos.Witness:
		case alive || a.o.Peers.Reaches(m.ID):
			up = append(up, m.ID)
		default:
			absent = append(absent, m.ID)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
	defer cancel()
	for _, r := range callFailure.CallEach(ctx, a.o.Peers, up, g.String()) {
		unknown := r.Err != nil || r.Value.Unknown
		all.Applied = all.Applied || r.Value.Applied
		all.Pending = all.Pending || r.Value.Pending || (unknown && failingFor < unknownTimeout)
		if unknown {
			absent = append(absent, r.Node)
		}
	}
	return all, absent
}

// watchFailures periodically calls resolve while this node's server fails to apply a transaction.
// It returns when ctx ends.
func (a *applier) watchFailures(ctx context.Context) {
	for range retry.Every(ctx, checkInterval) {
		if cur := a.failure.get(); cur.executed != nil {
			if err := a.resolve(ctx, cur); err != nil && ctx.Err() == nil {
				a.o.Logger.Warn("failed transaction of the source not voided yet", telemetry.KeyError, err)
				_ = retry.Sleep(ctx, retryDelay)
			}
		}
	}
}

// resolve asks the other members whether they have applied a transaction that failed on this node.
// If the transaction has failed on all members, the leader voids it.
func (a *applier) resolve(ctx context.Context, cur applyFailure) error {
	first, found, err := journal.FirstMissing(a.o.Journal, cur.executed)
	if err != nil || !found {
		return err
	}
	if g, named := failedGTID(cur.message); (named && g != first.GTID) || journal.Voided(a.o.Journal).Contains(first.GTID) {
		return nil // the applier will get past this transaction when it restarts
	}
	all, absent := a.askMembers(ctx, first.GTID, time.Since(cur.since))
	a.failure.update(cur.executed, func(is *applyFailure) { is.txn, is.appliedElsewhere = first.GTID, is.appliedElsewhere || all.Applied })
	st, _ := a.state()
	epoch, leads := a.o.Leads()
	// Never void (cancel) a transaction that entered the log before the import began, because a
	// client has already been told that it is committed.
	if !leads || !cur.persists || cur.appliedElsewhere || all.Applied || all.Pending || st.From == 0 || first.Instance < st.From {
		return nil
	}
	return a.writer.interrupt(func() error { return a.void(ctx, st, epoch, cur, first, absent) })
}

// refusal records why the servers rejected a statement that the import itself issued. Only the most
// recent rejection is kept.
type refusal struct {
	GTID  string `json:"gtid"`
	Errno uint16 `json:"errno"`
	Error string `json:"error"`
}

// void cancels a transaction that the members cannot apply, and all later transactions in the log.
// The same settings change records the consequence, which is usually a pause of the import. If the
// pause were recorded by a separate change, the operator could resume the import before the
// transaction is canceled. The next leader would then pause the import again.
func (a *applier) void(ctx context.Context, st State, epoch uint64, cur applyFailure, first journal.Missing, absent []paxos.NodeID) error {
	voiding := func(c *entry.Change) error {
		if now, leads := a.o.Leads(); !leads || now != epoch {
			return errStateChanged
		}
		set, err := journal.MissingFrom(a.o.Journal, cur.executed, first.GTID)
		if err != nil {
			return err
		}
		set.Union(journal.Voided(a.o.Journal))
		return errors.Join(journal.VoidKey.Set(c, set.String()), a.listAbsent(c, absent))
	}
	var err error
	if first.GTID.UUID.String() == st.Own {
		why := refusal{GTID: first.GTID.String(), Errno: uint16(cur.errno), Error: causeOf(cur.message)}
		err = store(ctx, a.o.Change, func(c *entry.Change) error { return errors.Join(voiding(c), refusalKey.Set(c, why)) })
	} else {
		err = a.pauseUnlessComputed(ctx, pauseAfter(first, historyOf(a.o.Journal).original(first.GTID), cur), voiding)
	}
	if err == nil {
		a.failure.update(cur.executed, func(is *applyFailure) { *is = applyFailure{} })
	}
	return err
}

// pauseUnlessComputed voids (cancels in the log) a transaction that the members cannot apply, and
// pauses the import. There is one exception: a row event that failed on a table whose values the
// cluster has computed itself, such as generated columns. That table is added to State.Stale to be
// copied again, and the import continues by reading the transaction from the source again.
func (a *applier) pauseUnlessComputed(ctx context.Context, p api.FollowPause, voiding func(*entry.Change) error) error {
	if p.RowsDiffer {
		if marked, err := a.markStale(ctx, tablesInError(string(p.Reason))); err != nil {
			return err
		} else if marked {
			return store(ctx, a.o.Change, voiding)
		}
	}
	return a.pause(ctx, p, voiding)
}

var errNotApplied = errors.New("the leader's server has not applied all transactions of the source")
