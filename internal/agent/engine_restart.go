package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/departure"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
)

// forwardTimeout is how long a restart of mysqld waits for the read-only port to find another member.
const forwardTimeout = 500 * time.Millisecond

// engineChange is what the next start of mysqld takes from the node's machine and configuration file.
type engineChange struct {
	install install.Install
	options map[string]string
}

// restartEngine restarts this follower's mysqld in the background. Sessions of the read-write and splitting ports
// stay open. If the node is elected meanwhile, the restart waits until it is a follower again.
func (a *Agent) restartEngine(in install.Install, options map[string]string) error {
	if !a.isFollower() || a.loop.Last().View.Lead.Self {
		return api.Refused(api.NeedsNodeRestart, "this node is not a replicating follower", "restart the whole node, without --engine-only")
	}
	if a.nextEngine.Swap(&engineChange{in, options}) != nil {
		return nil // a restart is under way
	}
	a.log.Info("restarting mysqld", telemetry.KeyVersion, in.Version.Release())
	a.tasks.startDetached(func(ctx context.Context) {
		for stopped := false; !stopped && retry.Sleep(ctx, 100*time.Millisecond) == nil && a.nextEngine.Load() != nil; {
			if a.isFollower() && !a.loop.Last().View.Lead.Self {
				a.withoutReaders(ctx, func() { stopped = a.loop.RestartServerCleanly(ctx) })
			}
		}
	})
	return nil
}

// withoutReaders moves the clients of the read-only port away from the local server, and then calls stop, which
// asks the control loop to stop that server.
func (a *Agent) withoutReaders(ctx context.Context, stop func()) {
	a.proxy.AvoidLocalReads(true)
	defer a.proxy.AvoidLocalReads(false)
	a.peers.AnnounceNow()
	_, _ = retry.Within(ctx, forwardTimeout, 10*time.Millisecond, func() (bool, error) { return a.proxy.ReadsForwardedTo() != "", nil })
	a.dismiss(ctx, proxy.Dismissal{
		LocalReads: true, Idle: departure.IdleTime, Finish: a.settings.Now().Switchover.Drain.D(), Reason: "this node's mysqld is restarting",
	})
	stop()
	_ = a.loop.Enforce(ctx) // closes the port to the local server; fails only if the node is stopping
}

// configureEngine is called before each start of mysqld.
func (a *Agent) configureEngine(ctx context.Context) {
	if next := a.nextEngine.Swap(nil); next != nil {
		file := a.cfg
		file.Engine.Options = next.options
		a.db.Replace(next.install, a.frontend.serverOptions(&file))
		a.ownCommon.Store(new(file.Common()))
		a.settings.ReplaceFile(&file)
	}
	a.settings.CatchUp(ctx)
}

// commonOptions returns this node's values of the mysqld options that affect query results.
func (a *Agent) commonOptions() config.Common {
	if a.ownCommon.Load() == nil {
		a.ownCommon.CompareAndSwap(nil, new(a.cfg.Common()))
	}
	return *a.ownCommon.Load()
}

// release returns the MySQL release that this node runs now. Agent.install is the one that it has started with.
func (a *Agent) release() string { return a.db.Install().Version.Release() }
