package membership

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Admin API tokens are stored in the log like join tokens. They have a separate key prefix, so that
// no release mistakes an admin API token for a join token. Each member validates tokens against the
// part of the log that it has read.

// AccessKey is the settings key prefix for admin API tokens. The token ID follows it.
const AccessKey journal.Prefix[tokenRecord] = "access."

// RPCs to the leader for admin API tokens.
var (
	callAddAccess       = peers.Declare[addTokenRequest, tokenRecord]("access_add")
	callRevokeAccess    = peers.Declare[api.RevokeRequest, api.TokenInfo]("access_revoke")
	callRevokeRecursive = peers.Declare[api.RevokeRequest, api.TokenInfo]("access_revoke_recursive")
)

// createAccess creates an admin API token.
func (t *TokenService) createAccess(ctx context.Context, req api.TokenRequest) (api.TokenResult, error) {
	life := time.Duration(req.Lifetime)
	if life != 0 && life < time.Second {
		return api.TokenResult{}, api.BadRequest("bad_lifetime", fmt.Sprintf("%v is not a valid token lifetime", life),
			"use at least one second, or 0 for a token that never expires")
	}
	secret := rand.Text()
	var r tokenRecord
	err := callAddAccess.CallLeader(ctx, t.o.Peers, t.addRequest(req, secret), &r)
	if err != nil {
		return api.TokenResult{}, err
	}
	token := identity.Access{Secret: secret, Authority: t.o.Secret.AuthorityKey()}
	return api.TokenResult{ID: tokenID(r.Hash), Token: token.String(), Role: r.Role, Access: api.AccessName(r.Role), Name: r.Name, Expires: r.Expires}, nil
}

func (t *TokenService) onAddAccess(ctx context.Context, _ paxos.NodeID, req addTokenRequest) (tokenRecord, error) {
	now := t.now()
	r := req.record(now.Time)
	if r.Name == "" {
		r.Name = tokenID(r.Hash)
	}
	_, err := t.o.Change(ctx, func(s *journal.Settings) (entry.Change, error) {
		same := func(o tokenRecord) bool { return o.Name == r.Name && o.state(now.Time) == api.TokenValid }
		if slices.ContainsFunc(recordsOf(s, AccessKey), same) {
			return entry.Change{}, api.Refused("token_name_taken", fmt.Sprintf("a token named %q already exists", r.Name),
				"choose another name, or revoke that one: phxsql token list")
		}
		return now.add(s, r)
	})
	return r, err
}

// Bearer authenticates an admin API token and returns the caller's name and role.
func (t *TokenService) Bearer(text string) (api.Caller, error) {
	again := "create a new one: phxsql token create --access viewer"
	a, err := identity.ParseAccess(text)
	if err != nil {
		return api.Caller{}, api.Unauthenticated("bad_token", err.Error(), again)
	}
	foreign := api.Unauthenticated(problem.OtherCluster, "the token belongs to another cluster, or predates the current cluster secret", again)
	if !t.o.Secret.HasAuthority(a.Authority) {
		return api.Caller{}, foreign
	}
	if !t.o.Replayed() { // the token may be revoked in the part of the log that is still unread
		return api.Caller{}, api.Unavailable("reading_log", "this node has just started, and cannot check tokens until it has read its log",
			"try again shortly, or use another node")
	}
	s, _ := t.o.Settings()
	issuer := AccessKey.Key(tokenID(hashToken(a.Secret))).Get(s).Secret // the authority is public, and proves nothing
	if issuer != "" && !slices.Contains(fingerprintsOf(t.o.Secret).list(), issuer) {
		return api.Caller{}, foreign
	}
	now := t.now()
	caller, err := bearer(s, a.Secret, now.Time)
	return caller, now.confirm(err)
}

// bearer validates a token's secret against the stored records.
func bearer(s *journal.Settings, secret string, now time.Time) (api.Caller, error) {
	hash := hashToken(secret)
	r, ok := AccessKey.Key(tokenID(hash)).Lookup(s)
	if !ok || subtle.ConstantTimeCompare([]byte(r.Hash), []byte(hash)) != 1 {
		return api.Caller{}, api.Unauthenticated("unknown_token", "this node does not know the token",
			"it was revoked or expired more than a week ago, or it has not reached this node yet: see 'phxsql token list'")
	}
	if state := r.state(now); state != api.TokenValid {
		return api.Caller{}, api.Unauthenticated("token_"+state, fmt.Sprintf("the token %q is %s", r.Name, state),
			"create a new one: phxsql token create --access "+api.DisplayRole(r.Role))
	}
	return api.Caller{Name: "token " + r.Name, Role: api.AccessOf(r.Role), Token: tokenID(hash)}, nil
}
