package agent

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/runaway"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// newGuards builds the components that end statements which exhaust disk space or memory.
func newGuards(a *Agent) (disk *runaway.Disks, memory *runaway.Guard) {
	o := runaway.Options{Server: a.db.Sessions, PID: a.db.PID, Clients: guardedClients{a.proxy, a}, Record: a.events.Record, Logger: a.log}
	disk = runaway.ForDisks(o, filepath.Dir(a.db.Socket()), datadir.LogDir(a.cfg.Node.DataDir), int64(a.cfg.Health.MinFree))
	o.Reclaim, o.Warn = a.backups.space.EndServers, a.incidents.Warn
	return disk, runaway.ForMemory(o, int64(a.cfg.Health.MinFreeMemory))
}

// guardedClients adds the conversion to encryption to the proxy's clients.
type guardedClients struct {
	runaway.Clients
	a *Agent
}

func (c guardedClients) InterruptStatement(connection uint32, code uint16, message string) bool {
	c.a.encryption.Interrupting(connection, message)
	return c.Clients.InterruptStatement(connection, code, message)
}

// logDiskFull reports whether the log is waiting for space that the end of a statement will not free.
func (a *Agent) logDiskFull() bool { return a.host.DiskFull() && !a.diskGuard.Relieving() }

// leaveLowDisk moves the master role away from a disk that is almost full, until ctx is canceled.
func (a *Agent) leaveLowDisk(ctx context.Context) {
	a.preference.LeaveLowDisk(ctx, func() []events.Event { return a.events.Newest(events.MaxRetained) })
}

func concernsConnectionLimit(p api.Problem) bool {
	return p.Name == problem.TooManyConnections || p.Name == problem.ConnectionsNearLimit
}

// watchCrowd looks for the statement that has used up the connections, until ctx is canceled.
func (a *Agent) watchCrowd(ctx context.Context) {
	a.crowd.Run(ctx, a.log, a.db.Sessions, func() bool {
		v := a.clientPath.Verdict()
		return slices.ContainsFunc(slices.Concat(v.Problems, v.Notices), concernsConnectionLimit)
	})
}

// nameCrowd adds that statement to too_many_connections or connections_near_limit.
func (a *Agent) nameCrowd(problems []api.Problem) {
	if i, text := slices.IndexFunc(problems, concernsConnectionLimit), a.crowd.Description(); i >= 0 && text != "" {
		problems[i].Reason += "; " + text
	}
}
