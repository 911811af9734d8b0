package api

import (
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// RotateRequest asks all members to change the passwords of the MySQL accounts that their agents
// use.
type RotateRequest struct {
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

// RotateResult reports which members have applied a password rotation.
type RotateResult struct {
	At   paxos.Instance `json:"at"` // log position of the rotation
	Done []paxos.NodeID `json:"done"`
	// Waiting lists the members that have not applied the rotation yet. A member that is down
	// applies the rotation after it restarts.
	Waiting []paxos.NodeID `json:"waiting"`
}

func (r *RotateRequest) check() error { return checkBy(r.By) }

func (r *RotateRequest) logAttrs() []any { return []any{telemetry.KeyUser, r.By} }

// Account is a client account. User and Host are in MySQL's notation.
type Account struct {
	User string `json:"user"`
	Host string `json:"host"`
	// Locked is set if the account cannot log in. MySQL roles are locked accounts.
	Locked bool `json:"locked"`
	// Admin is set if the account may create accounts and grant its privileges.
	Admin bool `json:"admin"`
}

// AccountList lists the client accounts, sorted by name.
type AccountList struct {
	Accounts []Account `json:"accounts"`
}

// ResetRequest resets the password of a client account.
type ResetRequest struct {
	// Account is the user name, or user@host if several accounts have that user name.
	Account string `json:"account"`
	// Password is the new password. If it is empty, a random password is generated.
	Password string `json:"password,omitempty"`
	// Admin requests administrator privileges for the account: the same privileges that 'phxsql
	// init' gives the first account. If Admin is set and the account does not exist, the account is
	// created.
	Admin bool `json:"admin,omitempty"`
	// FromSource indicates that Password is the account's password on the source server of a
	// running import. The password is verified on the source server, and no minimum length applies.
	FromSource bool `json:"of_source,omitempty"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

// ResetResult names the account that was reset.
type ResetResult struct {
	Account
	// Password is the new password, if the node generated it. It is returned only once.
	Password string `json:"password,omitempty"`
	// Others is used during an import. It lists the other accounts on the source server that have
	// the same user name and the same password.
	Others []Account `json:"others,omitempty"`
}

// maxSourcePassword is the maximum length in bytes of a password from a source server. It equals
// MySQL's limit for caching_sha2_password.
const maxSourcePassword = 256

// Name returns the user and the host that the request names; the host may be empty.
func (r *ResetRequest) Name() (user, host string) {
	if i := strings.LastIndexByte(r.Account, '@'); i > 0 {
		return r.Account[:i], r.Account[i+1:]
	}
	return r.Account, ""
}

func (r *ResetRequest) check() error {
	user, host := r.Name()
	switch {
	case user == "" || len(user) > 4*32 || len(host) > 255:
		return BadRequest("bad_user", fmt.Sprintf("%q is not an account name", r.Account), "'phxsql account list' shows the accounts")
	case user != "root" && reserved(user):
		return BadRequest("bad_user", fmt.Sprintf("%q is a reserved account", user),
			"use 'phxsql account rotate' to change the passwords of the agents' accounts")
	case r.FromSource && (r.Password == "" || r.Admin || len(r.Password) > maxSourcePassword):
		return BadRequest("import_replicates", "while an import replicates, an account can only get the password that it has on the source server",
			"give that password with --password-stdin or --password-file, without --admin; change accounts on the source")
	case !r.FromSource && r.Password != "" && len(r.Password) < minPassword:
		return BadRequest("bad_password", fmt.Sprintf("the password has %d characters, but at least %d are required", len(r.Password), minPassword),
			"omit it to generate a random password")
	}
	return checkBy(r.By)
}

func (r *ResetRequest) logAttrs() []any {
	return []any{telemetry.KeyName, r.Account, telemetry.KeyUser, r.By}
}
