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
// mysqld.StartupOptions). For example, the log names the time zone only as SYSTEM. Every server
// must therefore apply a transaction with the option values that the master had when it ran the
// transaction. These are the configured values, unless the setting RunningKey overrides them. A
// changed startup option takes effect at the next promotion, during which the new master restarts
// its server.

// RunningKey is the key of the setting that holds the master's actual startup options, if they
// differ from the configured options. The value is valid for the rest of the epoch in which it was
// set.
const RunningKey journal.Key[mysqld.Startup] = "engine.running"

// RestartReason is the reason given for restarting a server to change its options.
const RestartReason = "it must restart with different options"

// Recorded returns the value of RunningKey, if it is valid at a position.
func Recorded(at journal.Point) (mysqld.Startup, bool) {
	if RunningKey.ChangedAt(at.Settings) <= at.Epoch {
		return nil, false
	}
	return RunningKey.Lookup(at.Settings)
}

// inForce returns the startup options with which the transactions at a log position must be
// applied.
func (sh *Shared) inForce(at journal.Point) mysqld.Startup {
	if recorded, ok := Recorded(at); ok {
		return recorded
	}
	return sh.configured(at.Settings)
}

func (sh *Shared) configured(s *journal.Settings) mysqld.Startup {
	c, _ := Resolve(*sh.o.File, s) // settings that conflict with the file do not affect the options
	if c.Engine.TimeZone == "" {
		c.Engine.TimeZone = sh.o.Own()[mysqld.ZoneOption]
	}
	return mysqld.StartupOf(c.Common())
}

// awaitsPromotion reports whether a change of the startup options has yet to take effect.
func (sh *Shared) awaitsPromotion() bool {
	at := sh.o.Journal.Point()
	return !maps.Equal(sh.inForce(at), sh.configured(at.Settings))
}

// keepRunning ensures that a change of settings does not affect the startup options of the current
// epoch. If necessary, it extends the change to store the current options in RunningKey.
func (sh *Shared) keepRunning(c *entry.Change) error {
	if _, set := c.Set[string(RunningKey)]; set {
		return nil
	}
	at := sh.o.Journal.Point()
	running := sh.inForce(at)
	at.Instance++
	if at.Settings = at.Settings.After(at.Instance, *c); maps.Equal(running, sh.inForce(at)) {
		return nil
	}
	return RunningKey.Set(c, running)
}

// RecordRunning stores the startup options of this node's server in RunningKey, if the log implies
// different options. It must be called before the first transaction of an epoch, because the
// settings can change during a promotion.
func (sh *Shared) RecordRunning(ctx context.Context) error {
	running := sh.o.Server.Options.Running()
	if maps.Equal(running, sh.inForce(sh.o.Journal.Point())) {
		return nil
	}
	_, err := RunningKey.Store(ctx, sh.Change, "", running)
	return err
}

// replicaOptions is the state of Shared.Differ.
type replicaOptions struct {
	mu sync.Mutex
	// The running server needs no restart for the transactions of this epoch with these settings.
	epoch    paxos.Instance
	settings *journal.Settings
	// since is the log position for whose options the running server was restarted, or 0. The
	// server is never restarted again for the options of an earlier position. Each restart loses
	// the prepared XA transactions, so such restarts would repeat forever.
	since     paxos.Instance
	requested journal.Point // set by PrepareRestart, until the next start
}

// pinForStart selects the startup options for the server's next start. It uses the options that
// PrepareRestart has requested, or else those of the current master. In a cluster with one member,
// it uses the configured options, because that member is about to be promoted.
func (sh *Shared) pinForStart() {
	r := &sh.replica
	r.mu.Lock()
	defer r.mu.Unlock()
	at := r.requested
	r.settings, r.since, r.requested = nil, at.Instance, journal.Point{}
	switch {
	case at.Instance != 0:
		sh.o.Server.Options.Pin(sh.inForce(at))
	case len(sh.o.Group.Leader().Members.List) > 1:
		sh.o.Server.Options.Pin(sh.inForce(sh.o.Journal.Point()))
	default:
		sh.o.Server.Options.Pin(nil)
	}
}

// Differ reports whether the server's startup options differ from those that the transactions at a
// log position need. If so, the server must restart before it applies these transactions.
func (sh *Shared) Differ(_ context.Context, at journal.Point) (bool, error) {
	r := &sh.replica
	r.mu.Lock()
	defer r.mu.Unlock()
	if at.Settings == r.settings && at.Epoch == r.epoch || at.Instance < r.since {
		return false, nil
	}
	if !maps.Equal(sh.inForce(at), sh.o.Server.Options.Running()) {
		return true, nil
	}
	r.epoch, r.settings = at.Epoch, at.Settings
	return false, nil
}

// PrepareRestart prepares a restart of the server with the startup options of a log position. It
// waits until the server has durably executed the given GTID set, which holds the transactions
// before that position. The server can then be killed.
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
