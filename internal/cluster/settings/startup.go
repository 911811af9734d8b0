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

// The result of a logged transaction can depend on the startup options (see mysqld.StartupOptions). For
// example, the log names the time zone only as SYSTEM. Every server must therefore apply a transaction
// with the values that the master had. These are the configured values, unless RunningKey has others.
// A change takes effect when the next master is promoted, which restarts its server for that purpose.

// RunningKey is the key of the setting that holds the master's startup options when they are not the
// configured ones. It is valid for the rest of the epoch in which it was set.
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

// inForce returns the startup options of the transactions at a position.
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

// keepRunning extends a change so that it leaves the startup options of the current epoch as they are.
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

// RecordRunning makes the log state the startup options of this node's server. It must precede the
// first transaction of an epoch, because the settings can change during a promotion.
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
	// since is the instance for which the running server was restarted, or 0. It never goes back to the
	// options of an earlier instance: each restart loses the prepared XA transactions, so that would not end.
	since     paxos.Instance
	requested journal.Point // set by PrepareRestart, until the next start
}

// pinForStart selects the startup options for the next start: those that PrepareRestart has requested,
// or else those of the current master. The only member of a cluster is about to be promoted instead.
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

// Differ reports whether the server must restart before it applies the transactions at a position.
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

// PrepareRestart waits until the server has durably executed a GTID set, which holds the transactions
// before a position. The server can then be killed, and starts with the options of that position.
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
