// Package diskcopy determines what becomes of a data directory that was copied to another host. A
// node refuses to start from a copied directory until Fork or Move has been called. Fork turns the
// copy into a separate cluster. Move turns the copy into the original member at a new address. Both
// functions require a stopped node and are idempotent.
//
// Invariant: a fork never contacts the members of the original cluster, and never writes to a
// backup target that holds the original cluster's backups. See ForkGuard.
package diskcopy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/cluster/members/departure"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/quorumloss"
	"github.com/phxsql/phxsql/paxos"
)

// Outcome says what was done to a data directory.
type Outcome string

// Values of Outcome.
const (
	Unchanged Outcome = "unchanged" // the directory is empty, or belongs to this host
	Forked    Outcome = "forked"    // the directory's node is now the only member of a new cluster
	Discarded Outcome = "discarded" // the copy was set aside, and its node will join the fork as a new member
	Moved     Outcome = "moved"
)

// Result is the outcome of Fork or Move, with the node's resulting cluster ID and peer address.
type Result struct {
	Outcome Outcome `json:"outcome"`
	Cluster string  `json:"cluster,omitempty"`
	Peer    string  `json:"peer"`
}

// disk is the data directory of a stopped node.
type disk struct {
	*quorumloss.Survivor
	cfg          config.Config
	binding      membership.Binding
	peer         string // the peer address that the node advertises now
	recordedPeer string // the peer address recorded in the directory; empty if it equals the current peer address
}

// withDisk calls f if the data directory belongs to a cluster.
func withDisk(cfg config.Config, f func(*disk) (Outcome, error)) (res Result, err error) {
	at, err := cfg.Advertised()
	if err != nil {
		return res, err
	}
	res = Result{Outcome: Unchanged, Peer: at.Peer}
	if blank, err := datadir.Blank(cfg.Node.DataDir); err != nil || blank {
		return res, err
	}
	d := &disk{cfg: cfg, peer: at.Peer}
	if d.binding, err = membership.ReadBinding(cfg.Node.DataDir); err != nil {
		return res, err
	}
	if d.Survivor, err = quorumloss.Open(cfg); errors.Is(err, quorumloss.ErrNoCluster) {
		return res, nil
	} else if err != nil {
		return res, err
	}
	d.recordedPeer = d.binding.Foreign(d.Members, d.Self, d.peer)
	res.Outcome, err = f(d)
	if res.Outcome != Discarded {
		res.Cluster = d.Members.Cluster
	}
	return res, errors.Join(err, d.Close())
}

// ForkOptions select the copy that becomes a separate cluster.
type ForkOptions struct {
	// From is the ID of the original cluster.
	From string
	// Keep is the host whose copy of the data the new cluster keeps. The host must be listed in
	// bootstrap.members. The default is the first host in that list.
	Keep string
	// SameHost is the operator's confirmation that the directory is a copy, and not the original.
	// It is required if this host has the same name as the original host.
	SameHost bool
}

// Fork turns the copy of a member's data directory into the only member of a new cluster. If
// bootstrap.members lists several hosts, only the host ForkOptions.Keep creates the cluster. The
// other hosts set their copies aside and join the new cluster.
func Fork(cfg config.Config, o ForkOptions) (Result, error) {
	hosts := cfg.Bootstrap.Hosts()
	switch {
	case o.Keep != "" && !slices.Contains(hosts, o.Keep):
		return Result{}, fmt.Errorf("fork: %s is not in bootstrap.members", o.Keep)
	case o.Keep == "" && len(hosts) > 0:
		o.Keep = hosts[0]
	}
	return withDisk(cfg, func(d *disk) (Outcome, error) { return d.fork(o) })
}

