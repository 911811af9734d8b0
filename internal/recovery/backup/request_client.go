package backup

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// handOverWait is how long a request waits for a member to take over the backups.
const handOverWait = 15 * time.Second

// Request asks for a full backup or a test restore through the admin API. It waits while the backups
// pass from one member to another, as they do after the creation of a cluster or a change of master.
func Request(ctx context.Context, c *api.Client, e api.Endpoint[api.BackupRequest, api.BackupResult]) (api.BackupResult, error) {
	send := func(ctx context.Context) (api.BackupResult, error) {
		return e.Call(ctx, c, api.BackupRequest{By: c.By})
	}
	return sendAfterHandOver(ctx, send, c.Status)
}

func sendAfterHandOver(ctx context.Context, send func(context.Context) (api.BackupResult, error),
	status func(context.Context) (api.Status, error)) (api.BackupResult, error) {
	for since := time.Now(); ; {
		res, err := send(ctx)
		if err == nil {
			return res, nil
		}
		switch api.ToError(err).Name {
		case "no_backup_sender":
		case "no_follower":
			st, unknown := status(ctx)
			if unknown != nil || !slices.ContainsFunc(st.Members, isRunningFollower) {
				return res, err
			}
			if slices.ContainsFunc(st.Members, isTakingFullBackup) { // the master completes it before it hands over
				since = time.Now()
			}
		default:
			return res, err
		}
		if time.Since(since) >= handOverWait {
			return res, err
		}
		if err := retry.Sleep(ctx, verifyPoll); err != nil {
			return res, err
		}
	}
}

func isRunningFollower(m api.MemberStatus) bool { return m.Alive && m.State == api.StateFollower }

func isTakingFullBackup(m api.MemberStatus) bool {
	return m.Alive && m.Backup != nil && m.Backup.FullBackupProgress != nil
}
