package agent

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// refenceTimeout limits how long the server may take to set super_read_only again. It exceeds the
// longest time for which an abandoned statement of an undo can wait for a lock.
const refenceTimeout = 20 * time.Second

// whileWritable calls f while the agent's sessions may write on the master.
//
// In read-only mode, it clears super_read_only for that time. That would also let clients write if
// they, or the definers of their routines, have CONNECTION_ADMIN. The clients of the read-write
// port are therefore drained first, as for a switchover, and wait until f has returned. The proxy
// itself refuses writes on the master's read-only port.
func (a *Agent) whileWritable(ctx context.Context, f func() error) error {
	switch {
	case !a.db.fenced.Load():
		return f()
	case a.retention.RefusesWrites():
		return api.Refused("log_full", "the cluster refuses writes until its log has been purged", "see the problems in 'phxsql status'")
	case a.settings.Superseded():
		return api.Refused("superseded", "another server has taken over from this cluster", "revert the changes on that server")
	}
	left, release, err := a.gates.hold(ctx, fenceGrace)
	if err != nil {
		return api.Unavailable("undo_interrupted", "nothing was changed: "+err.Error(), "repeat the command")
	}
	defer release()
	if left > 0 {
		if _, err := a.db.Sessions.KillClients(ctx); err != nil {
			return err
		}
	}
	defer a.db.refence(ctx)
	if err := a.db.unfence(ctx, a.gates.allows); err != nil {
		return err
	}
	return f()
}

// unfence clears super_read_only on a fenced master, and leaves read_only set. The caller must call
// refence even after an error.
func (d *localServer) unfence(ctx context.Context, serves func() bool) error {
	// The statement must not be abandoned, or the server could execute it after refence.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), refenceTimeout)
	defer cancel()
	d.role.Lock()
	defer d.role.Unlock()
	d.unfencings.Add(1)
	if !serves() {
		return api.Unavailable("undo_interrupted", "nothing was changed: the master is changing", "repeat the command")
	}
	if !d.fenced.Load() {
		return nil
	}
	if err := d.Binlog.EnableSemiSync(ctx); err != nil {
		return err
	}
	return d.Exec(ctx, "clear super_read_only", "SET GLOBAL super_read_only = OFF")
}

// refence sets super_read_only again, unless read-only mode has ended meanwhile. If that fails, it
// kills the server, which starts read-only.
func (d *localServer) refence(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), refenceTimeout)
	defer cancel()
	d.role.Lock()
	defer d.role.Unlock()
	defer d.unfencings.Add(1)
	if !d.fenced.Load() || d.PID() == 0 {
		return
	}
	if err := d.Binlog.SetReadOnly(ctx, true); err != nil {
		d.log.Error("killing mysqld: it cannot be made read-only again", telemetry.KeyError, errors.Join(err, d.Server.Kill()))
	}
}

// ObserveReadOnly reports whether the server is read-only. A server that is between unfence and
// refence counts as read-only, so that the control loop does not interfere.
func (d *localServer) ObserveReadOnly(ctx context.Context) (bool, error) {
	before := d.unfencings.Load()
	on, err := d.ReadOnly(ctx)
	unfenced := before%2 == 1 || d.unfencings.Load() != before
	return on || (unfenced && d.fenced.Load()), err
}