func (d *disk) fork(o ForkOptions) (Outcome, error) {
	dir := d.cfg.Node.DataDir
	begun, err := readPending(dir)
	if err != nil {
		return "", err
	}
	pendingJoin, err := membership.ReadPendingJoin(dir)
	if err != nil {
		return "", err
	}
	// A node that is still joining a fork replays log entries from before the fork, so its log can
	// show the original cluster's ID. Also read the node's pending join request, which has the
	// fork's cluster ID.
	join, joins := pendingJoin.Get()
	m, member := d.Members.Find(d.Self)
	switch {
	case begun.From == o.From && begun.Cluster == d.Members.Cluster:
		return Forked, d.completeFork(begun)
	case d.recordedPeer == "" && (d.Members.Cluster != o.From || (joins && join.Cluster != o.From)):
		return Unchanged, nil
	case d.Members.Cluster != o.From:
		return "", hint.Add(fmt.Errorf("fork: %s is a copy from cluster %s, not %s", dir, d.Members.Cluster, o.From), "correct --cluster")
	case d.recordedPeer == "" && !o.SameHost:
		return "", hint.Add(fmt.Errorf("fork: %s belongs to this host, so it may be member %d of cluster %s itself", dir, d.Self, o.From),
			"if it is a copy on a machine with the same name, add --accept same_host")
	case o.Keep != "" && o.Keep != bootstrap.HostOf(d.peer):
		return Discarded, datadir.Discard(dir)
	case !member || joins || m.Role == paxos.Witness:
		return "", hint.Add(fmt.Errorf("fork: node %d is a witness or not a full member", d.Self), "use the copy of another member")
	case d.CheckLog() != nil:
		return "", fmt.Errorf("fork: %w", d.CheckLog())
	}
	return Forked, d.createCluster(o.From, m)
}

func (d *disk) createCluster(from string, m paxos.Member) error {
	p := pendingFork{Format: 1, From: from, Cluster: rand.Text()[:16], Others: d.OtherIDs()}
	if err := p.write(d.cfg.Node.DataDir); err != nil {
		return err
	}
	m = paxos.Member{ID: m.ID, Role: paxos.Voter, Log: m.Log, Addr: d.peer, Name: d.cfg.DisplayName()}
	if err := d.Replace(paxos.Members{Cluster: p.Cluster, List: []paxos.Member{m}}); err != nil {
		return err
	}
	return d.completeFork(p)
}

// completeFork performs the remaining steps of a fork, after the membership in the log has been
// replaced. It is idempotent.
func (d *disk) completeFork(p pendingFork) error {
	if err := departure.EndMaintenance(d.cfg.Node.DataDir); err != nil {
		return err
	}
	if err := membership.WriteLost(d.cfg.Node.DataDir, p.Others); err != nil {
		return err
	}
	return membership.Binding{Peer: d.peer}.Write(d.cfg.Node.DataDir)
}

// MoveOptions identify the member that has moved to this host.
type MoveOptions struct {
	// From is the member's former host, or host and port.
	From string
	// Others are the new addresses of members that move at the same time.
	Others map[paxos.NodeID]string
}

// Move changes the peer address that is recorded in a member's data directory to the address that
// the node now advertises. After the node has started, the cluster commits the new address to the
// membership.
func Move(ctx context.Context, cfg config.Config, o MoveOptions) (Result, error) {
	return withDisk(cfg, func(d *disk) (Outcome, error) { return d.move(ctx, o) })
}

func (d *disk) move(ctx context.Context, o MoveOptions) (Outcome, error) {
	m, member := d.Members.Find(d.Self)
	from := func(addr string) bool {
		return strings.EqualFold(o.From, addr) || strings.EqualFold(o.From, bootstrap.HostOf(addr))
	}
	switch {
	case d.recordedPeer == "":
		return Unchanged, nil
	case !member:
		return "", hint.Add(fmt.Errorf("move: node %d is no longer a member of cluster %s", d.Self, d.Members.Cluster), "join with an empty data directory")
	case !from(d.recordedPeer):
		return "", hint.Add(fmt.Errorf("move: the data directory belongs to %s, not to %s", d.recordedPeer, o.From),
			"correct --former-host, or use 'phxsql fork' for a copy")
	}
	for id, addr := range o.Others {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			return "", fmt.Errorf("move: address of member %d: %w", id, err)
		}
		if _, ok := d.Members.Find(id); !ok || id == d.Self {
			return "", fmt.Errorf("move: %d is not one of the other members", id)
		}
	}
	if i := slices.IndexFunc(d.Members.List, func(x paxos.Member) bool { return x.ID != d.Self && x.Addr == d.peer }); i >= 0 {
		return "", hint.Add(fmt.Errorf("move: member %d has the address %s", d.Members.List[i].ID, d.peer), "check that this is the right data directory")
	}
	if quorumloss.Probe(ctx, m).Up {
		return "", hint.Add(fmt.Errorf("move: member %d is still up: %s accepts connections", d.Self, m.Addr),
			"stop it permanently, or use 'phxsql fork' for a copy")
	}
	return Moved, membership.Binding{Peer: d.peer, Moves: max(m.Moves, d.binding.Moves) + 1, Others: o.Others}.Write(d.cfg.Node.DataDir)
}
