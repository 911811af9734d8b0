package node

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// MaxValue is the maximum size in bytes of a value for Propose. A value above 1 MiB is proposed in
// chunks, and later values wait until all of its chunks are queued.
const MaxValue = 1 << 30

// StateMachine is the application's state that a group replicates. Its methods are called one at a
// time, but not always from the same goroutine.
type StateMachine interface {
	// Applied returns the last instance that the state machine has applied, or 0 if it has applied
	// nothing. Open calls it once, and the node then applies the values after that instance.
	Applied() paxos.Instance
	// Apply applies a value and returns the result for its proposer. Its effect must depend only on
	// this value and earlier values; otherwise the members' states diverge. Apply may keep the
	// value but must not modify it. Apply is not called for instances without a value.
	Apply(i paxos.Instance, value []byte) any
}

// Checkpointer is a StateMachine that can make its own state durable, so that the log can be
// trimmed.
type Checkpointer interface {
	StateMachine
	// Checkpoint makes everything applied so far durable. After an error the log is not trimmed;
	// the next checkpoint follows after Group.CheckpointEvery instances.
	Checkpoint() error
}

// Credentials authenticate this node to others, and others to it.
type Credentials interface {
	// ClientConfig returns the TLS configuration for connecting to the given node. The
	// configuration must reject every other node.
	ClientConfig(peer paxos.NodeID) *tls.Config
	// ServerConfig returns the TLS configuration for accepting connections from any node of the
	// cluster.
	ServerConfig() *tls.Config
	// Peer returns the node that a completed handshake has authenticated.
	Peer(tls.ConnectionState) (paxos.NodeID, error)
}

// Group describes one group of a node. All members of a group run it under the same id.
type Group struct {
	ID paxos.Group
	// Machine is the group's state machine. If it is nil, values are only stored in the log, where
	// Read can fetch them.
	Machine StateMachine
	// CheckpointEvery is the number of instances between two checkpoints, if Machine is a
	// Checkpointer. The log is trimmed after each checkpoint. 0 disables checkpoints.
	CheckpointEvery uint64
	// Retain limits how many instances the log keeps for lagging members, if Machine is a
	// Snapshotter. A member that lags further restores a snapshot. Retain should be much larger
	// than the number of instances chosen in a few seconds. 0 means no limit: the log then grows
	// while a member is down.
	Retain uint64
	// Delay is how long this member waits before it campaigns when there is no leader. It acts as a
	// priority: the member with the shortest delay normally campaigns first, although each member
	// adds a random delay.
	Delay time.Duration
	// Never, if true, prevents this member from becoming the leader until SetCandidacy allows it.
	// The member still votes.
	Never bool
}

// Options configure a node. Dir, ID, Cluster and Groups are required. In addition, set either
// Listen or Listener, and either Credentials or Insecure.
type Options struct {
	// Dir is the directory of the node's log. No other node may use it.
	Dir string
	// ID identifies the node. Never use it again for another machine or another Dir.
	ID paxos.NodeID
	// Cluster is the name of the cluster, the same on all nodes.
	Cluster string
	// Listen is the address for peers, host:port. Listener may be given instead; Close closes it.
	Listen   string
	Listener net.Listener
	// Members lists the initial members of every group, and must be the same on all of those
	// members. It is used only while a group has no membership: when all listed members are up, the
	// first voter that may lead (see Group.Never) bootstraps the group. To join an existing
	// cluster, list some reachable members but not the new node itself, and call AddMember on the
	// leader.
	Members []paxos.Member
	Groups  []Group

	Credentials Credentials
	// Insecure disables TLS, so any client that knows the cluster name can connect.
	Insecure bool

	// Lease, Heartbeat and ClockError have the same meaning as in paxos.Config; 0 selects the
	// default. Heartbeat and ClockError must be the same on all nodes. Lease may differ between
	// nodes, and must be between three heartbeats and paxos.MaxLease.
	Lease, Heartbeat time.Duration
	ClockError       float64
	// MaxInFlight limits the bytes of a group's pending proposals; default 32 MiB. At the limit,
	// calls to Propose block and proceed in FIFO order. The chunks of a large value have a separate
	// limit.
	MaxInFlight int64
	// SegmentSize is the size of the log's files, default 64 MiB.
	SegmentSize int64

	Logger *slog.Logger // default: none
	// Failed is called once, in its own goroutine, after a fatal error: the disk has failed, or the
	// log is damaged. The process must then exit.
	Failed func(error)

	keep int // defaults to keepBytes; tests set a lower value
}

func (o *Options) check() error {
	var errs []error
	need := func(ok bool, what string) {
		if !ok {
			errs = append(errs, errors.New(what))
		}
	}
	need(o.Dir != "", "Dir must be given")
	need(o.ID != 0, "ID must be given, and 0 is not a valid one")
	need(o.Cluster != "", "Cluster must be given: a name that all nodes share")
	need(len(o.Groups) > 0, "Groups must have at least one group")
	need((o.Listen != "") != (o.Listener != nil), "one of Listen and Listener must be given")
	need((o.Credentials != nil) != o.Insecure, "one of Credentials and Insecure must be given")
	c := o.config()
	errs = append(errs, c.CheckLease(c.Lease))
	if len(o.Members) > 0 {
		errs = append(errs, o.first().Check())
	}
	seen := map[paxos.Group]bool{}
	for _, g := range o.Groups {
		need(!seen[g.ID], fmt.Sprintf("group %d is given twice", g.ID))
		seen[g.ID] = true
		if _, ok := g.Machine.(Snapshotter); g.Retain > 0 && !ok {
			need(false, fmt.Sprintf("Retain of group %d needs a Machine that is a Snapshotter", g.ID))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("check options: %w", err)
	}
	return nil
}

func (o *Options) fill() {
	if o.MaxInFlight <= 0 {
		o.MaxInFlight = 32 << 20
	}
	o.MaxInFlight = max(o.MaxInFlight, chunkSize+chunkHeader+callSize)
	if o.keep == 0 {
		o.keep = keepBytes
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

func (o *Options) config() paxos.Config {
	c := paxos.Defaults(o.ID, rand.Int64N)
	c.KeepBytes = int64(o.keep)
	if o.Lease > 0 {
		c.Lease = o.Lease
	}
	if o.Heartbeat > 0 {
		c.Heartbeat = o.Heartbeat
	}
	if o.ClockError > 0 {
		c.ClockError = o.ClockError
	}
	return c
}

// first returns the initial membership. The field Member.Log, which identifies each member's
// write-ahead log, is not filled in.
func (o *Options) first() paxos.Members {
	return paxos.Members{Cluster: o.Cluster, List: o.Members}
}
