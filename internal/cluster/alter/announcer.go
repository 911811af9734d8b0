package alter

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// pollInterval is the interval at which the master polls for running ALTER TABLE statements. A
	// statement is announced if it appears in two consecutive polls.
	pollInterval = 250 * time.Millisecond
	// repeatEvery is the interval at which the master announces a running ALTER TABLE again, so
	// that followers that have restarted in the meantime also learn of it.
	repeatEvery = 5 * time.Second
)

// Announcer announces the long ALTER TABLE statements of a master, one at a time.
type Announcer struct {
	Server *applier.Alters
	Engine func() string // returns the server's version
	// Active reports whether this node is the master and may write notices to the log.
	Active func() bool
	// Place appends a notice of kind entry.Alter to the log, and returns when it is chosen.
	Place func(ctx context.Context, text []byte) error
	// Refuses, if not nil, is called before a statement is announced, and can prevent the
	// announcement by returning an error. Followers then receive the statement through ordinary
	// replication, after the master has committed it.
	Refuses func(ctx context.Context, l applier.TableLock, text string) error
	Logger  *slog.Logger

	previous []applier.TableLock // the result of the last poll
	refused  map[applier.StatementID]bool
	current  *announced
}

type announced struct {
	lock   applier.TableLock
	notice notice
	placed time.Time
}

// Run announces statements until ctx ends.
func (a *Announcer) Run(ctx context.Context) {
	a.refused = map[applier.StatementID]bool{}
	for range retry.Every(ctx, pollInterval) {
		if !a.Active() && a.current == nil {
			a.previous = nil
			continue
		}
		step, cancel := context.WithTimeout(ctx, repeatEvery)
		err := a.poll(step)
		cancel()
		if err != nil {
			a.Logger.Debug("ALTER TABLE not announced", telemetry.KeyError, err)
		}
	}
}

func (a *Announcer) poll(ctx context.Context) error {
	locks, err := a.Server.Locks(ctx)
	if c := a.current; c != nil && (!a.Active() || (err == nil && !stillHeld(locks, c.lock))) {
		// Tell the followers that the statement has ended. Losing this message is harmless: the
		// master no longer repeats its announcement of the statement, so the followers roll back
		// their own execution of it after a timeout.
		a.current = nil
		return a.place(ctx, notice{ID: c.notice.ID, Ended: true})
	}
	if err != nil {
		return err
	}
	previous := a.previous
	a.previous = locks
	if len(locks) == 0 {
		clear(a.refused)
	}
	working := slices.DeleteFunc(slices.Clone(locks), func(l applier.TableLock) bool {
		return a.refused[l.Statement] || !slices.ContainsFunc(previous, func(p applier.TableLock) bool { return inSameLongPhase(p, l) })
	})
	if a.current == nil && len(working) > 0 {
		first := working[0].Statement
		if err := a.choose(ctx, slices.DeleteFunc(working, func(l applier.TableLock) bool { return l.Statement != first })); err != nil {
			return err
		}
	}
	if c := a.current; c != nil && time.Since(c.placed) >= repeatEvery {
		if err := a.place(ctx, c.notice); err != nil {
			return err
		}
		c.placed = time.Now()
	}
	return nil
}

// inSameLongPhase reports whether the locks from two consecutive polls show the same statement in
// the same long-running phase: an in-place ALTER, or a phase that blocks writes.
func inSameLongPhase(first, second applier.TableLock) bool {
	return stillHeld([]applier.TableLock{second}, first) && first.Type == second.Type && first.InPlace() == second.InPlace() &&
		(second.InPlace() || second.Type == sqladmin.LockNoWrite)
}

// stillHeld reports whether the statement that held lock l still has a lock, of any type, on the
// same table.
func stillHeld(locks []applier.TableLock, l applier.TableLock) bool {
	return slices.ContainsFunc(locks, func(o applier.TableLock) bool {
		return o.Statement == l.Statement && o.Schema == l.Schema && o.Table == l.Table
	})
}

// choose selects the statement that holds the given metadata locks as the next one to announce. If
// followers cannot execute that statement concurrently, choose records it as refused instead.
func (a *Announcer) choose(ctx context.Context, owned []applier.TableLock) error {
	statement, undescribed := a.Server.Describe(ctx, owned[0])
	locks, err := a.Server.Locks(ctx)
	if err != nil || !stillHeld(locks, owned[0]) {
		return err
	}
	var n notice
	var refusal error
	for _, l := range owned {
		n = notice{ID: rand.Text(), Schema: l.Schema, Table: l.Table, InPlace: l.InPlace(),
			BlocksWrites: l.Type == sqladmin.LockNoWrite, Engine: a.Engine(), Statement: statement}
		if refusal = undescribed; refusal == nil {
			_, refusal = planOf(n)
		}
		if refusal == nil && a.Refuses != nil {
			refusal = a.Refuses(ctx, l, string(statement.Text))
		}
		if refusal == nil {
			_, refusal = n.encode()
		}
		if refusal == nil {
			a.current = &announced{lock: l, notice: n}
			return nil
		}
		if !errors.Is(refusal, errOtherTable) {
			break
		}
	}
	a.refused[owned[0].Statement] = true
	if !errors.Is(refusal, errNotAlter) {
		a.Logger.Warn("ALTER TABLE will cause replication lag", telemetry.KeyName, n.name(), telemetry.KeyReason, refusal)
	}
	return nil
}

func (a *Announcer) place(ctx context.Context, n notice) error {
	text, err := n.encode()
	if err != nil {
		return err
	}
	return a.Place(ctx, text)
}
