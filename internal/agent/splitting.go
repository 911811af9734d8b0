package agent

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
	"github.com/phxsql/phxsql/paxos"
)

// callConfirm asks the master to respond once its server has committed the log through a given
// position. It implements the request of freshness.Confirmer.
var callConfirm = peers.Declare[uint64, freshness.Confirmation]("confirm_committed")

// splitCluster implements proxy.Cluster.
type splitCluster struct {
	*freshness.Confirmer
	agent   *Agent
	reads   *freshness.Reads
	readers atomic.Pointer[readerList]
}

// readerList caches the master and the followers to which the splitting port sends reads; see
// splitCluster.Readers. The cache is valid until peers.ReadServers returns a different list.
type readerList struct {
	first     *peers.ReadServer
	master    uint64
	followers []proxy.Follower
}

// splitOptions returns the proxy's options for read/write splitting. Every node gets the options
// for executing reads that another node's splitting port sends. A node with its own splitting port
// (listen.split) also gets the index of changed tables.
func splitOptions(a *Agent, reads *freshness.Reads) proxy.SplitOptions {
	c := &splitCluster{agent: a, reads: reads, Confirmer: &freshness.Confirmer{
		Chosen: func() uint64 { return uint64(a.group.Chosen()) },
		Ask: func(ctx context.Context, through uint64) (confirmation freshness.Confirmation, err error) {
			err = callConfirm.AskMaster(ctx, a.peers, through, &confirmation)
			return confirmation, err
		},
	}}
	callConfirm.Handle(a.peers, c.confirmCommitted)
	if a.cfg.Listen.Split == "" {
		return proxy.SplitOptions{Cluster: c}
	}
	return proxy.SplitOptions{Cluster: c, Changes: a.claims.Index, Catalog: a.programs}
}

// confirmCommitted waits, on the master, until its server has committed the log through a position.
func (c *splitCluster) confirmCommitted(ctx context.Context, _ paxos.NodeID, through uint64) (freshness.Confirmation, error) {
	a := c.agent
	err := a.awaitCommitted(ctx, through)
	if err == nil && !a.serves() {
		err = peers.NotMaster()
	}
	return freshness.Confirmation{Through: through, LockedUntil: a.proxy.TablesLockedUntil()}, err
}

// Readers implements proxy.Cluster.
func (c *splitCluster) Readers() (master uint64, followers []proxy.Follower) {
	servers := c.agent.peers.ReadServers()
	if len(servers) == 0 {
		return 0, nil
	}
	if l := c.readers.Load(); l != nil && l.first == &servers[0] {
		return l.master, l.followers
	}
	l := &readerList{first: &servers[0]}
	l.master, l.followers = splitReaders(servers)
	c.readers.Store(l)
	return l.master, l.followers
}

// splitReaders returns the master's ID, and the followers that may run queries in place of the
// master. A follower is listed only if both of these conditions hold:
//
//   - The follower has the master's SYSTEM time zone, because TIMESTAMP values are shown in that
//     zone by default.
//   - The follower's mysqld responds. The proxy waits for the result of a query for as long as the
//     follower is listed, so a hung follower must be removed from the list.
func splitReaders(servers []peers.ReadServer) (master uint64, followers []proxy.Follower) {
	isMaster := func(s peers.ReadServer) bool { return s.Announcement.Member.State == api.StateMaster }
	i := slices.IndexFunc(servers, isMaster)
	if i < 0 {
		return 0, nil
	}
	m := servers[i]
	if slices.ContainsFunc(servers[i+1:], isMaster) { // one of the announcements is outdated
		return uint64(m.ID), nil
	}
	for _, s := range servers {
		if s.ID != m.ID && !s.Announcement.Unresponsive && s.Announcement.SystemTimeZone == m.Announcement.SystemTimeZone {
			followers = append(followers, proxy.Follower{ID: uint64(s.ID), Addr: s.ROAddr})
		}
	}
	return uint64(m.ID), followers
}

// CatchUp implements proxy.Cluster.
func (c *splitCluster) CatchUp(ctx context.Context) (applied uint64, err error) {
	err = c.reads.Wait(ctx, 0)
	return c.reads.Applied(), err
}

// HasApplied implements proxy.Cluster.
func (c *splitCluster) HasApplied(position uint64) (applied uint64, ok bool) {
	return c.reads.Has(position)
}

// ReadIndex implements proxy.Cluster.
func (c *splitCluster) ReadIndex(ctx context.Context) (uint64, error) {
	i, err := c.agent.group.ReadIndex(ctx)
	return uint64(i), err
}

// Observe implements proxy.Cluster.
func (c *splitCluster) Observe(ctx context.Context, through uint64) error {
	if journal := c.agent.journal; uint64(journal.Through()) < through {
		return journal.WaitThrough(ctx, paxos.Instance(through))
	}
	return nil
}
