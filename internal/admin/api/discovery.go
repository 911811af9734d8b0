package api

import (
	"strings"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// DiscoveryQuery asks a node to describe itself for automatic membership; see Discovery.
type DiscoveryQuery struct {
	// Known lists the hosts of the caller's cluster. A node with an empty disk learns from this
	// list that the cluster exists.
	Known []string
}

func (q *DiscoveryQuery) params() []param { return []param{{"known", &q.Known}} }
func (q *DiscoveryQuery) check() error    { return nil }

// Discovery is a node's description of itself. Nodes exchange these reports if bootstrap.members
// enables automatic membership.
type Discovery struct {
	// Host is the node's own host name, as it appears in the member list.
	Host string `json:"host"`
	// Boot identifies the node's current process. It changes at each start.
	Boot string `json:"boot"`
	// Hosts lists the hosts that should be members of the cluster.
	Hosts []string `json:"hosts"`
	// Known lists the hosts of all members that the node knows of, including hosts that are not in
	// Hosts.
	Known []string `json:"known,omitempty"`
	// Former is the ID of the cluster that this host belonged to before it lost its data, if any.
	// FormerFile is the file that records the former membership.
	Former     string `json:"former,omitempty"`
	FormerFile string `json:"trace,omitempty"`
	// Empty is true if the node has no ID, and no record of having belonged to a cluster.
	Empty bool `json:"empty,omitempty"`
	// ID is the node's ID, or 0 if the node has not chosen an ID yet. Log is the unique identifier
	// of the node's write-ahead log on disk.
	ID  paxos.NodeID `json:"id,omitempty"`
	Log string       `json:"log,omitempty"`
	// Cluster is the cluster that the node belongs to or is joining.
	Cluster string `json:"cluster,omitempty"`
	// Joining is set until the node has its final role.
	Joining bool `json:"joining,omitempty"`
	// Moved is set if the node's data directory was moved to this host.
	Moved bool `json:"moved,omitempty"`
	// Leader holds the cluster's membership. It is present only if the node is the leader and holds
	// the lease.
	Leader *Membership `json:"leader,omitempty"`
}

// Membership lists the present and former members of a cluster.
type Membership struct {
	Members []HostMember   `json:"members"`
	Retired []paxos.NodeID `json:"retired,omitempty"`
	// Registered lists the IDs of all nodes whose public key the cluster has ever recorded.
	Registered []paxos.NodeID `json:"registered,omitempty"`
}

// HostMember is a member in a Membership.
type HostMember struct {
	ID    paxos.NodeID `json:"id"`
	Host  string       `json:"host"`
	Log   string       `json:"log"`
	Voter bool         `json:"voter"`
}

// HostsRequest lists the hosts that should be the members of a cluster with automatic membership.
type HostsRequest struct {
	Hosts []string `json:"hosts"`
}

func (r *HostsRequest) check() error { return nil }

func (r *HostsRequest) logAttrs() []any {
	return []any{telemetry.KeyMembers, strings.Join(r.Hosts, ",")}
}

// CheckAccount validates the name and password of a cluster's first account.
func CheckAccount(user, password string) error {
	return (&InitRequest{User: user, Password: password}).checkUser()
}
