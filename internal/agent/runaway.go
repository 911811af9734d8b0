package agent

import (
	"context"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/runaway"
)

// newGuards builds the components that end statements which exhaust disk space or memory.
func newGuards(a *Agent) (disk, memory *runaway.Guard) {
	o := runaway.Options{Server: a.db.Sessions, PID: a.db.PID, Clients: a.proxy, Record: a.events.Record, Logger: a.log}
	return runaway.ForDisk(o, filepath.Dir(a.db.Socket()), int64(a.cfg.Health.MinFree)), runaway.ForMemory(o)
}

// logDiskFull reports whether the log is waiting for space that the end of a statement will not free.
func (a *Agent) logDiskFull() bool { return a.host.DiskFull() && !a.diskGuard.Relieving() }

// leaveLowDisk moves the master role away from a disk that is almost full, until ctx is canceled.
func (a *Agent) leaveLowDisk(ctx context.Context) {
	a.preference.LeaveLowDisk(ctx, func() []events.Event { return a.events.Newest(events.MaxRetained) })
}
