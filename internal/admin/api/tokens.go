package api

import (
	"fmt"
	"regexp"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// TokenRequest asks for a token.
type TokenRequest struct {
	// Lifetime is the validity period. 0 means one hour for a join token, and no limit for an admin
	// API token.
	Lifetime Seconds `json:"lifetime_seconds"`
	// Role determines the kind of token. For a join token, it is the role of the joining node:
	// voter, witness, learner, or empty for any of these. For an admin API token, it is viewer,
	// operator or admin, or their stored names look, operate or members; see Access.
	Role string `json:"role,omitempty"`
	// Name identifies an admin API token in the action log; the default is its ID.
	Name string `json:"name,omitempty"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
	// Creator is the ID of the caller's token; see Caller.Sign.
	Creator string `json:"-"`
}

var tokenName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$`)

// check validates the request. It also converts the role to its stored name, such as "look" for
// "viewer".
func (r *TokenRequest) check() error {
	r.Role = StoredRole(r.Role)
	switch {
	case r.Name != "" && AccessOf(r.Role) == AccessOpen:
		return BadRequest("bad_token_name", "a join token cannot have a name", "names are for tokens with the role viewer, operator or admin")
	case r.Name != "" && !tokenName.MatchString(r.Name):
		return BadRequest("bad_token_name", fmt.Sprintf("%q is not a valid token name", r.Name), "use up to 64 letters, digits and ._@-")
	}
	return checkBy(r.By)
}

func (r *TokenRequest) logAttrs() []any {
	return []any{telemetry.KeyState, r.Role, telemetry.KeyName, r.Name, telemetry.KeyUser, r.By}
}

// TokenResult contains a newly created token. The cluster does not store the token in plain text.
type TokenResult struct {
	ID      string    `json:"id"`
	Token   string    `json:"token"`
	Role    string    `json:"role,omitempty"`   // empty if any role is allowed
	Access  string    `json:"access,omitempty"` // viewer, operator or admin for an admin API token
	Name    string    `json:"name,omitempty"`   // name of an admin API token; see TokenRequest
	Expires time.Time `json:"expires,omitzero"` // zero if the token never expires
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
	Role    string    `json:"role,omitempty"`   // empty if any role is allowed
	Access  string    `json:"access,omitempty"` // viewer, operator or admin for an admin API token
	Name    string    `json:"name,omitempty"`   // name of an admin API token; see TokenRequest
	State   string    `json:"state"`            // one of the token states, such as TokenValid
	Created time.Time `json:"made"`
	By      string    `json:"by,omitempty"`
	Expires time.Time `json:"expires,omitzero"` // zero if the token never expires
	// Ended is when the token was used or revoked.
	Ended *time.Time `json:"ended,omitempty"`
	// Creator is the ID of the token that has created this one, if any.
	Creator string `json:"creator,omitempty"`
	// Descendants lists the tokens that this one has created, directly or through others. Only a revocation sets it.
	Descendants []TokenState `json:"descendants,omitempty"`
}

// TokenState is a short form of TokenInfo.
type TokenState struct {
	ID    string `json:"id"`
	Name  string `json:"name,omitempty"`
	State string `json:"state"`
}

// TokenList lists the valid tokens and the tokens that became invalid during the last week, oldest
// first.
type TokenList struct {
	Tokens []TokenInfo `json:"tokens"`
}

// RevokeRequest revokes a token.
type RevokeRequest struct {
	ID string `json:"id"`
	// Recursive also revokes the tokens that this one has created, directly or through others.
	Recursive bool `json:"recursive,omitempty"`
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
	return []any{telemetry.KeyName, r.ID, telemetry.KeyUser, r.By, "recursive", r.Recursive}
}

// RedeemRequest exchanges a join token for the cluster secret.
type RedeemRequest struct {
	Token string `json:"token"`
	// For describes the node that wants to join. It lets the cluster refuse the node without using
	// up the token. This field is sent as query parameters.
	For *AddRequest `json:"-"`
}

// params returns the query parameters, which describe the joining node. Their values are stored in
// r.For, so params allocates r.For if necessary. RedeemRequest.check resets r.For to nil if the
// query has no node ID.
func (r *RedeemRequest) params() []param {
	if r.For == nil {
		r.For = &AddRequest{}
	}
	n := r.For
	return []param{{"id", (*uint64)(&n.ID)}, {"peer", &n.Peer}, {"role", &n.Role}, {"replace", &n.Replace}, {"key", (*string)(&n.Key)}}
}

func (r *RedeemRequest) check() error {
	if r.For == nil || r.For.ID == 0 {
		r.For = nil
		return nil
	}
	return r.For.check()
}

func (r *RedeemRequest) logAttrs() []any { return nil }

// RedeemResult is what a node needs to join.
type RedeemResult struct {
	Secret string `json:"secret"` // content of the cluster's secret file
}

// TokenRepeated is the name of the error that a node gets if it uses its own join token a second
// time, after the cluster has already admitted the node.
const TokenRepeated = "token_repeated"
