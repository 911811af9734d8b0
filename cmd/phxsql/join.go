package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/membership"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/textfile"
	"github.com/phxsql/phxsql/paxos"
)

type joinOptions struct {
	config    string
	seeds     []string
	token     string
	tokenFile string
	role      string
	roleSet   bool // --role was given on the command line
	replace   uint64
	prepare   bool
}

func joinCommand(io stdio) *cobra.Command {
	var o joinOptions
	cmd := &cobra.Command{
		Use:   "join --config FILE --seed HOST:PORT --token-file FILE",
		Short: "Add this machine to an existing cluster and run its node",
		Long: `Add this machine to an existing cluster and run its node until SIGTERM or Ctrl-C. The
configuration must have a node.id that the cluster has never used and an empty node.data_dir.
Create the token with 'phxsql token create' on a member. It is exchanged for the cluster secret,
which is written to cluster.secret_file. Without a token, that file must already exist.

The node joins as a learner, obtains the data, catches up, is verified against the master and
then takes its role. Progress is shown on standard output and by 'phxsql status' on any member.
The command can be stopped at any time; 'phxsql server' resumes the join.

MySQL of the cluster's series must be installed. On a machine that 'phxsql setup' has prepared,
root runs the node as the service user.`,
		Example: `  phxsql token create                                  # on a member
  phxsql join --config node.toml --seed db1:3309 --token-file token.txt`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.roleSet = cmd.Flags().Changed("role")
			return o.run(cmd.Context(), io)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.config, "config", "", "configuration file of the node")
	f.StringSliceVar(&o.seeds, "seed", nil, "admin address (host:port) of a member; repeatable")
	f.StringVar(&o.token, "token", "", "join token; briefly visible in the process list, unlike --token-file")
	f.StringVar(&o.tokenFile, "token-file", "", "file with a join token; - is standard input")
	f.StringVar(&o.role, "role", "voter",
		"voter, witness (votes, stores no data) or learner (stores data, does not vote); if omitted, the token's role takes precedence")
	f.Uint64Var(&o.replace, "replace", 0, "ID of the member that this node replaces once it has caught up")
	f.BoolVar(&o.prepare, "prepare", false, "do not run the node; 'phxsql server' completes the join")
	return cmd
}

func (o *joinOptions) run(ctx context.Context, io stdio) error {
	if program, err := os.Executable(); err == nil && !o.prepare {
		_ = proc.Relax(program) // re-executes this command, so the token must still be unused; serve reports errors
	}
	cfg, err := o.prepareNode(ctx)
	service := serviceOwner(o.config, cfg.Node.DataDir)
	if cfg.Node.DataDir != "" && rootFor(service) { // also after an error: some files may exist
		err = errors.Join(err, service.chownNodeFiles(&cfg))
	}
	if err != nil {
		return err
	}
	if err := service.become(); err != nil {
		return err
	}
	if err := o.matchSeries(ctx, &cfg); err != nil {
		return err
	}
	if o.prepare {
		fmt.Fprintf(io.out, "node %d will join when it is started: phxsql server --config %s\n", cfg.Node.ID, o.config)
		return nil
	}
	return o.serve(ctx, cfg, io)
}

// serve runs the node and prints the progress of the join. It stops the node if the cluster refuses
// it permanently.
func (o *joinOptions) serve(ctx context.Context, cfg config.Config, io stdio) error {
	self := target{config: o.config}
	c, err := self.connect()
	if err != nil {
		return serve(ctx, o.config, cfg, io) // serve reports the error
	}
	defer c.Close()
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	go func() {
		var refused *refusedError
		if err := showProgress(ctx, io.out, c, cfg.Node.ID, o.role); errors.As(err, &refused) {
			stop(err)
		}
	}()
	err = serve(ctx, o.config, cfg, io)
	var refused *refusedError
	if errors.As(context.Cause(ctx), &refused) {
		return refused
	}
	return err
}

// prepareNode obtains the cluster secret and records the pending join in the data directory.
func (o *joinOptions) prepareNode(ctx context.Context) (config.Config, error) {
	switch {
	case o.config == "":
		return config.Config{}, &usageError{"no configuration file is specified", "phxsql join --config node.toml; 'phxsql config sample' prints one"}
	case len(o.seeds) == 0:
		return config.Config{}, &usageError{"no seed member is specified", "use --seed HOST:PORT with the admin address of a member"}
	case o.role != "voter" && o.role != "witness" && o.role != "learner":
		return config.Config{}, &usageError{fmt.Sprintf("--role is %q", o.role), "use voter, witness or learner"}
	}
	cfg, err := config.Load(o.config)
	if err == nil {
		err = membership.CheckNew(cfg)
	}
	if err != nil {
		return cfg, err
	}
	if pending, err := membership.ReadPendingJoin(cfg.Node.DataDir); err == nil && !o.roleSet {
		earlier, _ := pending.Get() // a repeated command may be unable to read the token again
		o.role = cmp.Or(earlier.Role, o.role)
	}
	if !identity.HasSecret(cfg.Cluster.SecretFile) {
		err = o.redeem(ctx, cfg)
	} else {
		err = o.registerKey(ctx, cfg)
	}
	if err != nil {
		return cfg, err
	}
	return cfg, membership.PrepareJoin(cfg, membership.Join{Seeds: o.seeds, Role: o.role, Replace: paxos.NodeID(o.replace)})
}

