package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/failback"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func failbackCommand(io stdio) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "failback",
		Short: "Keep the source of a migration up to date, and return to it",
		Long: `After 'phxsql import finish', 'failback start' makes the source server a replica of the cluster.
'failback finish' returns to that server without losing a transaction, and 'failback stop' gives up
that option.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(failbackStartCommand(io), failbackFinishCommand(io), failbackStopCommand(io))
	return cmd
}

// withFormerSource makes a command call f with the cluster and the server that --to names.
func withFormerSource(cmd *cobra.Command, io stdio, f func(context.Context, *api.Client, *failback.Server) error) *cobra.Command {
	o := importOptions{tls: "preferred"}
	o.target.flags(cmd)
	o.password.flags(cmd)
	cmd.Flags().StringVar(&o.from, "to", "", "the source server and an account with SUPER, RELOAD and EVENT, as USER@HOST:PORT")
	cmd.Flags().StringVar(&o.ca, "tls-ca", "", "file with the CA that has signed the source server's certificate")
	cmd.Args = noArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if user, at, _ := cutLast(o.from, "@"); user == "" || at == "" {
			return &usageError{fmt.Sprintf("--to is %q", o.from), "name the source server: --to root@old-db:3306"}
		}
		config, err := o.source(cmd.Context(), io)
		if err != nil {
			return err
		}
		c, err := o.connect()
		if err != nil {
			return err
		}
		defer c.Close()
		s, err := failback.Open(cmd.Context(), config)
		if err != nil {
			return err
		}
		return errors.Join(f(cmd.Context(), c, s), s.Close())
	}
	return cmd
}

func failbackStartCommand(io stdio) *cobra.Command {
	var via string
	var force bool
	cmd := withFormerSource(&cobra.Command{
		Use:   "start --to USER@HOST:PORT",
		Short: "Make the source server a replica of the cluster",
		Long: `Make the source server a replica of the cluster, from the cut-over on. The command creates the
account ` + failback.User + `, has the log kept for it, and returns when the server has caught up.
Repeat it to continue at another member.`,
	}, io, func(ctx context.Context, c *api.Client, s *failback.Server) error {
		return startFailback(ctx, io, c, s, via, force)
	})
	cmd.Flags().StringVar(&via, "via", "", "HOST:PORT at which the source server reaches the cluster (default: the master's read-write port)")
	cmd.Flags().BoolVar(&force, "force", false, "start although the source server has committed transactions since the cut-over")
	return cmd
}

func startFailback(ctx context.Context, io stdio, c *api.Client, s *failback.Server, via string, force bool) error {
	link, err := failbackLink(ctx, c, via)
	if err != nil {
		return err
	}
	r, err := checkFormerSource(ctx, c, s)
	if err != nil {
		return err
	}
	about, password := s.About, link.Password
	if about.By = operatorName(); s.NeedsNativePassword() {
		about.NativeHash, password = wire.BridgedPassword(link.Password)
	}
	cutover, err := c.SetFormerSource(ctx, about)
	if err != nil {
		return err
	}
	if s.About.GTIDs && !r.Configured && !force {
		if err := checkUnchanged(ctx, s, cutover.GTIDs); err != nil {
			return err
		}
	}
	if _, err := api.KeepReader(ctx, c, api.KeepRequest{Name: failback.User, By: operatorName()}); err != nil {
		return err
	}
	from := failback.Position{File: cutover.File, Offset: cutover.Position}
	if r.Configured {
		if from, err = s.Pause(ctx); err != nil {
			return err
		}
	}
	var end importer.Position
	if err := withCluster(ctx, c, func(to *importer.Cluster) (err error) {
		end, err = to.CreateReplicaAccount(ctx, failback.User, password)
		return err
	}); err != nil {
		return err
	}
	tls, err := s.Start(ctx, link, from, failback.Position{File: end.File, Offset: end.Offset})
	if err != nil {
		return err
	}
	if !tls {
		fmt.Fprintln(io.err, "replication is not encrypted: the source server and the cluster have no TLS version in common")
	}
	_, err = fmt.Fprintf(io.out, "the source server replicates from %s\nto return to it:  phxsql failback finish\nto give that up:  phxsql failback stop\n",
		net.JoinHostPort(link.Host, strconv.Itoa(link.Port)))
	return err
}

// checkFormerSource refuses a server that may have changed since the cut-over, or that replicates from
// somewhere else.
func checkFormerSource(ctx context.Context, c *api.Client, s *failback.Server) (failback.Replica, error) {
	r, err := s.Replica(ctx)
	switch {
	case err != nil:
	case !s.ReadOnly:
		err = &hintError{errors.New("the source server is writable, and may have changed since the cut-over"),
			"if it has not, run SET GLOBAL super_read_only = ON there; otherwise load a dump of the cluster into it"}
	case r.Configured && r.User != failback.User && !readsCluster(ctx, c, s):
		err = &hintError{errors.New("the source server is configured as a replica of " + r.Host),
			"if that has ended, run STOP REPLICA and RESET REPLICA ALL there"}
	}
	return r, err
}

func checkUnchanged(ctx context.Context, s *failback.Server, atCutover string) error {
	others, err := s.CommittedBeyond(ctx, atCutover)
	if err != nil || others == "" {
		return err
	}
	return &hintError{errors.New("the source server has committed transactions since the cut-over: " + others),
		"inspect them with mysqlbinlog --include-gtids (a restart logs the emptying of MEMORY tables); if they change no data that you need, use --force"}
}

// readsCluster reports whether the server is connected to this cluster as a replica.
func readsCluster(ctx context.Context, c *api.Client, s *failback.Server) bool {
	list, err := c.Readers(ctx)
	return err == nil && slices.ContainsFunc(list.Readers, func(r api.Reader) bool { return r.Name == s.About.UUID })
}

// failbackLink returns the address for the source server, and a new password.
func failbackLink(ctx context.Context, c *api.Client, via string) (failback.Link, error) {
	if via == "" {
		st, err := c.Status(ctx)
		if err != nil {
			return failback.Link{}, err
		}
		i := slices.IndexFunc(st.Members, func(m api.MemberStatus) bool { return isMaster(st, m) })
		if i < 0 {
			return failback.Link{}, &hintError{errors.New("the cluster has no master"), "see 'phxsql status'; a failback begins after 'phxsql import finish'"}
		}
		via = st.Members[i].RWAddr
	}
	host, port, _ := net.SplitHostPort(via)
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || host == "" {
		return failback.Link{}, &usageError{fmt.Sprintf("--via is %q", via), "use HOST:PORT"}
	}
	return failback.Link{Host: host, Port: int(n), Password: "Fb1-" + rand.Text()}, nil // at most 32 characters
}

func failbackFinishCommand(io stdio) *cobra.Command {
	var limit time.Duration
	cmd := withFormerSource(&cobra.Command{
		Use:   "finish --to USER@HOST:PORT",
		Short: "Stop writes on the cluster and make the source server writable again",
		Long: `Return to the source server: the cluster becomes read-only, the server applies the last transaction
