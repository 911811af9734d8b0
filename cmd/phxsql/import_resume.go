package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// maxReplacement is the maximum size in bytes of the statement in 'phxsql import replace
// STATEMENT'. The limit exists because the cluster stores the statement in a cluster-wide setting,
// whose size is limited.
const maxReplacement = 40 << 10

// importResumeCommands returns the commands that resume a paused import.
func importResumeCommands(io stdio) []*cobra.Command {
	return []*cobra.Command{
		importResumeCommand(io, api.ResumeRetry, &cobra.Command{
			Use:   "retry",
			Short: "Apply the transaction at which the import is paused again",
			Long: `Apply the transaction at which the import is paused again, for example after changing a server
option with 'phxsql config set', and continue replicating.`,
			Args: noArgs,
		}),
		importResumeCommand(io, api.ResumeSkip, &cobra.Command{
			Use:   "skip",
			Short: "Omit the transaction at which the import is paused",
			Long: `Omit the whole transaction at which the import is paused, and continue replicating. All rows are
then compared with the source again before a cut-over is allowed.`,
			Args: noArgs,
		}),
		importResumeCommand(io, api.ResumeReplace, &cobra.Command{
			Use:   "replace STATEMENT",
			Short: "Apply another DDL statement in place of the one at which the import is paused",
			Long: `Apply another DDL statement in place of the one at which the import is paused, and continue
replicating. It runs with the default database and session settings of the original. A table must end
up with the same columns as on the source. If STATEMENT is -, it is read from standard input.`,
			Example: `  phxsql import replace "ALTER TABLE page ADD hash CHAR(32)"
  phxsql import replace - < procedure.sql`,
			Args: func(_ *cobra.Command, args []string) error {
				if len(args) != 1 {
					return hint.Usage("one statement is required", "put it in quotes, or use - to read it from standard input")
				}
				return nil
			},
		}),
	}
}

func importResumeCommand(io stdio, action string, cmd *cobra.Command) *cobra.Command {
	req := api.FollowResume{Action: action}
	apiCommand(cmd, io.out, func(ctx context.Context, c *api.Client, args []string) (st api.FollowStatus, err error) {
		if len(args) > 0 {
			if req.Statement, err = readReplacement(args[0], io.in); err != nil {
				return st, err
			}
		}
		before, err := api.GetFollowStatus.Call(ctx, c)
		if err != nil {
			return st, err
		}
		req.By = c.By
		if req.GTID == "" && before.Paused != nil {
			req.GTID = before.Paused.GTID
		}
		if st, err = api.ResumeFollow.Call(ctx, c, req); err == nil && st.Paused != nil && st.Paused.GTID == req.GTID {
			err = hint.Add(errors.New("the transaction failed again: "+singleLine(string(st.Paused.Reason))),
				"the import is still paused; see 'phxsql import status'")
		}
		return st, err
	}, renderImport)
	cmd.Flags().StringVar(&req.GTID, "gtid", "", "refuse unless the import is paused at this transaction")
	if action == api.ResumeRetry {
		cmd.Flags().StringVar(&req.Statement, "run-first", "", "a DDL `statement` to execute in the cluster first, for example to correct a table")
	}
	return cmd
}

func readReplacement(text string, in io.Reader) (string, error) {
	if text == "-" {
		b, err := io.ReadAll(io.LimitReader(in, maxReplacement+1))
		if err != nil {
			return "", fmt.Errorf("read the statement: %w", err)
		}
		text = string(b)
	}
	decoded, err := textfile.DecodeExactly([]byte(text))
	switch {
	case max(len(text), len(decoded)) > maxReplacement:
		return "", hint.Usage("the statement is longer than "+display.Size(maxReplacement), "skip it, and run it after the cut-over")
	case err != nil || !utf8.ValidString(decoded):
		return "", hint.Usage("the statement is not valid UTF-8", "save it as UTF-8")
	}
	return strings.TrimRight(decoded, "; \t\r\n"), nil
}
