package main

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func upgradeCommand(io stdio) *cobra.Command {
	var t target
	var local bool
	var putBack string
	u := rolling.Upgrade{Options: rolling.Options{Out: io.out}}
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Upgrade all nodes in turn to the MySQL release installed on their machines",
		Long: `Upgrade all nodes to the MySQL release that is installed on their machines. Nodes that run a
different release restart in turn, the master last, as with 'phxsql rolling-restart'.
For a patch release, only mysqld restarts, and read-write and splitting connections stay open.

First install the new release on all machines, with the system's package manager or with
'phxsql engine fetch'. Nothing is restarted if a machine lacks the release, or has an
earlier series than its node runs.

An upgrade to a later series, such as from 8.4 to 9.7, requires --new-series, because MySQL
cannot run on data that a later series has opened. No other restart changes a node's series, and
no LTS series can be skipped. Before any member changes, the command refuses accounts, objects and
options that the later series cannot serve, and tries that series on a copy of one member's data.
A member that fails nevertheless is put back. After the last member, it takes a full backup.

With --first, only one follower is upgraded, and its read-only port serves the later series. The
master then refuses the statements that this series is known not to replicate. --put-back returns
a member to the master's series, also if it has stopped; it then rebuilds its data.

A node whose series was uninstalled does not start. To upgrade it instead of reinstalling that
series, run this command with --new-series --local on its machine, then restart its service.`,
		Example: "  phxsql engine upgrade --new-series --first node3\n  phxsql engine upgrade --new-series",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("basedir") {
				return hint.Usage("each node selects its own MySQL installation", "set engine.basedir in each node's configuration file")
			}
			if cmd.Flags().Changed("put-back") {
				if putBack == "" || local || u.NewSeries || u.First != "" {
					return hint.Usage("--put-back requires a member, and excludes --new-series, --first and --local", "phxsql engine upgrade --put-back node3")
				}
				return t.use(func(c *api.Client) error { return rolling.PutBack(cmd.Context(), c, putBack, u.Options) })
			}
			if local {
				return allowLocalUpgrade(cmd.Context(), u, &t, io)
			}
			return t.use(func(c *api.Client) error { return u.Run(cmd.Context(), c) })
		},
	}
	t.flags(cmd)
	drainWaitFlag(cmd, &u.Options)
	cmd.Flags().StringVar(&u.First, "first", "", "upgrade only this member, as a canary")
	cmd.Flags().StringVar(&putBack, "put-back", "", "return this upgraded member to the master's series")
	cmd.Flags().BoolVar(&u.NewSeries, "new-series", false, "allow an upgrade to a later MySQL series")
	cmd.Flags().BoolVar(&local, "local", false, "with --new-series: let this machine's node upgrade at its next start, even if it is down")
	cmd.Flags().StringSliceVar(&u.Accept, "accept", nil, "upgrade in spite of the findings with these names, such as hash_arguments")
	cmd.Flags().BoolVar(&u.NoTrial, "no-trial", false, "do not try the later series on a copy of the data first, which needs as much space as the data")
	cmd.Flags().DurationVar(&u.Timeout, "timeout", 15*time.Minute, "maximum time for each node to serve again")
	return cmd
}

// allowLocalUpgrade permits an upgrade to a later MySQL series by writing directly to the node's
// data directory. It is for a node that refuses to start, and so cannot be reached through the
// admin API.
func allowLocalUpgrade(ctx context.Context, u rolling.Upgrade, t *target, io stdio) error {
	nodes, err := t.configs()
	if err != nil {
		return err
	}
	if !u.NewSeries || u.First != "" || len(nodes) != 1 {
		return hint.Usage("--local requires --new-series and one configuration file, and excludes --first",
			"phxsql engine upgrade --new-series --local --config FILE")
	}
	c := &nodes[0]
	if err := setup.BecomeOwner(c.Node.DataDir); err != nil {
		return err
	}
	in, err := c.FindUpgrade(ctx)
	if err == nil {
		err = checkLocalUpgrade(ctx, u, t, in.Version.Release(), io)
	}
	if err == nil {
		err = c.AllowUpgrade(in.Version.Series())
	}
	if err == nil {
		fmt.Fprintf(io.out, "node %d will run %s from its next start\n", c.Node.ID, in.Version)
	}
	return err
}

// checkLocalUpgrade refuses what the later series cannot serve, if the cluster can be asked.
func checkLocalUpgrade(ctx context.Context, u rolling.Upgrade, t *target, release string, io stdio) error {
	var report api.EngineReport
	err := t.use(func(c *api.Client) (err error) {
		report, err = api.CheckEngine.Call(ctx, c, api.EngineQuery{Release: release})
		return err
	})
	if err != nil {
		fmt.Fprintf(io.err, "warning: the accounts and objects were not checked for MySQL %s; --addr selects a running member: %v\n", release, err)
		return nil
	}
	return u.Judge(report)
}
