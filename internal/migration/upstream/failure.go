package upstream

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/errcode"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// A transaction of the source enters the log before any member has applied it, so it can fail on all
// of them. The leader then voids it and all that follow it (see journal.VoidKey) and pauses the
// import. It does so only after every running server has failed at that transaction repeatedly. If
// any has applied it, the failure is a member's own, and is handled like any other.

const (
	// callFailure asks a member about a transaction: its GTID -> verdict.
	callFailure = "follow_failure"
	// persistsAfter is how long a server must keep failing, while it retries, for the failure to count.
	persistsAfter = time.Second
	// maxVoidedText limits the set of voided transactions, which is one setting.
	maxVoidedText = 48 << 10
)

var errTooManyFailures = api.Refused("too_many_failures", "too many transactions of imports have failed in this cluster", "import into a new cluster")

// failed describes how this node's server fails to apply the log.
type failed struct {
	executed  *gtid.Set // what the server has; nil if it does not fail
	since     time.Time
	persists  bool
	errno     int
	message   string
	txn       gtid.GTID // the first transaction that it lacks; zero until that is looked up
	elsewhere bool      // another member has applied txn
}

// describe records the latest error. A restart of the applier clears the message of its worker, which
// names the cause; the coordinator's does not replace it.
func (f *failed) describe(errno int, message string) {
	if errno != f.errno || !strings.HasPrefix(message, "Coordinator stopped") {
		f.errno, f.message = errno, message
	}
}

// failure is a failed that is safe for concurrent use.
type failure struct {
	mu  sync.Mutex
	now failed
}

func (f *failure) get() failed {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now
}

func (f *failure) persists() bool { return f.get().persists }

// update changes the failure at which the server has the given set, unless that has ended.
func (f *failure) update(executed *gtid.Set, change func(*failed)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.now.executed == executed {
		change(&f.now)
	}
}

// applier gets transactions applied by all members: it writes them to the log, and voids those that fail.
type applier struct {
	*node
	writer   writer
	injector injector
	failure  failure
}

// Retries must be told of every observation of this node's server: what it has executed, and the
// error that has stopped its applier, if any. It reports whether the applier is only to be restarted,
// because the error may be one that all members have with a transaction of the source.
func (f *Follower) Retries(executed *gtid.Set, errno int, message string) bool {
	return f.applier.observe(executed, errno, message)
}

func (a *applier) observe(executed *gtid.Set, errno int, message string) bool {
	_, importing := a.state()
	voided := journal.Voided(a.o.Journal)
	a.failure.mu.Lock()
	defer a.failure.mu.Unlock()
	is := &a.failure.now
	if is.executed != nil && !is.executed.Equal(executed) || errcode.Transient(errno) {
		*is = failed{}
	}
	if errno == 0 || errcode.Transient(errno) {
		return false
	}
	if g, ok := failedGTID(message); ok && voided.Contains(g) && !executed.Contains(g) {
		*is = failed{}
		return true // the next attempt gets an empty transaction
	}
	if !importing {
		*is = failed{}
		return false
	}
	if is.executed == nil {
		is.executed, is.since = executed, time.Now()
	}
	is.describe(errno, message)
	is.persists = time.Since(is.since) >= persistsAfter
	return !is.elsewhere
}

// The parts of an applier's error message.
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

// causeOf removes positions and the statement, which can hold credentials, from an applier's error.
func causeOf(message string) string {
	message = messagePreamble.ReplaceAllString(message, "")
	return strings.TrimSpace(messageOfRows.ReplaceAllString(messageOfQuery.ReplaceAllString(message, "$1"), ""))
}

// verdict is what a member knows about a transaction.
type verdict struct {
	Applied bool `json:"applied,omitempty"`
	// Pending means that its server runs, and has neither applied the transaction nor failed at it.
	Pending bool `json:"pending,omitempty"`
}

func (a *applier) onFailure(ctx context.Context, _ paxos.NodeID, text string) (verdict, error) {
	g, err := gtid.Parse(text)
	if err != nil || !a.o.Replicates() {
		return verdict{}, err
	}
	have, err := a.o.Server.Executed(ctx)
	if err == nil && have.Contains(g) {
		return verdict{Applied: !journal.Voided(a.o.Journal).Contains(g)}, nil
	}
	is := a.failure.get()
	return verdict{Pending: !is.persists || is.txn != g}, nil
}

// watchFailures resolves the failures of this node's server until ctx ends.
func (a *applier) watchFailures(ctx context.Context) {
	for retry.Sleep(ctx, lookEvery) == nil {
		if is := a.failure.get(); is.executed != nil {
			if err := a.resolve(ctx, is); err != nil && ctx.Err() == nil {
				a.o.Logger.Warn("failed transaction of the source not voided yet", telemetry.KeyError, err)
				_ = retry.Sleep(ctx, retryAfter)
			}
		}
	}
}

// resolve asks the other members about a failure. The leader voids it if they all have it.
func (a *applier) resolve(ctx context.Context, is failed) error {
	first, found, err := journal.FirstMissing(a.o.Journal, is.executed)
	if err != nil || !found {
		return err
	}
	if g, named := failedGTID(is.message); named && g != first.GTID || journal.Voided(a.o.Journal).Contains(first.GTID) {
		return nil // the next attempt gets further
	}
	verdicts, _ := peers.AskOthers[verdict](ctx, a.o.Peers, callFailure, first.GTID.String())
	var all verdict
	for _, v := range verdicts {
		all.Applied, all.Pending = all.Applied || v.Applied, all.Pending || v.Pending
	}
	a.failure.update(is.executed, func(is *failed) { is.txn, is.elsewhere = first.GTID, is.elsewhere || all.Applied })
	st, _ := a.state()
	epoch, leads := a.o.Leads()
	// A transaction from before the import was acknowledged to a client, and is never voided.
	if !leads || !is.persists || is.elsewhere || all.Applied || all.Pending || st.From == 0 || first.Instance < st.From {
		return nil
	}
	return a.writer.interrupt(func() error { return a.void(ctx, st, epoch, is, first) })
}

// refusal is the error of the latest statement of the import itself that was voided.
type refusal struct {
	GTID  string `json:"gtid"`
	Errno uint16 `json:"errno"`
	Error string `json:"error"`
}

// void records why a transaction has failed, and then voids it and all later ones.
func (a *applier) void(ctx context.Context, st State, epoch uint64, is failed, first journal.Missing) error {
	var err error
	if first.GTID.UUID.String() == st.Own {
		err = a.store(ctx, refusalKey, refusal{GTID: first.GTID.String(), Errno: uint16(is.errno), Error: causeOf(is.message)})
	} else {
		err = a.pause(ctx, pauseAfter(first, historyOf(a.o.Journal).original(first.GTID), is))
	}
	if err != nil {
		return err
	}
	_, err = a.o.Change(ctx, func(*journal.Settings) (entry.Change, error) {
		if now, leads := a.o.Leads(); !leads || now != epoch {
			return entry.Change{}, errMoved
		}
		set, err := journal.FromMissing(a.o.Journal, is.executed, first.GTID)
		if err != nil {
			return entry.Change{}, err
		}
		set.Union(journal.Voided(a.o.Journal))
		return entry.Change{By: self, Set: map[string]string{journal.VoidKey: set.String()}}, nil
	})
	if err == nil {
		a.failure.update(is.executed, func(is *failed) { *is = failed{} })
	}
	return err
}

var errNotApplied = errors.New("the leader's server has not applied all transactions of the source")