// redeemTimeout limits the exchange of a token for the cluster secret.
const redeemTimeout = 30 * time.Second

// useTokenRole adopts the token's role if --role was omitted. It is an error if the two conflict.
func (o *joinOptions) useTokenRole(t identity.Token) error {
	switch {
	case t.Role == "" || t.Role == o.role:
	case o.roleSet:
		return &usageError{fmt.Sprintf("--role is %s, but the token was created for a %s", o.role, t.Role),
			"omit --role, or create another token: phxsql token create --role " + o.role}
	default:
		o.role = t.Role
	}
	return nil
}

// redeem exchanges the token for the cluster's secret.
func (o *joinOptions) redeem(ctx context.Context, cfg config.Config) error {
	text, err := o.readToken()
	if err != nil {
		return err
	}
	t, err := identity.ParseToken(text)
	if err != nil {
		return &usageError{err.Error(), "copy the complete output of 'phxsql token create' on a member"}
	}
	if err := o.useTokenRole(t); err != nil {
		return err
	}
	node, err := o.addRequest(cfg)
	if err != nil {
		return err
	}
	secretFile, err := identity.ReserveFile(cfg.Cluster.SecretFile) // reserve the file first: a token can be used only once
	if err != nil {
		return &hintError{err, "the token was not used; run this command as a user who can write to " + filepath.Dir(cfg.Cluster.SecretFile)}
	}
	defer secretFile.Close()
	secret, err := o.presentToken(ctx, t, node)
	if err != nil {
		return err
	}
	return secretFile.Store(secret)
}

// registerKey presents the token for a node that already has the secret. This is required if a
// former member also has the secret. An unusable token is not an error, because the command may be
// repeated.
func (o *joinOptions) registerKey(ctx context.Context, cfg config.Config) error {
	text, err := o.readToken()
	if err != nil {
		return nil //nolint:nilerr // the token is optional here
	}
	t, err := identity.ParseToken(text)
	if err != nil {
		return nil //nolint:nilerr // the secret alone may suffice
	}
	if err := o.useTokenRole(t); err != nil {
		return err
	}
	if node, err := o.addRequest(cfg); err == nil {
		_, _ = o.presentToken(ctx, t, node)
	}
	return nil
}

// presentToken exchanges the token for the secret, and registers the node's key with the cluster.
func (o *joinOptions) presentToken(ctx context.Context, t identity.Token, node *api.AddRequest) (string, error) {
	c := api.NewClient(o.seeds, t.ClientConfig())
	c.By = operatorName()
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, redeemTimeout)
	defer cancel()
	res, err := c.Redeem(ctx, api.RedeemRequest{Token: t.String(), For: node})
	return res.Secret, err
}

// addRequest returns the request that adds this node to the cluster.
func (o *joinOptions) addRequest(cfg config.Config) (*api.AddRequest, error) {
	at, err := cfg.Advertised()
	if err != nil {
		return nil, err
	}
	if err := datadir.Claim(cfg.Node.DataDir, cfg.Node.ID); err != nil {
		return nil, err
	}
	key, err := identity.MakeKey(cfg.Node.DataDir)
	if err != nil {
		return nil, err
	}
	r := &api.AddRequest{ID: cfg.Node.ID, Peer: at.Peer, Role: o.role, Key: key.Public()}
	if o.replace != 0 {
		r.Replace = fmt.Sprint(o.replace)
	}
	return r, nil
}

func (o *joinOptions) readToken() (string, error) {
	switch {
	case o.token != "" && o.tokenFile != "":
		return "", &usageError{"--token and --token-file are mutually exclusive", ""}
	case o.token != "":
		return o.token, nil
	case o.tokenFile == "":
		return "", &usageError{"there is no secret file and no token",
			"create a token on a member with 'phxsql token create', and pass it with --token-file FILE"}
	}
	path := o.tokenFile
	if path == "-" {
		path = "/dev/stdin"
	}
	text, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("read token: %w", err)
	}
	if len(text) > 4096 {
		return "", errors.New("read token: the file is too large (hint: it must contain a single line)")
	}
	return textfile.Trim(text), nil
}
