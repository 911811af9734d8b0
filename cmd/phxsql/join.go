//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

type joinOptions struct {
	setup.Join
	prepare bool
}

func joinCommand(io stdio) *cobra.Command {
	o := joinOptions{Join: setup.Join{By: operatorName()}}
	cmd := &cobra.Command{
		Use:   "join --config FILE --seed HOST:PORT --token-file FILE",
		Short: "Add this machine to an existing cluster and run its node",
		Long: `Add this machine to an existing cluster and run its node until SIGTERM or Ctrl-C. The
configuration must have a node.id that the cluster has never used and an empty node.data_dir.
Create the token with 'phxsql token create' on a member. It is exchanged for the cluster secret,
which is written to cluster.secret_file. Without a token, that file must already exist. If the
cluster uses zones, set node.zone too.

The node joins as a learner, obtains the data, catches up, is verified against the master and
then takes its role. Progress is shown on standard output and by 'phxsql status' on any member.
The command can be stopped at any time; 'phxsql server' resumes the join.

MySQL of the cluster's series must be installed. On a machine that 'phxsql setup' has prepared,
root runs the node as the service user.`,
		Example: `  phxsql token create                                  # on a member
  phxsql join --config node.toml --seed db1:3309 --token-file token.txt`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.RoleSet = cmd.Flags().Changed("role")
			return o.run(cmd.Context(), io)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Config, "config", "", "configuration file of the node")
	f.StringSliceVar(&o.Seeds, "seed", nil, "admin address (host:port) of a member; repeatable")
	f.StringVar(&o.Token, "token", "", "join token; briefly visible in the process list, unlike --token-file")
	f.StringVar(&o.TokenFile, "token-file", "", "file with a join token; - is standard input")
	f.StringVar(&o.Role, "role", "voter",
		"voter, witness (votes, stores no data) or learner (stores data, does not vote); if omitted, the token's role takes precedence")
	f.Uint64Var(&o.Replace, "replace", 0, "ID of the member that this node replaces once it has caught up")
	f.BoolVar(&o.prepare, "prepare", false, "do not run the node; 'phxsql server' completes the join")
	return cmd
}

func (o *joinOptions) run(ctx context.Context, io stdio) error {
	if program, err := os.Executable(); err == nil && !o.prepare {
		// Raise the Linux timer slack now, which saves CPU time in the running node.
		// proc.RaiseTimerSlack re-executes this command. After the join, that would repeat the join
		// with a token that is already used up. An error can be ignored here, because the function
		// serve repeats the call and logs the error.
		_ = proc.RaiseTimerSlack(program)
	}
	cfg, err := o.Prepare(ctx)
	if err != nil {
		return err
	}
	if o.prepare {
		fmt.Fprintf(io.out, "node %d will join when it is started: phxsql server --config %s\n", cfg.Node.ID, o.Config)
		return nil
	}
	return o.serve(ctx, cfg, io)
}

// serve runs the node and prints the progress of the join. It stops the node if the cluster
// permanently refuses to admit the node.
func (o *joinOptions) serve(ctx context.Context, cfg config.Config, io stdio) error {
	self := target{config: o.Config}
	c, err := self.connect()
	if err != nil {
		return serve(ctx, o.Config, cfg, io) // run without showing progress; serve reports the same error
	}
	defer c.Close()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() {
		var refused *refusedError
		replaces := ""
		if o.Replace != 0 {
			replaces = fmt.Sprint(o.Replace)
		}
		if err := showProgress(ctx, io.out, c, cfg.Node.ID, o.Role, replaces); errors.As(err, &refused) {
			stop(err)
		}
	}()
	err = serve(ctx, o.Config, cfg, io)
	if refused, ok := errors.AsType[*refusedError](context.Cause(ctx)); ok {
		return refused
	}
	return err
}
