package api

import (
	"net"

	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// AddRequest admits a new node to the cluster.
type AddRequest struct {
	ID   paxos.NodeID `json:"id"`
	Peer string       `json:"peer"` // host:port
	Name string       `json:"name,omitempty"`
	// Role is the node's role once it has caught up: voter, witness or learner.
	Role string `json:"role"`
	// Replace is the name or ID of the member to replace. That member is removed once the new node
	// has taken over its role.
	Replace string `json:"replace,omitempty"`
	// Key is the node's public key. It is not part of the JSON body: it is sent only as a query
	// parameter, when a join token is redeemed; see RedeemRequest.
	Key identity.PublicKey `json:"-"`
}

func (r *AddRequest) check() error {
	_, port, err := net.SplitHostPort(r.Peer)
	switch {
	case r.ID == 0:
		return BadRequest("bad_member", "the new member has no ID", "IDs are positive integers, and are never reused")
	case err != nil || port == "":
		return BadRequest("bad_member", "the address of the new member is not host:port", "use the address of its peer port (listen.peer)")
	}
	return nil
}

func (r *AddRequest) logAttrs() []any {
	return []any{telemetry.KeyMember, uint64(r.ID), telemetry.KeyAddr, r.Peer}
}

// RemoveRequest removes a member.
type RemoveRequest struct {
	Member string `json:"member"` // name or id
	// Force allows the removal even if too few running members would remain for a quorum.
	Force bool `json:"force_lose_majority,omitempty"`
}

func (r *RemoveRequest) check() error { return requireMember(r.Member) }

func (r *RemoveRequest) logAttrs() []any { return []any{telemetry.KeyName, r.Member} }

// RoleRequest promotes a learner to voter, or demotes a voter to learner.
type RoleRequest struct {
	Member string `json:"member"` // name or id
	Role   string `json:"role"`   // voter or learner
}

func (r *RoleRequest) check() error { return requireMember(r.Member) }

func (r *RoleRequest) logAttrs() []any {
	return []any{telemetry.KeyName, r.Member, telemetry.KeyState, r.Role}
}

var roles = map[paxos.Role]string{paxos.Voter: "voter", paxos.Witness: "witness", paxos.Learner: "learner"}

// RoleName returns the name of a role; empty if it is invalid.
func RoleName(r paxos.Role) string { return roles[r] }

// RoleOf returns the role that has the given name, or 0 if no role has it.
func RoleOf(word string) paxos.Role {
	for r, w := range roles {
		if w == word {
			return r
		}
	}
	return 0
}

// Member is a member as recorded in the replicated log.
type Member struct {
	ID   paxos.NodeID `json:"id"`
	Role string       `json:"role"`
	Peer string       `json:"peer"`
	Name string       `json:"name"`
}

// MembersResult is the membership after a change.
type MembersResult struct {
	Cluster string   `json:"cluster"`
	Members []Member `json:"members"`
	Harm
}

// requireMember rejects a request that names no member.
func requireMember(member string) error {
	if member == "" {
		return BadRequest("bad_member", "no member is specified", "'phxsql member list' shows the members")
	}
	return nil
}
