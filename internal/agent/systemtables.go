package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// roleChangeTimeout limits each operation in this file that runs during a role change. A failure
	// of such an operation must not prevent the role change.
	roleChangeTimeout = time.Second
	// gtidCheckTimeout limits a periodic check, which can be slow on a busy server.
	gtidCheckTimeout = 10 * time.Second
)

// reloadGrants ensures that promoting this server does not bring back a revoked GRANT OPTION. After
// REVOKE GRANT OPTION, MySQL can keep the privilege in its cache until the grant tables are
// reloaded. A failed account management statement causes such a reload, but only on the master,
// because failed statements are not replicated. A follower's cache can therefore still hold a GRANT
// OPTION that is gone on the master.
func (d *localServer) reloadGrants(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, roleChangeTimeout)
	defer cancel()
	if err := d.DropRevokedGrantOptions(ctx); err != nil {
		d.log.Warn("grant tables not checked before the promotion", telemetry.KeyError, err)
	}
}

// protectGTIDs reverts any changes that clients make to the table mysql.gtid_executed while the
// server is writable. It checks once per second, or less often if the table is large, until ctx is canceled.
func (d *localServer) protectGTIDs(ctx context.Context) {
	for range retry.Every(ctx, time.Second) {
		if d.GTIDTable.CheckIsDue() && d.gtidsChanged(ctx, gtidCheckTimeout) {
			d.role.Lock()
			d.restoreGTIDs(ctx)
			d.role.Unlock()
		}
	}
}

// endWrites sets super_read_only, and then reverts any last changes that clients have made to the
// table mysql.gtid_executed. The caller holds the role mutex.
func (d *localServer) endWrites(ctx context.Context) error {
	if err := d.Binlog.SetReadOnly(ctx, true); err != nil {
		return err
	}
	if d.gtidsChanged(ctx, roleChangeTimeout) {
		d.restoreGTIDs(ctx)
	}
	d.GTIDTable.Release()
	return nil
}

func (d *localServer) gtidsChanged(ctx context.Context, limit time.Duration) bool {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	changed, err := d.GTIDTable.Changed(limited)
	if err != nil && ctx.Err() == nil && d.PID() != 0 {
		d.log.Warn("mysql.gtid_executed not checked", telemetry.KeyError, err)
	}
	return changed
}

// restoreGTIDs restores mysql.gtid_executed, and logs the result. The caller holds the role mutex.
func (d *localServer) restoreGTIDs(ctx context.Context) {
	const hint = "find the stored program or the session that writes to this table, and revoke its privilege"
	ctx, cancel := context.WithTimeout(ctx, roleChangeTimeout)
	defer cancel()
	if err := d.GTIDTable.Restore(ctx); err != nil {
		d.log.Error("a client has changed mysql.gtid_executed, and the table is not restored yet", telemetry.KeyError, err, telemetry.KeyHint, hint)
		return
	}
	d.log.Error("a client has changed mysql.gtid_executed; the table was restored", telemetry.KeyHint, hint)
}
