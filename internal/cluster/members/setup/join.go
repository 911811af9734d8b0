package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/textfile"
	"github.com/phxsql/phxsql/paxos"
)

// Join describes how a new node joins an existing cluster.
type Join struct {
	Config    string   // path of the node's configuration file
	Seeds     []string // admin addresses of members
	Token     string
	TokenFile string // file that contains the join token; "-" means standard input
	Role      string
	RoleSet   bool   // the user has set Role explicitly, so it must match the token's role
	Replace   uint64 // ID of the member that the node replaces, or 0
	By        string // the user's name, for the members' action logs
}

// Prepare sets up the node to join the cluster at its next start, and returns the node's
// configuration. It may change Role to the role in the join token. If the process runs as root and
// a service user exists, the process switches to that user.
func (o *Join) Prepare(ctx context.Context) (config.Config, error) {
	cfg, err := o.prepareNode(ctx)
	service := ServiceOwner(o.Config, cfg.Node.DataDir)
	// Give the files to the service user even after an error, because some files may already have been created.
	if cfg.Node.DataDir != "" && service.NeedsSwitch() {
		err = errors.Join(err, service.ChownNodeFiles(&cfg))
	}
	if err != nil {
		return cfg, err
	}
	if err := service.Become(); err != nil {
		return cfg, err
	}
	err = o.matchSeries(ctx, &cfg)
	return cfg, err
}

// prepareNode obtains the cluster secret and records the pending join in the data directory.
func (o *Join) prepareNode(ctx context.Context) (config.Config, error) {
	switch {
	case o.Config == "":
		return config.Config{}, hint.Usage("no configuration file is specified", "phxsql join --config node.toml; 'phxsql config sample' prints one")
	case len(o.Seeds) == 0:
		return config.Config{}, hint.Usage("no seed member is specified", "use --seed HOST:PORT with the admin address of a member")
	case o.Role != "voter" && o.Role != "witness" && o.Role != "learner":
		return config.Config{}, hint.Usage(fmt.Sprintf("--role is %q", o.Role), "use voter, witness or learner")
	}
	cfg, err := config.Load(o.Config)
	if err == nil {
		err = membership.CheckNew(cfg)
	}
	if err != nil {
		return cfg, err
	}
	if pending, err := membership.ReadPendingJoin(cfg.Node.DataDir); err == nil && !o.RoleSet {
		earlier, _ := pending.Get() // read the earlier join request, because a repeated command may be unable to read the token again
		o.Role = cmp.Or(earlier.Role, o.Role)
	}
	if !identity.HasSecret(cfg.Cluster.SecretFile) {
		err = o.redeem(ctx, cfg)
	} else {
		err = o.registerKey(ctx, cfg)
	}
	if err != nil {
		return cfg, err
	}
	return cfg, membership.PrepareJoin(cfg, membership.Join{Seeds: o.Seeds, Role: o.Role, Replace: paxos.NodeID(o.Replace)})
}

// redeemTimeout limits the exchange of a token for the cluster secret.
const redeemTimeout = 30 * time.Second

// useTokenRole adopts the token's role if --role was omitted. It returns an error if --role
// conflicts with the token's role.
func (o *Join) useTokenRole(t identity.Token) error {
	switch {
	case t.Role == "" || t.Role == o.Role:
	case o.RoleSet:
		return hint.Usage(fmt.Sprintf("--role is %s, but the token was created for a %s", o.Role, t.Role),
			"omit --role, or create another token: phxsql token create --role "+o.Role)
	default:
		o.Role = t.Role
	}
	return nil
}

// redeem exchanges the token for the cluster's secret.
func (o *Join) redeem(ctx context.Context, cfg config.Config) error {
	text, err := o.readToken()
	if err != nil {
		return err
	}
	t, err := identity.ParseToken(text)
	if err != nil {
		return hint.Usage(err.Error(), "copy the complete output of 'phxsql token create' on a member")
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
		return hint.Add(err, "the token was not used; run this command as a user who can write to "+filepath.Dir(cfg.Cluster.SecretFile))
	}
	defer secretFile.Close()
	secret, err := o.presentToken(ctx, t, node)
	if err != nil {
		return err
	}
	return secretFile.Store(secret)
}

// registerKey uses the join token to register the node's public key with the cluster. It is for a
// node that already has the cluster secret. The secret alone is not enough if a removed member also
// knows it; the cluster then requires a registered key. registerKey ignores an unusable token,
// because the user may be repeating the command after the token has been used.
func (o *Join) registerKey(ctx context.Context, cfg config.Config) error {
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
	node, err := o.addRequest(cfg)
	if err == nil {
		_, err = o.presentToken(ctx, t, node)
	}
	if IDTaken(err) {
		return err
	}
	return nil
}

// IDTaken reports whether a cluster has refused a node because its ID is or was in use.
func IDTaken(err error) bool {
	refusal, ok := errors.AsType[*api.Error](err)
	return ok && refusal.Name == problem.IDTaken
}

// presentToken exchanges the token for the secret, and registers the node's key with the cluster.
func (o *Join) presentToken(ctx context.Context, t identity.Token, node *api.AddRequest) (string, error) {
	c := api.NewClient(o.Seeds, t.ClientConfig())
	c.By = o.By
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, redeemTimeout)
	defer cancel()
	res, err := api.Join.Call(ctx, c, api.RedeemRequest{Token: t.String(), For: node})
	return res.Secret, err
}

// addRequest returns the request that adds this node to the cluster.
func (o *Join) addRequest(cfg config.Config) (*api.AddRequest, error) {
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
	r := &api.AddRequest{ID: cfg.Node.ID, Peer: at.Peer, Role: o.Role, Key: key.Public()}
	if o.Replace != 0 {
		r.Replace = fmt.Sprint(o.Replace)
	}
	return r, nil
}

func (o *Join) readToken() (string, error) {
	switch {
	case o.Token != "" && o.TokenFile != "":
		return "", hint.Usage("--token and --token-file are mutually exclusive", "")
	case o.Token != "":
		return o.Token, nil
	case o.TokenFile == "":
		return "", hint.Usage("there is no secret file and no token",
			"create a token on a member with 'phxsql token create', and pass it with --token-file FILE")
	}
	path := o.TokenFile
	if path == "-" {
		path = "/dev/stdin"
	}
	text, err := textfile.Read(path)
	if err != nil {
		return "", fmt.Errorf("read token: %w", err)
	}
	if len(text) > 4096 {
		return "", hint.Add(errors.New("read token: the file is too large"), "it must contain a single line")
	}
	return textfile.Trim(text), nil
}
