package api

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// TokenRequest asks for a token.
type TokenRequest struct {
	// Lifetime is the validity period. 0 means one hour for a join token, and no limit for an admin
	// API token.
	Lifetime Seconds `json:"lifetime_seconds"`
	// Role is the role of the joining node: voter, witness or learner; empty allows any. With look,
	// operate or members, the token is for the admin API; see Access.
	Role string `json:"role,omitempty"`
	// Name identifies an admin API token in the action log; the default is its ID.
	Name string `json:"name,omitempty"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

var tokenName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)

func (r *TokenRequest) check() error {
	switch {
	case r.Name != "" && AccessOf(r.Role) == AccessOpen:
		return BadRequest("bad_token_name", "a join token cannot have a name", "names are for tokens with the role look, operate or members")
	case r.Name != "" && !tokenName.MatchString(r.Name):
		return BadRequest("bad_token_name", fmt.Sprintf("%q is not a valid token name", r.Name), "use up to 64 letters, digits and ._@-")
	}
	return checkBy(r.By)
}

func (r *TokenRequest) logAttrs() []any {
	return []any{telemetry.KeyState, r.Role, telemetry.KeyName, r.Name, telemetry.KeyUser, r.By}
}

// TokenResult contains a new token, which is not stored in this form.
type TokenResult struct {
	ID      string    `json:"id"`
	Token   string    `json:"token"`
	Role    string    `json:"role,omitempty"`   // empty: any
	Name    string    `json:"name,omitempty"`   // see TokenRequest
	Expires time.Time `json:"expires,omitzero"` // zero: never
}

// The states of a token.
const (
	TokenValid   = "valid"
	TokenUsed    = "used"
	TokenExpired = "expired"
	TokenRevoked = "revoked"
)

// TokenInfo describes a token, without its secret.
type TokenInfo struct {
	ID      string    `json:"id"`
	Role    string    `json:"role,omitempty"` // empty: any
	Name    string    `json:"name,omitempty"` // see TokenRequest
	State   string    `json:"state"`          // see TokenValid
	Made    time.Time `json:"made"`
	By      string    `json:"by,omitempty"`
	Expires time.Time `json:"expires,omitzero"` // zero: never
	// Ended is when it was used or revoked.
	Ended *time.Time `json:"ended,omitempty"`
}

// TokenList lists the valid tokens and those that became invalid within a week, oldest first.
type TokenList struct {
	Tokens []TokenInfo `json:"tokens"`
}

// RevokeRequest revokes a token.
type RevokeRequest struct {
	ID string `json:"id"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

func (r *RevokeRequest) check() error {
	if r.ID == "" {
		return BadRequest("no_token", "no token is specified", "'phxsql token list' shows the tokens")
	}
	return checkBy(r.By)
}

func (r *RevokeRequest) logAttrs() []any {
	return []any{telemetry.KeyName, r.ID, telemetry.KeyUser, r.By}
}

// RedeemRequest exchanges a token.
type RedeemRequest struct {
	Token string `json:"token"`
	// For is the node that wants to join. If it would be refused, the token is not used up. It is
	// sent in the query, which older releases ignore.
	For *AddRequest `json:"-"`
}

// query encodes the joining node as query parameters.
func (r *AddRequest) query() url.Values {
	return url.Values{"id": {strconv.FormatUint(uint64(r.ID), 10)}, "peer": {r.Peer}, "role": {r.Role}, "replace": {r.Replace}, "key": {string(r.Key)}}
}

// parseJoiningNode decodes the output of query. It returns nil if the parameters name no node.
func parseJoiningNode(q url.Values) (*AddRequest, error) {
	id, err := number(q, "id")
	if err != nil || id == 0 {
		return nil, err
	}
	r := &AddRequest{ID: paxos.NodeID(id), Peer: q.Get("peer"), Role: q.Get("role"), Replace: q.Get("replace"), Key: identity.PublicKey(q.Get("key"))}
	return r, r.check()
}

// RedeemResult is what a node needs to join.
type RedeemResult struct {
	Secret string `json:"secret"` // content of the cluster's secret file
}

const (
	tokensPath = "/v1/tokens"
	revokePath = "/v1/tokens/revoke"
	joinPath   = "/v1/join"
)

func (s *Server) tokenRoutes(route func(method, path string, h http.HandlerFunc)) {
	route("GET", tokensPath, func(w http.ResponseWriter, r *http.Request) {
		res, err := s.o.Node.Tokens(r.Context())
		s.respond(w, r, res, err)
	})
	route("POST", tokensPath, post(s, "token requested", tokenTimeout, s.o.Node.CreateToken))
	route("POST", revokePath, post(s, "token revocation requested", tokenTimeout, s.o.Node.RevokeToken))
}

// TokenRepeated names the refusal of a used token to a node that has been admitted already.
const TokenRepeated = "token_repeated"

// redeem requires no certificate: the join token authenticates the caller.
func (s *Server) redeem(w http.ResponseWriter, r *http.Request) {
	if r.TLS == nil {
		s.fail(w, r, BadRequest("no_tls", "a token is never sent without TLS", ""))
		return
	}
	var req RedeemRequest
	err := readJSON(w, r, &req)
	if err == nil {
		req.For, err = parseJoiningNode(r.URL.Query())
	}
	if err != nil {
		s.fail(w, r, err)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), tokenTimeout)
	defer cancel()
	res, err := s.o.Node.Redeem(ctx, req)
	if err != nil && toError(err).Name == TokenRepeated { // expected, because the join command re-executes itself
		s.log.Info("token presented again", telemetry.KeyClient, r.RemoteAddr)
	} else if err != nil {
		s.log.Warn("token refused", telemetry.KeyClient, r.RemoteAddr, telemetry.KeyError, err, telemetry.KeyHint, HintOf(err))
	} else {
		s.log.Info("token accepted", telemetry.KeyClient, r.RemoteAddr)
	}
	s.respond(w, r, res, err)
}

// CreateToken asks for a token.
func (c *Client) CreateToken(ctx context.Context, req TokenRequest) (TokenResult, error) {
	var res TokenResult
	err := c.do(ctx, "POST", tokensPath, nil, req, &res)
	return res, err
}

// Redeem exchanges a token.
func (c *Client) Redeem(ctx context.Context, req RedeemRequest) (RedeemResult, error) {
	var res RedeemResult
	var q url.Values
	if req.For != nil {
		q = req.For.query()
	}
	err := c.do(ctx, "POST", joinPath, q, req, &res)
	return res, err
}

// Tokens lists the tokens.
func (c *Client) Tokens(ctx context.Context) (TokenList, error) {
	var res TokenList
	err := c.do(ctx, "GET", tokensPath, nil, nil, &res)
	return res, err
}

// RevokeToken revokes a token.
func (c *Client) RevokeToken(ctx context.Context, req RevokeRequest) (TokenInfo, error) {
	var res TokenInfo
	err := c.do(ctx, "POST", revokePath, nil, req, &res)
	return res, err
}
