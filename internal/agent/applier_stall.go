package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// Replication can deadlock with a client of the read-only port, as follows. The client's LOCK
// TABLES has locked one table, and waits for a second table that a prepared XA transaction has
// locked. The applier waits for the first table, so it never reaches the XA COMMIT or XA ROLLBACK
// that would release the second. MySQL does not detect this deadlock, and keeps waiting even after
// the client has disconnected.
const (
	stallTimeout       = 20 * time.Second // how long a client may wait for locks while replication is also waiting
	stallCheckInterval = 5 * time.Second  // the interval between two checks
)

// applierStall tracks how long the replication applier has made no progress.
type applierStall struct {
	executed  *gtid.Set
	since     time.Time
	lastCheck time.Time
}

// due reports whether it is time to check which locks the applier waits for. A check is due if the
// server's executed GTID set has not changed for stallTimeout, and the last check was at least
// stallCheckInterval ago.
func (h *applierStall) due(executed *gtid.Set, now time.Time) bool {
	if h.executed == nil || !h.executed.Equal(executed) {
		h.executed, h.since = executed, now
		return false
	}
	if now.Sub(h.since) < stallTimeout || now.Sub(h.lastCheck) < stallCheckInterval {
		return false
	}
	h.lastCheck = now
	return true
}

// resolveStall breaks a deadlock between replication and clients. If replication has been waiting
// for stallTimeout, resolveStall kills the client sessions that are also waiting for locks.
func (d *localServer) resolveStall(ctx context.Context, executed *gtid.Set) error {
	if !d.stall.due(executed, time.Now()) {
		return nil
	}
	_, err := d.Sessions.EndLockWaiters(ctx, stallTimeout)
	return err
}