and becomes writable, and its replication ends. If it does not catch up in time, the cluster accepts
writes again. The command may be repeated after an interruption.`,
	}, io, func(ctx context.Context, c *api.Client, s *failback.Server) error {
		if err := finishFailback(ctx, c, s, limit); err != nil {
			return err
		}
		_, err := fmt.Fprintln(io.out, "the source server has all transactions and accepts writes; point the applications at it\nthe cluster stays read-only")
		return err
	})
	cmd.Flags().DurationVar(&limit, "timeout", 30*time.Second, "how long writes may pause while the source server catches up")
	return cmd
}

func finishFailback(ctx context.Context, c *api.Client, s *failback.Server, limit time.Duration) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	r, err := s.Replica(ctx)
	resumed := st.ReadOnly && !s.ReadOnly
	switch {
	case err != nil:
		return err
	case resumed && !r.Configured:
		return &hintError{errors.New("the source server is writable and is no replica"), "if the failback is complete, there is nothing left to do"}
	case resumed && (r.User == failback.User || readsCluster(ctx, c, s)):
	case !s.ReadOnly:
		return &hintError{errors.New("the source server is writable, and may have changed since the cut-over"),
			"if it has not, run SET GLOBAL super_read_only = ON there"}
	case !r.Running || !readsCluster(ctx, c, s):
		return &hintError{errors.New("the source server does not replicate from this cluster: " + orDash(r.Problem)),
			"see SHOW REPLICA STATUS there, or run 'phxsql failback start'"}
	}
	end, err := setReadOnly(ctx, c, true)
	if err == nil {
		wait, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		err = s.Await(wait, failback.Position{File: end.File, Offset: end.Position})
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute) // Ctrl-C must not leave both sides read-only
	defer cancel()
	if err == nil {
		err = s.MakeWritable(ctx)
	}
	switch {
	case errors.Is(err, failback.ErrUnknownOutcome):
		return &hintError{err, "the cluster stays read-only; repeat the command"}
	case err != nil && !st.ReadOnly:
		_, undone := setReadOnly(ctx, c, false)
		return errors.Join(err, undone)
	case err != nil:
		return err
	}
	if err := errors.Join(s.EnableEvents(ctx, end.DisabledEvents), forgetFailback(ctx, c)); err != nil {
		return &hintError{err, "the source server accepts writes; repeat the command to complete the failback"}
	}
	return s.Detach(ctx)
}

// forgetFailback lets the cluster trim the log that the source server has not read.
func forgetFailback(ctx context.Context, c *api.Client) error {
	_, err := api.ForgetReader(ctx, c, api.KeepRequest{Name: failback.User, By: operatorName()})
	if refused := new(api.Error); errors.As(err, &refused) && refused.Status == http.StatusNotFound {
		return nil
	}
	return err
}

func failbackStopCommand(io stdio) *cobra.Command {
	var t target
	cmd := &cobra.Command{
		Use:   "stop",
		Short: "Drop the source server's account, and stop keeping the log for it",
		Long:  "Give up the failback. The source server is not contacted, and can be shut down before or afterwards.",
		Args:  noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx := cmd.Context()
			return t.use("text", func(c *api.Client) error {
				st, err := c.Status(ctx)
				if err = errors.Join(err, forgetFailback(ctx, c)); err == nil && st.ReadOnly {
					_, err = fmt.Fprintf(io.out, "the failback has ended; the account %s is not dropped, because the cluster is read-only\n", failback.User)
					return err
				}
				if err == nil {
					err = withCluster(ctx, c, func(to *importer.Cluster) error { return to.DropAccount(ctx, failback.User) })
				}
				if err == nil {
					_, err = fmt.Fprintln(io.out, "the failback has ended; run STOP REPLICA on the source server, or shut it down")
				}
				return err
			})
		},
	}
	t.flags(cmd)
	return cmd
}
