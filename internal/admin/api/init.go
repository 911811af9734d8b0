package api

import (
	"fmt"
	"net"
	"regexp"

	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// userPattern matches valid names of client accounts. MySQL's limit is 32 characters. The pattern
// also matches reserved names such as root, which are rejected separately.
var userPattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_.-]{0,31}$`)

// minPassword is the minimum length of a client account's password.
const minPassword = 8

// check validates the request.
func (r *InitRequest) check() error {
	if len(r.Members) == 0 {
		return BadRequest("no_members", "the list of members is empty", "specify all members of the new cluster: --members 1=host:port,2=host:port,3=host:port")
	}
	if len(r.Members) > paxos.MaxMembers {
		return BadRequest(problem.TooManyMembers, fmt.Sprintf("%d members are specified, but the limit is %d", len(r.Members), paxos.MaxMembers), "")
	}
	ids, peers := map[paxos.NodeID]bool{}, map[string]bool{}
	for _, m := range r.Members {
		_, port, err := net.SplitHostPort(m.Peer)
		switch {
		case m.ID == 0:
			return BadRequest("bad_member", "a member has no ID", "IDs are positive integers")
		case ids[m.ID]:
			return BadRequest("bad_member", fmt.Sprintf("member %d is specified twice", m.ID), "")
		case err != nil || port == "":
			return BadRequest("bad_member", fmt.Sprintf("the address %q of member %d is not host:port", m.Peer, m.ID),
				"use the address of its peer port (listen.peer)")
		case peers[m.Peer]:
			return BadRequest("bad_member", fmt.Sprintf("two members have the address %s", m.Peer), "")
		}
		ids[m.ID], peers[m.Peer] = true, true
	}
	return r.checkUser()
}

func (r *InitRequest) logAttrs() []any { return []any{telemetry.KeyCount, len(r.Members)} }

func (r *InitRequest) checkUser() error {
	switch {
	case r.User == "" && r.Password != "":
		return BadRequest("bad_user", "a password is specified without a user", "specify the account: --user NAME")
	case r.User == "":
		return nil
	case !userPattern.MatchString(r.User):
		return BadRequest("bad_user", fmt.Sprintf("%q is not a valid name for a client account", r.User),
			"use at most 32 letters, digits, dots, dashes and underscores, starting with a letter")
	case reserved(r.User):
		return BadRequest("bad_user", fmt.Sprintf("%q is a reserved account", r.User), "choose another name, such as app")
	case r.Password != "" && len(r.Password) < minPassword:
		return BadRequest("bad_password", fmt.Sprintf("the password has %d characters, but at least %d are required", len(r.Password), minPassword),
			"omit it to generate a random password")
	}
	return nil
}

func reserved(user string) bool {
	return user == "root" || (len(user) >= 6 && (user[:6] == "mysql." || user[:6] == "phxsql"))
}
