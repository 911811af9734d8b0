package membership

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// TokenOptions configures a TokenService.
type TokenOptions struct {
	Self       paxos.NodeID
	Secret     *identity.Secret
	SecretFile string
	Peers      *peers.Peers
	Cluster    func() string
	// Settings returns the settings at the log position that this node has read, and a channel that
	// is closed when they change.
	Settings journal.WatchFunc
	// Replayed reports whether Settings has reached the end of the log that this node had at startup.
	Replayed func() bool
	// Admit returns an error if the node cannot join.
	Admit func(ctx context.Context, req api.AddRequest) error
	// Known reports whether a node is a member.
	Known func(id paxos.NodeID) bool
	// Change changes the settings, and returns when the change has taken effect. It works only on
	// the leader.
	Change journal.ChangeFunc
	// Now returns the cluster's time; see peers.Peers.Now. If it is nil, the local clock counts.
	Now    func() (time.Time, bool)
	Logger *slog.Logger
}

// TokenService manages join tokens and admin API tokens. It is safe for concurrent use.
type TokenService struct{ o TokenOptions }

// NewTokens returns a TokenService and registers its RPC handlers.
func NewTokens(o TokenOptions) *TokenService {
	t := &TokenService{o}
	callAddToken.Handle(o.Peers, t.onAddToken)
	callRevokeToken.Handle(o.Peers, t.onRevokeToken)
	callRedeem.Handle(o.Peers, t.onRedeem)
	callAddAccess.Handle(o.Peers, t.onAddAccess)
	callRevokeAccess.Handle(o.Peers, t.onRevokeToken)
	callRevokeRecursive.Handle(o.Peers, t.onRevokeToken)
	return t
}

// CreateToken creates a single-use join token or an admin API token. It can be called on any
// member. The token's secret is generated here, and only its hash is sent to the leader.
func (t *TokenService) CreateToken(ctx context.Context, req api.TokenRequest) (api.TokenResult, error) {
	if api.AccessOf(req.Role) != api.AccessOpen {
		return t.createAccess(ctx, req)
	}
	life, role := cmp.Or(time.Duration(req.Lifetime), tokenLifetime), req.Role
	switch {
	case life < time.Second || life > maxLifetime:
		return api.TokenResult{}, api.BadRequest("bad_lifetime", fmt.Sprintf("%v is not a valid token lifetime", life),
			"use a duration between one second and seven days")
	case role != "" && api.RoleOf(role) == 0:
		return api.TokenResult{}, api.BadRequest("bad_role", fmt.Sprintf("%q is not a role", role),
			"use voter, witness or learner for a machine that joins; viewer, operator or admin for the admin API")
	}
	secret := rand.Text()
	var r tokenRecord
	req.Lifetime = api.Seconds(life)
	if err := callAddToken.CallLeader(ctx, t.o.Peers, t.addRequest(req, secret), &r); err != nil {
		return api.TokenResult{}, err
	}
	token := identity.Token{Maker: uint64(t.o.Self), Secret: secret, Authority: t.o.Secret.AuthorityKey(), Role: role}
	return api.TokenResult{ID: tokenID(r.Hash), Token: token.String(), Role: role, Expires: r.Expires.UTC()}, nil
}

func (t *TokenService) addRequest(req api.TokenRequest, secret string) addTokenRequest {
	return addTokenRequest{
		Hash: hashToken(secret), Role: req.Role, Name: req.Name, Lifetime: req.Lifetime, By: req.By, Creator: req.Creator, Secret: t.o.Secret.Fingerprint(),
	}
}

func (r addTokenRequest) record(now time.Time) tokenRecord {
	record := tokenRecord{Hash: r.Hash, Role: r.Role, Name: r.Name, Created: now, By: r.By, Creator: r.Creator, Secret: r.Secret}
	if r.Lifetime != 0 {
		record.Expires = now.Add(time.Duration(r.Lifetime))
	}
	return record
}

func (t *TokenService) onAddToken(ctx context.Context, _ paxos.NodeID, req addTokenRequest) (tokenRecord, error) {
	now := t.now()
	r := req.record(now.Time)
	_, err := t.o.Change(ctx, func(s *journal.Settings) (entry.Change, error) { return now.add(s, r) })
	return r, err
}

// Tokens returns the tokens known to this node: join tokens, then admin API tokens, each oldest
// first.
func (t *TokenService) Tokens(context.Context) (api.TokenList, error) {
	s, _ := t.o.Settings()
	res := api.TokenList{Tokens: []api.TokenInfo{}}
	now := t.now()
	for _, r := range allTokens(s) {
		res.Tokens = append(res.Tokens, r.info(now.Time))
	}
	return res, nil
}

