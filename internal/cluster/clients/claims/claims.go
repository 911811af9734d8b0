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
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/changes"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// callAwait runs Proxy.AwaitClaims for an epoch.
var callAwait = peers.Declare[uint64, peers.Nothing]("client_await_claims")

const (
	// maxSilence is how long the phase waits for a sign of life from the previous master. A master that was lost
	// silently still counts as alive when its successor begins.
	maxSilence = 100 * time.Millisecond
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
}

// revocation is the text of an entry.Revocation.
type revocation struct {
	Connections []uint32 `json:"connections"`
}

// Serve answers the other members' calls. It must be called before the transport starts.
func (c *Cluster) Serve(p *proxy.Proxy) {
	callAwait.Handle(c.Peers, func(ctx context.Context, _ paxos.NodeID, epoch uint64) (peers.Nothing, error) {
		ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
		defer cancel()
		p.AwaitClaims(ctx, epoch)
		return peers.Nothing{}, nil
	})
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
func (c *Cluster) AwaitMembers(ctx context.Context, epoch uint64) {
	c.Peers.EachAlive(func(id paxos.NodeID) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go func() {
			if !c.responds(ctx, id) {
				cancel()
			}
		}()
		_ = callAwait.Call(ctx, c.Peers, id, epoch, nil) // the claims of a member that fails are refused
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
	epoch, err := journal.EpochEnd(ctx, c.Journal, paxos.Instance(position))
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
