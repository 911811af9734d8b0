package launch

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/paxos"
)

// Clients are the admin API clients of a cluster.
type Clients struct {
	Any  *api.Client   // calls the first node that responds
	Each []*api.Client // one client per node, in the order given to Connect
}

// Connect returns admin API clients for the nodes, without opening a connection yet. Each client
// authenticates with the credentials of its target node, like an operator who is logged in on that
// node.
func Connect(secretFile string, nodes []Node) (*Clients, error) {
	secret, err := identity.LoadSecret(secretFile)
	if err != nil {
		return nil, err
	}
	var c Clients
	var addrs []string
	own := map[string]*tls.Config{}
	for _, n := range nodes {
		cred, err := secret.CredentialsWith(paxos.NodeID(n.ID), identity.CertOptions{Key: identity.KeyIn(n.DataDir)})
		if err != nil {
			return nil, err
		}
		addrs, own[n.Admin] = append(addrs, n.Admin), api.ClientTLS(cred)
		c.Each = append(c.Each, api.NewClient([]string{n.Admin}, own[n.Admin]))
	}
	c.Any = api.NewClientWithOverrides(addrs, nil, own)
	return &c, nil
}

// Close closes the connections of all clients. It does nothing if c is nil.
func (c *Clients) Close() {
	if c == nil {
		return
	}
	c.Any.Close()
	for _, client := range c.Each {
		client.Close()
	}
}

// Members returns the nodes as the members of a new cluster.
func Members(nodes []Node) (members []api.InitMember) {
	for _, n := range nodes {
		members = append(members, api.InitMember{ID: paxos.NodeID(n.ID), Peer: n.advertisedPeer()})
	}
	return members
}

// Init creates a cluster and its first account with "phxsql init". The nodes must be running, and
// must not belong to a cluster yet.
func Init(ctx context.Context, program string, nodes []Node, user, password string) error {
	var members []string
	for _, n := range nodes {
		members = append(members, fmt.Sprintf("%d=%s", n.ID, n.advertisedPeer()))
	}
	cmd := exec.CommandContext(ctx, program, "init", "--config", nodes[0].ConfigFile,
		"--members", strings.Join(members, ","), "--user", user, "--password-stdin")
	// Remove the user's PHXSQL_ environment variables, which could direct the command to another
	// cluster.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PHXSQL_") })
	cmd.Stdin = strings.NewReader(password + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("create cluster: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// Serving checks that the cluster is ready for clients, and returns its master. The cluster is
// ready if exactly one member is the master and all others are followers or witnesses, whatever
// their replication lag. Otherwise, the error says why the cluster is not ready.
func Serving(members []api.MemberStatus) (master api.MemberStatus, err error) {
	for _, m := range members {
		switch {
		case m.Master && master.Master:
			return master, fmt.Errorf("nodes %d and %d are both master", master.ID, m.ID)
		case m.Master:
			master = m
		case m.State != api.StateFollower && m.State != api.StateWitness:
			reasons := ""
			for _, p := range m.Problems {
				reasons += ": " + p.Reason
			}
			return master, fmt.Errorf("node %d is %s%s", m.ID, m.State, reasons)
		}
	}
	if !master.Master {
		return master, errors.New("there is no master")
	}
	return master, nil
}
