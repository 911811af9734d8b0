package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/failback"
	"github.com/phxsql/phxsql/internal/migration/migrate"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

func failbackCommand(io stdio) *cobra.Command {
	cmd := group("failback", "Keep the source of a migration up to date, and return to it",
		failbackStartCommand(io), failbackFinishCommand(io), failbackStopCommand(io))
	cmd.Long = `After 'phxsql import finish', 'phxsql import failback start' makes the source server a replica of the cluster.
'phxsql import failback finish' returns to that server without losing a transaction, which rolls the migration back.
'phxsql import failback stop' ends the replication instead.`
	return cmd
}

// withFormerSource makes cmd open two connections and pass them to f: one to the cluster, and one
// to the MySQL server from which the cluster was migrated. The flag --source gives that server's
// address. The TLS settings default to those of the import.
func withFormerSource(cmd *cobra.Command, io stdio, f func(context.Context, *api.Client, *failback.Server) error) *cobra.Command {
	var t target
	var former sourceFlags
	t.flags(cmd)
	former.password.flags(cmd)
	cmd.Flags().StringVar(&former.address, "source", "", "the source server and an account with SUPER, RELOAD and EVENT, as USER@HOST:PORT")
	former.tlsFlags(cmd)
	cmd.Args = noArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return t.use(func(c *api.Client) error {
			st, err := api.GetFollowStatus.Call(cmd.Context(), c)
			if err != nil {
				return err
			}
			former.recorded = st.Security
			source, err := former.resolve(cmd.Context(), io)
			if err != nil {
				return err
			}
			s, err := failback.Open(cmd.Context(), source.Config)
			if errors.Is(err, pki.ErrOtherCertificate) {
				return hint.Add(err, "if the source server's certificate was replaced since the import, add --tls-ca FILE")
			}
			if err != nil {
				return err
			}
			return errors.Join(f(cmd.Context(), c, s), s.Close())
		})
	}
	return cmd
}

func failbackStartCommand(io stdio) *cobra.Command {
	var o migrate.FailbackOptions
	cmd := withFormerSource(&cobra.Command{
		Use:   "start --source USER@HOST:PORT",
		Short: "Make the source server a replica of the cluster",
		Long: `Make the source server a replica of the cluster, from the cut-over on. The command creates the
account ` + failback.User + `, has the log kept for it, and returns when the server has caught up.
Repeat it to continue at another member.

The server verifies the cluster's certificate, unless you have turned TLS off with --tls false.`,
	}, io, func(ctx context.Context, c *api.Client, s *failback.Server) error {
		link, err := migrate.StartFailback(ctx, c, s, o)
		if err != nil {
			return err
		}
		if !link.Encrypted {
			fmt.Fprintln(io.err, "replication is not encrypted: the source server and the cluster have no TLS version in common")
		}
		for _, p := range link.Notices {
			renderProblem(io.out, "failback", p)
		}
		_, err = fmt.Fprintf(io.out, "the source server replicates from %s\n"+
			"to fail back:  phxsql import failback finish --source USER@HOST:PORT\nto cancel:     phxsql import failback stop\n", link.Addr)
		return err
	})
	cmd.Flags().StringVar(&o.Via, "via", "", "HOST:PORT at which the source server reaches the cluster (default: the master's read-write port)")
	cmd.Flags().StringVar(&o.ClusterCA, "cluster-ca", "",
		"`path` of the cluster's CA certificate on the source server's machine, or "+migrate.NoClusterCA+" (default: the command stores it there)")
	acceptFlag(cmd, &o.Force, "source_changes", "start although the source server has committed transactions since the cut-over")
	return cmd
}

func failbackFinishCommand(io stdio) *cobra.Command {
	var limit time.Duration
	cmd := withFormerSource(&cobra.Command{
		Use:   "finish --source USER@HOST:PORT",
		Short: "Stop writes on the cluster and make the source server writable again",
		Long: `Return to the source server: the cluster becomes read-only, the server applies the last transaction
and becomes writable, and its replication ends. If it does not catch up in time, the cluster accepts
writes again. The command may be repeated after an interruption.`,
	}, io, func(ctx context.Context, c *api.Client, s *failback.Server) error {
		if err := migrate.FinishFailback(ctx, c, s, limit); err != nil {
			return err
		}
		for _, p := range s.MissingDefiners(ctx) {
			renderProblem(io.out, "failback", p)
		}
		_, err := fmt.Fprintln(io.out, "the source server has all transactions and accepts writes; point the applications at it\nthe cluster stays read-only")
		return err
	})
	cmd.Flags().DurationVar(&limit, "timeout", 30*time.Second, "how long writes may pause while the source server catches up")
	return cmd
}

func failbackStopCommand(io stdio) *cobra.Command {
	var t target
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "Drop the source server's account, and stop keeping the log for it",
		Long: "End the replication to the source server, after which a rollback of the migration is no longer possible.\n" +
			"The source server is not contacted, and can be shut down before or afterward.",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error {
				dropped, err := migrate.StopFailback(cmd.Context(), c)
				switch {
				case err != nil:
				case dropped:
					_, err = fmt.Fprintln(io.out, "the failback has ended; run STOP REPLICA on the source server, or shut it down")
				default:
					_, err = fmt.Fprintf(io.out, "the failback has ended; the account %s is not dropped, because the cluster is read-only\n", failback.User)
				}
				return err
			})
		},
	}
	t.flags(cmd)
	return cmd
}
