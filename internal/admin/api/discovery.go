package api

import (
	"strings"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// DiscoveryQuery asks a node for its Discovery.
type DiscoveryQuery struct {
	// Known are the hosts of the caller's cluster, so that a node with an empty disk learns of them.
	Known []string
}

func (q *DiscoveryQuery) params() []param { return []param{{"known", &q.Known}} }
func (q *DiscoveryQuery) check() error    { return nil }

// Discovery is what a node with bootstrap.members tells the other nodes.
type Discovery struct {
	// Host is the node's own name among the members.
	Host string `json:"host"`
	// Boot is generated at each start.
	Boot string `json:"boot"`
	// Hosts are the intended members.
	Hosts []string `json:"hosts"`
	// Known are the hosts of the members that the node knows of, whether or not they are in Hosts.
	Known []string `json:"known,omitempty"`
	// Former is a cluster that this empty host was a member of. FormerFile is the file that
	// records this.
	Former     string `json:"former,omitempty"`
	FormerFile string `json:"trace,omitempty"`
	// Empty is set while the node has no ID, and no trace of any cluster.
	Empty bool `json:"empty,omitempty"`
	// ID is 0 until the node has chosen one. Log is the identity of its log.
	ID  paxos.NodeID `json:"id,omitempty"`
	Log string       `json:"log,omitempty"`
	// Cluster is the cluster that the node belongs to or is joining.
	Cluster string `json:"cluster,omitempty"`
	// Joining is set until the node has its final role.
	Joining bool `json:"joining,omitempty"`
	// Moved is set if the node's data directory was moved to this host.
	Moved bool `json:"moved,omitempty"`
	// Leader is present only on a leader that holds the lease.
	Leader *Membership `json:"leader,omitempty"`
}

// Membership lists the present and former members of a cluster.
type Membership struct {
	Members []HostMember   `json:"members"`
	Retired []paxos.NodeID `json:"retired,omitempty"`
	// Registered are the IDs of all nodes whose key was ever recorded.
	Registered []paxos.NodeID `json:"registered,omitempty"`
}

// HostMember is a member in a Membership.
type HostMember struct {
	ID    paxos.NodeID `json:"id"`
	Host  string       `json:"host"`
	Log   string       `json:"log"`
	Voter bool         `json:"voter"`
}

// HostsRequest sets the intended members of a cluster.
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
