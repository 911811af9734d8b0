// Package claims connects the proxy's recovery phase with the other members and the replicated log. In that phase,
// sessions claim the named locks and transactions that they had on the previous master.
package claims

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/changes"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// callAwait runs Proxy.AwaitClaims for an epoch, for peers.AskLimit at most.
var callAwait = peers.Declare[uint64, awaited]("client_await_claims")

type awaited struct {
	Pending bool `json:"pending,omitempty"` // the time is over, and claims remain
}

const (
	// maxSilence is how long the phase waits for a sign of life from the previous master. A master that was lost
	// silently still counts as alive when its successor begins.
	maxSilence = 100 * time.Millisecond
	// maxHandOver is the longest time from a switchover's last request to the target until its
	// recovery phase.
	maxHandOver = time.Minute
	// maxRevoked limits the remembered revocations. At the limit, all earlier claims count as revoked.
	maxRevoked = 500_000
)

// Cluster implements proxy.Recovery.
type Cluster struct {
	*changes.Index
	Group    *host.Group
	Sessions *sqladmin.Sessions
	Peers    *peers.Peers
	Journal  *journal.Journal
	// Append appends a notice to the log, and waits until it is chosen.
	Append func(ctx context.Context, kind entry.Kind, text []byte) error

	mu        sync.Mutex
	revoked   map[uint32]paxos.Instance // the position of each connection ID's last revocation
	forgotten paxos.Instance            // the position up to which revocations are not known
	expected  struct {                  // see ExpectSwitchover
		epoch paxos.Instance
		at    time.Time
	}
}

// revocation is the text of an entry.Revocation.
type revocation struct {
	Connections []uint32 `json:"connections"`
}

// Serve answers the other members' calls. It must be called before the transport starts.
func (c *Cluster) Serve(p *proxy.Proxy) {
	callAwait.Handle(c.Peers, func(ctx context.Context, _ paxos.NodeID, epoch uint64) (awaited, error) {
		ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
		defer cancel()
		p.AwaitClaims(ctx, epoch)
		return awaited{Pending: ctx.Err() != nil}, nil
	})
}

// ExpectSwitchover is called when the master may be about to hand its role to this node.
func (c *Cluster) ExpectSwitchover() {
	epoch := c.Journal.Epoch().Instance
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expected.epoch, c.expected.at = epoch, time.Now()
}

// IsPlanned implements proxy.Recovery.
func (c *Cluster) IsPlanned(epoch uint64) bool {
	c.mu.Lock()
	expected := c.expected
	c.mu.Unlock()
	next, _, err := journal.EpochAfter(c.Journal, expected.epoch)
	return err == nil && uint64(next) == epoch && time.Since(expected.at) < maxHandOver
}

// Received implements proxy.Recovery.
func (c *Cluster) Received() uint64 { return uint64(c.Group.Received()) }

// ClockOffset implements proxy.Recovery.
func (c *Cluster) ClockOffset(addr string) time.Duration {
	id, _ := c.Peers.MemberAt(addr)
	return c.Peers.ClockOffsetOf(id)
}

// LockWaiters implements proxy.Recovery.
func (c *Cluster) LockWaiters(ctx context.Context) ([]uint64, error) {
	return c.Sessions.LockWaiters(ctx)
}

// AwaitMembers implements proxy.Recovery.
func (c *Cluster) AwaitMembers(ctx context.Context, epoch uint64, planned bool) {
	c.Peers.EachAlive(func(id paxos.NodeID) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			if planned { // a busy member can be slow to answer a ping
				_ = retry.Until(ctx, maxSilence, func() bool {
					_, alive := c.Peers.Alive(id)
					return !alive
				})
			} else if c.responds(ctx, id) {
				return
			}
			cancel()
		}()
		for pending := true; pending; {
			var r awaited
			pending = callAwait.Call(ctx, c.Peers, id, epoch, &r) == nil && r.Pending // the claims of a member that fails are refused
		}
	})
}

// responds reports whether a member answers a ping in time.
func (c *Cluster) responds(ctx context.Context, id paxos.NodeID) bool {
	ctx, cancel := context.WithTimeout(ctx, proxy.DefaultRecoveryTime)
	defer cancel()
	early := time.AfterFunc(maxSilence, func() {
		if a, _ := c.Peers.Alive(id); a.Member.Master {
			cancel()
		}
	})
	defer early.Stop()
	return c.Peers.Ping(ctx, id) == nil
}

// Revoke implements proxy.Recovery.
func (c *Cluster) Revoke(ctx context.Context, connections []uint32) error {
	text, err := json.Marshal(revocation{connections})
	if err != nil {
		return err
	}
	return c.Append(ctx, entry.Revocation, text)
}

// Notice is a journal.Listener. It must get all notices from before the first client connects.
func (c *Cluster) Notice(at paxos.Instance, kind entry.Kind, text []byte) {
	if kind != entry.Revocation {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var r revocation
	if err := json.Unmarshal(text, &r); err != nil || len(c.revoked) >= maxRevoked {
		c.revoked, c.forgotten = nil, at
		return
	}
	if c.revoked == nil {
		c.revoked = map[uint32]paxos.Instance{}
	}
	for _, id := range r.Connections {
		c.revoked[id] = at
	}
}

var errRevoked = errors.New("the previous master may have ended the session")

// Successor implements proxy.Recovery.
func (c *Cluster) Successor(ctx context.Context, position uint64, connection uint32) (uint64, error) {
	if err := c.Journal.Advance(ctx); err != nil {
		return 0, err
	}
	epoch, _, err := journal.EpochAfter(c.Journal, paxos.Instance(position))
	if err != nil {
		return 0, err
	}
	skipped := c.Journal.SkippedThrough()
	c.mu.Lock()
	defer c.mu.Unlock()
	if uint64(max(skipped, c.forgotten, c.revoked[connection])) >= position {
		return 0, errRevoked
	}
	return uint64(epoch), nil
}
