package backup

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

const (
	verifyPoll = 500 * time.Millisecond
	// verifyGrace is how long the client keeps polling while the cluster's status does not show the
	// requested test restore. After that, the client considers the request lost.
	verifyGrace = 10 * time.Second
	// verifyAttempts limits how often the request is repeated if the backup sender keeps changing.
	verifyAttempts = 5
)

var errVerifyLost = errors.New("the member that ran the test restore is no longer responsible for backups")

// VerifyAndWait requests a test restore through the admin API and returns its result. It repeats
// the request if another member becomes responsible for backups. The callback receives progress
// reports.
func VerifyAndWait(ctx context.Context, c *api.Client, show func(restore.Progress)) (*api.BackupVerification, error) {
	v, err := verifyOnce(ctx, c, show)
	for n := 1; n < verifyAttempts && errors.Is(err, errVerifyLost); n++ {
		v, err = verifyOnce(ctx, c, show)
	}
	return v, err
}

// verifyOnce requests a test restore and polls the status for its result.
func verifyOnce(ctx context.Context, c *api.Client, show func(restore.Progress)) (*api.BackupVerification, error) {
	request, err := Request(ctx, c, api.VerifyBackup)
	if err != nil {
		return nil, err
	}
	if request.Requested.IsZero() {
		return nil, hint.Add(errors.New("the test restore has started, but a member's release does not support --wait"), "'phxsql status' shows the result")
	}
	for seen := time.Now(); time.Since(seen) < verifyGrace; {
		if err := retry.Sleep(ctx, verifyPoll); err != nil {
			return nil, err
		}
		st, err := c.Status(ctx)
		if err != nil {
			continue
		}
		v, err := verificationOf(st, request)
		if errors.Is(err, errVerifyLost) {
			continue
		}
		if err != nil || !v.Ended.IsZero() {
			return v, err
		}
		seen = time.Now()
		for _, m := range st.Members {
			if m.ID == request.Member && m.Backup != nil && m.Backup.TrialProgress != nil {
				show(restore.Progress(*m.Backup.TrialProgress))
			}
		}
	}
	return nil, errVerifyLost
}

// verificationOf returns the state of a test restore request, or the state of a later request that
// has replaced it.
func verificationOf(st api.Status, request api.BackupResult) (*api.BackupVerification, error) {
	for _, m := range st.Members {
		if m.ID != request.Member || !m.Alive || m.Backup == nil {
			continue
		}
		v := m.Backup.Verification
		if v == nil || v.Requested.Before(request.Requested) {
			break
		}
		for _, p := range m.Problems {
			if p.Name == problem.BackupStopped && v.Ended.IsZero() {
				return nil, hint.Add(errors.New("backups have stopped "+p.Reason), p.Hint)
			}
		}
		return v, nil
	}
	return nil, errVerifyLost
}
