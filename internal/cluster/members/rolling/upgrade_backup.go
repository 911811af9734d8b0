package rolling

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// noTarget is the refusal of a cluster that makes no backups.
const noTarget = "no_backup_target"

// backUp takes a full backup once all members run the same series. Until then, a restore needs the
// later series to open a backup of the earlier one.
func (r *restarter) backUp(ctx context.Context) error {
	st, err := r.client.Status(ctx)
	if err != nil || !oneSeries(st) {
		return err
	}
	err = r.takeFullBackup(ctx)
	switch {
	case isRefusal(err, noTarget):
		fmt.Fprintln(r.Out, "no full backup was taken, because the cluster has no backup.target")
	case err != nil:
		return hint.Add(fmt.Errorf("all members are upgraded, but the full backup is not complete: %w", err),
			"'phxsql status' shows its progress and problems; 'phxsql backup now' starts another")
	default:
		fmt.Fprintln(r.Out, "the full backup is complete")
	}
	return nil
}

func oneSeries(st api.Status) bool {
	series := map[string]bool{}
	for _, m := range st.Members {
		if m.State != api.StateWitness {
			series[install.Series(m.Engine.Version)] = true
		}
	}
	return len(series) == 1
}

func isRefusal(err error, name string) bool {
	refusal, ok := errors.AsType[*api.Error](err)
	return ok && refusal.Name == name
}

// takeFullBackup requests a full backup, and waits for it. After the restarts, the member that
// writes backups can still change, so the request is repeated to each new one. The timeout applies
// only while no full backup is running.
func (r *restarter) takeFullBackup(ctx context.Context) error {
	if _, err := api.ListBackups.Call(ctx, r.client); isRefusal(err, noTarget) {
		return err
	}
	fmt.Fprintln(r.Out, "taking a full backup")
	var asked paxos.NodeID
	var previous time.Time // by the target's clock
	for active := time.Now(); time.Since(active) < r.Timeout; {
		sender, found := r.backupSender(ctx)
		switch {
		case !found:
		case asked != 0 && sender.Backup.LastFullBackup.After(previous):
			return nil
		case sender.ID != asked:
			if res, err := api.StartBackup.Call(ctx, r.client, api.BackupRequest{By: r.client.By}); err == nil {
				asked, previous = res.Member, sender.Backup.LastFullBackup
			}
		case sender.Backup.FullBackupProgress != nil:
			active = time.Now()
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return fmt.Errorf("no member has worked on it for %v", r.Timeout)
}

// backupSender returns the member that writes backups, once it has examined the target.
func (r *restarter) backupSender(ctx context.Context) (api.MemberStatus, bool) {
	st, _ := r.client.Status(ctx) // without a status, no member is found
	for _, m := range st.Members {
		if m.Alive && m.Backup != nil && !m.Backup.Unexamined {
			return m, true
		}
	}
	return api.MemberStatus{}, false
}
