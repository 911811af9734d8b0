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
	var o rolling.Options
	var outdated bool
	cmd := rollingCommand(io, &o, &cobra.Command{
		Use:   "rolling-restart",
		Short: "Restart all nodes in turn, the master last, while the cluster serves",
		Long: `Restart all nodes in turn, the master last. Each node lets its clients finish their
transactions, closes their connections, stops mysqld and restarts with the binary and the
configuration file that are then on disk. Use this command to apply an upgrade or a
configuration change. If only engine.options has changed, --engine-only keeps the connections of
the read-write and splitting ports open.

The next node restarts only when the previous one serves again and has caught up. A switchover
precedes the restart of the master. A restart is refused if the cluster would lose its quorum,
if the node's binary or configuration would fail to start, or if it would upgrade MySQL to a later
series. The cluster continues if this command is interrupted; see 'phxsql operation'.`,
		Args: noArgs,
	}, func(ctx context.Context, c *api.Client, _ []string) (rolling.Result, error) {
		if outdated {
			return rolling.RestartOutdated(ctx, c, buildVersion(), o)
		}
		return rolling.Restart(ctx, c, o)
	})
	restartFlags(cmd, &o)
	cmd.Flags().BoolVar(&outdated, "outdated", false,
		"skip the members that already run this program's release of PhxSQL, and fail unless all run it afterward")
	cmd.MarkFlagsMutuallyExclusive("outdated", "engine-only")
	return cmd
}

func memberRestartCommand(io stdio) *cobra.Command {
	var o rolling.Options
	cmd := rollingCommand(io, &o, &cobra.Command{
		Use:   "restart MEMBER",
		Short: "Restart one member, and wait until it serves again",
		Long: `Restart one member by name or ID, in the same way as 'phxsql rolling-restart', and wait until it
serves again. A switchover precedes the restart of the master. The member's node must be running,
but need not be healthy. The command is refused if the cluster would lose its quorum.`,
		Args: oneArg,
	}, func(ctx context.Context, c *api.Client, args []string) (rolling.Result, error) {
		return rolling.RestartMember(ctx, c, args[0], o)
	})
	restartFlags(cmd, &o)
	return cmd
}

func restartFlags(cmd *cobra.Command, o *rolling.Options) {
	drainWaitFlag(cmd, o)
	cmd.Flags().BoolVar(&o.EngineOnly, "engine-only", false, "restart only mysqld, with engine.basedir and engine.options of the node's file")
	interruptionFlags(cmd, o)
	cmd.MarkFlagsMutuallyExclusive("drain-wait", "engine-only")
	cmd.MarkFlagsMutuallyExclusive("no-interrupt", "engine-only")
}

func drainWaitFlag(cmd *cobra.Command, o *rolling.Options) {
	cmd.Flags().Func("drain-wait", "`duration` for which pools may keep their connections to a leaving node (default: proxy.drain_wait)",
		func(text string) error {
			wait, err := time.ParseDuration(text)
			if err != nil {
				return err
			}
			o.DrainWait = new(api.Seconds(wait))
			return api.CheckDrainWait(o.DrainWait)
		})
}

// rollingCommand makes cmd call run, and adds the flags that restarts and maintenance share.
func rollingCommand[Result any](io stdio, o *rolling.Options, cmd *cobra.Command,
	run func(ctx context.Context, c *api.Client, args []string) (Result, error), extend ...func(*cobra.Command, *target, *format)) *cobra.Command {
	var t target
	var output format
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return t.use(func(c *api.Client) error {
			o.Out = io.out
			if output == formatJSON {
				o.Out = io.err
			}
			res, err := run(cmd.Context(), c, args)
			if output == formatJSON {
				err = errors.Join(err, printJSON(io.out, res))
			}
			return err
		})
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	for _, f := range extend {
		f(cmd, &t, &output)
	}
	cmd.Flags().DurationVar(&o.Timeout, "timeout", 5*time.Minute, "maximum time to wait for each node, apart from its drain and shutdown")
	return cmd
}
