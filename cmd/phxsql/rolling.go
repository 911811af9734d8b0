package main

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
)

func rollingRestartCommand(io stdio) *cobra.Command {
	return restartCommand(io, &cobra.Command{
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
	}, func(ctx context.Context, c *api.Client, _ []string, o rolling.Options) (rolling.Result, error) {
		return rolling.Restart(ctx, c, o)
	})
}

func memberRestartCommand(io stdio) *cobra.Command {
	return restartCommand(io, &cobra.Command{
		Use:   "restart MEMBER",
		Short: "Restart one member, and wait until it serves again",
		Long: `Restart one member by name or ID, in the same way as 'phxsql rolling-restart', and wait until it
serves again. A switchover precedes the restart of the master. The member's node must be running,
but need not be healthy. The command is refused if the cluster would lose its quorum.`,
		Args: oneArg,
	}, func(ctx context.Context, c *api.Client, args []string, o rolling.Options) (rolling.Result, error) {
		return rolling.RestartMember(ctx, c, args[0], o)
	})
}

// restartCommand makes cmd call restart, and adds the flags that both kinds of restart share.
func restartCommand(io stdio, cmd *cobra.Command,
	restart func(ctx context.Context, c *api.Client, args []string, o rolling.Options) (rolling.Result, error)) *cobra.Command {
	var t target
	var output format
	var o rolling.Options
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return t.use(func(c *api.Client) error {
			o.Out = io.out
			if output == formatJSON {
				o.Out = io.err
			}
			res, err := restart(cmd.Context(), c, args, o)
			if output == formatJSON {
				err = errors.Join(err, printJSON(io.out, res))
			}
			return err
		})
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().DurationVar(&o.Timeout, "timeout", 5*time.Minute, "maximum time for each node to serve again")
	return cmd
}
