package settings

import (
	"context"
	"maps"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The result of a logged transaction can depend on mysqld's startup options (see
// mysqld.StartupOptions). For example, a binary log event may give its time zone as SYSTEM, which
// means the zone with which the server was started. Every server must therefore apply a transaction
// with the option values that the master had when it ran the transaction. The master's values are
// normally the configured ones; if they differ, the setting RunningKey holds them. A changed
// startup option takes effect at the next promotion, during which the new master restarts its
// server.

// RunningKey is the key of the setting that holds the startup options with which the master's
// mysqld is actually running, if they differ from the configured options. The value is valid until
// the next promotion of a master, which starts a new epoch.
const RunningKey journal.Key[mysqld.Startup] = "engine.running"

// RestartReason is the reason given for restarting a server to change its options.
const RestartReason = "it must restart with different options"

// Recorded returns the startup options that the master ran with at the given log position, if that
// master has stored them in the setting RunningKey. Otherwise it returns false, and the configured
// options apply.
func Recorded(at journal.Point) (mysqld.Startup, bool) {
	if RunningKey.ChangedAt(at.Settings) <= at.Epoch {
		return nil, false
	}
	return RunningKey.Lookup(at.Settings)
}

// effectiveStartup returns the startup options with which the transactions at a log position must be
// applied.
func (sh *Shared) effectiveStartup(at journal.Point) mysqld.Startup {
	if recorded, ok := Recorded(at); ok {
		return recorded
	}
	return sh.configured(at.Settings)
}

func (sh *Shared) configured(s *journal.Settings) mysqld.Startup {
	c, _ := Resolve(*sh.file(), s) // settings that conflict with the file do not affect the options
	if c.Engine.TimeZone == "" {
		c.Engine.TimeZone = sh.o.Own()[mysqld.ZoneOption]
	}
	return mysqld.StartupOf(c.Common())
}

// awaitsPromotion reports whether a change of the startup options has yet to take effect.
func (sh *Shared) awaitsPromotion() bool {
	at := sh.o.Journal.Point()
	return !maps.Equal(sh.effectiveStartup(at), sh.configured(at.Settings))
}

// keepRunning handles a settings change c that would alter the startup options. The master's mysqld
// keeps its current startup options until it restarts, and the followers must use the same options
// as the master. keepRunning therefore extends c so that c also stores the current options in
// RunningKey.
func (sh *Shared) keepRunning(c *entry.Change) error {
	if _, set := c.Set[string(RunningKey)]; set {
		return nil
	}
	at := sh.o.Journal.Point()
	running := sh.effectiveStartup(at)
	at.Instance++
	at.Settings = at.Settings.After(at.Instance, *c)
	if maps.Equal(running, sh.effectiveStartup(at)) {
		return nil
	}
	return RunningKey.Set(c, running)
}

// RecordRunning tells the followers which startup options the new master's mysqld runs with, by
// storing them in RunningKey. This is needed if the settings changed during the promotion, after
// mysqld had started. If the settings in the log already specify those options, it stores nothing.
// Call RecordRunning before the master's first transaction.
func (sh *Shared) RecordRunning(ctx context.Context) error {
	running := sh.o.Server.Options.Running()
	if maps.Equal(running, sh.effectiveStartup(sh.o.Journal.Point())) {
		return nil
	}
	_, err := RunningKey.Store(ctx, sh.Change, "", running)
	return err
}

// replicaOptions holds what Shared.NeedsRestart remembers between calls.
type replicaOptions struct {
	mu sync.Mutex
	// The fields epoch and settings cache the last result of NeedsRestart: transactions of this
	// epoch under these settings need no restart of the server.
	epoch    paxos.Instance
	settings *journal.Settings
	// since is the log position of the transaction that caused the last restart of mysqld with
	// different startup options, or 0. Transactions before that position never cause another
	// restart. This rule prevents an endless cycle: a restart loses the prepared XA transactions,
	// so the server applies them again, and they would demand a restart with the previous options.
	since     paxos.Instance
	requested journal.Point // set by PrepareRestart, until the next start
}

// pinForStart selects the startup options for the next start of mysqld. If PrepareRestart has
// requested options, it uses those. Otherwise it uses the current master's options, which a
// follower needs in order to apply the log. The only member of a cluster uses its configured
// options instead, because it is about to become the master.
func (sh *Shared) pinForStart() {
	r := &sh.replica
	r.mu.Lock()
	defer r.mu.Unlock()
	at := r.requested
	r.settings = nil
	r.since = at.Instance
	r.requested = journal.Point{}
	switch {
	case at.Instance != 0:
		sh.o.Server.Options.Pin(sh.effectiveStartup(at))
	case len(sh.o.Group.Leader().Members.List) > 1:
		sh.o.Server.Options.Pin(sh.effectiveStartup(sh.o.Journal.Point()))
	default:
		sh.o.Server.Options.Pin(nil)
	}
}

// NeedsRestart reports whether the server's startup options differ from those that the transactions
// at a log position need. If so, the server must restart before it applies these transactions. If
// no restart is needed, NeedsRestart also updates the global variables on which these transactions
// depend; see applyPinned.
func (sh *Shared) NeedsRestart(ctx context.Context, at journal.Point) (bool, error) {
	r := &sh.replica
	r.mu.Lock()
	defer r.mu.Unlock()
	if (at.Settings == r.settings && at.Epoch == r.epoch) || at.Instance < r.since {
		return false, nil
	}
	if !maps.Equal(sh.effectiveStartup(at), sh.o.Server.Options.Running()) {
		return true, nil
	}
	if err := sh.applyPinned(ctx, at); err != nil {
		return false, err
	}
	r.epoch, r.settings = at.Epoch, at.Settings
	return false, nil
}

// PrepareRestart prepares a restart of mysqld with the startup options that the transactions at a
// log position need. The parameter executed is the GTID set of all transactions before that
// position. PrepareRestart waits until the server has executed this set and flushed it to disk. The
// caller can then kill the server without losing transactions.
func (sh *Shared) PrepareRestart(ctx context.Context, executed string, at journal.Point) error {
	if executed != "" {
		if err := sh.o.Server.Replica.AwaitExecuted(ctx, executed); err != nil {
			return err
		}
	}
	if err := sh.o.Server.Binlog.Rotate(ctx); err != nil { // flushes the redo log, and stores the GTIDs
		return err
	}
	sh.replica.mu.Lock()
	defer sh.replica.mu.Unlock()
	sh.replica.requested = at
	return nil
}
