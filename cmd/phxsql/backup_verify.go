package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

const (
	verifyPoll = 500 * time.Millisecond
	// verifyGrace is how long a request may be absent from the status before it counts as lost.
	verifyGrace = 10 * time.Second
	// verifyAttempts limits the requests when the member that sends the backups keeps changing.
	verifyAttempts = 5
)

var errVerifyLost = errors.New("the member that ran the trial restore is no longer responsible for backups")

func backupVerifyCommand(std stdio) *cobra.Command {
	var t target
	var output format
	var wait bool
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Test-restore the latest backup now and verify all rows",
		Long: `Test-restore the latest backup now. A follower restores it from the target into a temporary
cluster, compares all rows with this cluster's, starts it and commits a write. The same happens
automatically at the interval backup.verify.

With --wait, the exit code is 0 if the backup was restored, 4 if it cannot be restored, and 1 if the
trial could not be completed.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error {
				if wait {
					return verifyAndWait(cmd.Context(), c, std, output)
				}
				res, err := api.VerifyBackup.Call(cmd.Context(), c, api.BackupRequest{By: c.By})
				if err != nil {
					return err
				}
				return output.print(std.out, res, func() {
					fmt.Fprintf(std.out, "node %d is starting a trial restore: 'phxsql status' shows the result\n", res.Member)
				})
			})
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().BoolVar(&wait, "wait", false, "wait for the result and return it as the exit code")
	return cmd
}

func verifyAndWait(ctx context.Context, c *api.Client, std stdio, output format) error {
	show := showRestore(std.err)
	if output == formatJSON {
		show = func(restore.Progress) {}
	}
	v, err := verifyOnce(ctx, c, show)
	for n := 1; n < verifyAttempts && errors.Is(err, errVerifyLost); n++ {
		v, err = verifyOnce(ctx, c, show)
	}
	switch {
	case err != nil:
		return err
	case v.Error != "":
		return fmt.Errorf("complete the trial restore: %q", v.Error)
	case output == formatJSON:
		err = printJSON(std.out, v)
	case v.Wrong != "":
		_, err = fmt.Fprintf(std.out, "the latest backup cannot be restored: %q\n", v.Wrong)
	default:
		_, err = fmt.Fprintf(std.out, "the latest backup was restored and served a write; all rows were right (%d compared)\n", v.Rows)
	}
	if err == nil && v.Wrong != "" {
		return &exitError{exitUnhealthy}
	}
	return err
}

// verifyOnce requests a trial restore and polls the status for its result.
func verifyOnce(ctx context.Context, c *api.Client, show func(restore.Progress)) (*api.BackupVerification, error) {
	request, err := api.VerifyBackup.Call(ctx, c, api.BackupRequest{By: c.By})
	if err != nil {
		return nil, err
	}
	if request.Requested.IsZero() {
		return nil, hint.Add(errors.New("the trial restore has started, but a member's release does not support --wait"), "'phxsql status' shows the result")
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

// verificationOf returns the state of a request, or of a later one that has replaced it.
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
			if p.Name == api.ProblemBackupStopped && v.Ended.IsZero() {
				return nil, hint.Add(errors.New("backups have stopped "+p.Reason), p.Hint)
			}
		}
		return v, nil
	}
	return nil, errVerifyLost
}
