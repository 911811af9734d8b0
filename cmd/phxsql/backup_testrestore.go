package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/backup"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

func backupTestRestoreCommand(std stdio) *cobra.Command {
	var t target
	var output format
	var wait bool
	cmd := &cobra.Command{
		Use:   "test-restore",
		Short: "Restore the latest backup into a temporary cluster and compare all rows",
		Long: `Test-restore the latest backup now. A follower restores it from the target into a temporary
cluster, compares all rows with this cluster's, starts it and commits a write. The same happens
automatically at the interval backup.verify.

With --wait, the exit code is 0 if the backup was restored, 4 if it cannot be restored, and 1 if the
test restore could not be completed.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error {
				if wait {
					return verifyAndWait(cmd.Context(), c, std, output)
				}
				res, err := backup.Request(cmd.Context(), c, api.VerifyBackup)
				if err != nil {
					return err
				}
				return output.print(std.out, res, func() {
					fmt.Fprintf(std.out, "node %d is starting a test restore: 'phxsql backup status' shows the result\n", res.Member)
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
	v, err := backup.VerifyAndWait(ctx, c, show)
	switch {
	case err != nil:
		return err
	case v.Error != "":
		return hint.Add(fmt.Errorf("complete the test restore: %q", v.Error),
			"this is not a defect of the backup; remove the cause, which 'phxsql status' may also show, and repeat the command")
	case output == formatJSON:
		err = printJSON(std.out, v)
	case v.Defect != "":
		_, err = fmt.Fprintf(std.out, "the latest backup cannot be restored: %q\n", v.Defect)
	case v.Partial:
		_, err = fmt.Fprintf(std.out, "the latest backup was restored and served a write; the comparison reached its limit "+
			"after %d matching rows, and the other rows were not compared\n", v.Rows)
	default:
		_, err = fmt.Fprintf(std.out, "the latest backup was restored and served a write; all rows matched (%d compared)\n", v.Rows)
	}
	if err == nil && v.Defect != "" {
		return &exitError{exitUnhealthy}
	}
	return err
}