// RevokeToken revokes a token. It can be called on any member.
func (t *TokenService) RevokeToken(ctx context.Context, req api.RevokeRequest) (api.TokenInfo, error) {
	var res api.TokenInfo
	s, _ := t.o.Settings()
	call := callRevokeToken
	switch {
	case req.Recursive:
		call = callRevokeRecursive
	case AccessKey.Key(req.ID).IsSet(s):
		call = callRevokeAccess
	}
	err := call.CallLeader(ctx, t.o.Peers, req, &res)
	return res, err
}

func (t *TokenService) onRevokeToken(ctx context.Context, _ paxos.NodeID, req api.RevokeRequest) (api.TokenInfo, error) {
	now := t.now()
	var info api.TokenInfo
	_, err := t.o.Change(ctx, func(s *journal.Settings) (c entry.Change, err error) {
		info, c, err = now.revoke(s, req)
		return c, err
	})
	return info, err
}

// Redeem exchanges a join token for the cluster secret. It can be called on any member.
func (t *TokenService) Redeem(ctx context.Context, req api.RedeemRequest) (api.RedeemResult, error) {
	var res api.RedeemResult
	token, err := identity.ParseToken(req.Token)
	if err != nil {
		return res, api.BadRequest("bad_token", err.Error(), "copy the complete output of 'phxsql token create'")
	}
	if err := t.checkCluster(token); err != nil {
		return res, err
	}
	if err := t.admit(ctx, token, req.For); err != nil {
		return res, err
	}
	r := redemption{Token: req.Token}
	if req.For != nil {
		r.Node, r.Key = req.For.ID, req.For.Key
	}
	return res, callRedeem.CallLeader(ctx, t.o.Peers, r, &res)
}

// redemption is the form of api.RedeemRequest that is sent between members.
type redemption struct {
	Token string             `json:"token"`
	Node  paxos.NodeID       `json:"node,omitempty"` // ID of the joining node; Key is that node's public key
	Key   identity.PublicKey `json:"key,omitempty"`
}

// admit checks that a node can join before its single-use token is consumed. The token is validated
// first, so that a caller without a valid token does not learn why the node would be rejected.
func (t *TokenService) admit(ctx context.Context, token identity.Token, node *api.AddRequest) error {
	if node == nil {
		return nil
	}
	s, _ := t.o.Settings()
	now := t.now()
	if _, err := useToken(s, token.Secret, now.Time); err != nil {
		return markRepeated(now.confirm(err), s, node.ID, node.Key)
	}
	return t.o.Admit(ctx, *node)
}

// markRepeated replaces the error "token_used" with api.TokenRepeated if the same node redeems its
// join token a second time. It recognizes the node by its public key, which the first request has
// registered. The original error would be misleading, because it warns that someone else may have
// used the token.
func markRepeated(err error, s *journal.Settings, node paxos.NodeID, key identity.PublicKey) error {
	if refusal, ok := errors.AsType[*api.Error](err); !ok || refusal.Name != "token_used" || !key.Valid() || trustOf(s).keys[node] != key {
		return err
	}
	return refusedToken(api.TokenRepeated, fmt.Sprintf("it was used, and node %d has been admitted", node),
		"if the node has lost the cluster secret, create a new token: phxsql token create")
}

// checkCluster rejects a token that belongs to another cluster.
func (t *TokenService) checkCluster(token identity.Token) error {
	if t.o.Secret.HasAuthority(token.Authority) {
		return nil
	}
	return refusedToken(problem.OtherCluster, "it belongs to another cluster", "check --seed against the cluster that created the token")
}

func (t *TokenService) onRedeem(ctx context.Context, _ paxos.NodeID, req redemption) (api.RedeemResult, error) {
	token, err := identity.ParseToken(req.Token)
	if err != nil {
		return api.RedeemResult{}, unknownToken()
	}
	b, err := os.ReadFile(t.o.SecretFile)
	if err != nil {
		return api.RedeemResult{}, fmt.Errorf("read the cluster's secret: %w", err)
	}
	now := t.now()
	if _, err := t.o.Change(ctx, func(s *journal.Settings) (entry.Change, error) {
		c, err := useToken(s, token.Secret, now.Time)
		if err == nil && !t.o.Known(req.Node) {
			trustOf(s).register(&c, req.Node, req.Key)
		}
		return c, markRepeated(now.confirm(err), s, req.Node, req.Key)
	}); err != nil {
		return api.RedeemResult{}, err
	}
	t.o.Logger.Info("token used", telemetry.KeyCluster, t.o.Cluster(), telemetry.KeyName, tokenID(hashToken(token.Secret)))
	return api.RedeemResult{Secret: string(b)}, nil
}
