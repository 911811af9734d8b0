package main

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
)

func rollingRestartCommand(io stdio) *cobra.Command {
	var t target
	var output format
	var o rolling.Options
	cmd := &cobra.Command{
		Use:   "rolling-restart",
		Short: "Restart all nodes in turn, the master last, while the cluster serves",
		Long: `Restart all nodes in turn, the master last. Each node lets its clients finish their
transactions, closes their connections, stops mysqld and restarts with the binary and the
configuration file that are then on disk. Use this command to apply an upgrade or a
configuration change.

The next node restarts only when the previous one serves again and has caught up. A switchover
precedes the restart of the master. A restart is refused if the cluster would lose its quorum,
if the node's binary or configuration would fail to start, or if it would upgrade MySQL to a later
series. The command is safe to interrupt and repeat.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error {
				o.Out = io.out
				if output == formatJSON {
					o.Out = io.err
				}
				res, err := rolling.Restart(cmd.Context(), c, o)
				if output == formatJSON {
					err = errors.Join(err, printJSON(io.out, res))
				}
				return err
			})
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().DurationVar(&o.Timeout, "timeout", 5*time.Minute, "maximum time for each node to serve again")
	return cmd
}
