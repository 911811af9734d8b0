package sessions

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// A client of the splitting port has a connection to the master, and a link to a follower. Its session is
// named after the first. A follower lists a link only while it runs a query, and under that name. The member
// that collects the lists then keeps the follower's entry instead of the master's.

const (
	portRW      = "rw"
	commandIdle = "Sleep"
	// ownersTimeout limits the wait for the names of links. A link without a name is listed under its own.
	ownersTimeout = time.Second
)

// Connection is a connection to this node's server, with the name of its session.
type Connection struct {
	proxy.Client // zero for a connection that bypasses the proxy

	Server paxos.NodeID
	ID     uint32
	RunsOn paxos.NodeID // this node, if the session is on another member
}

// Local is this node's part of a list of sessions.
type Local struct {
	// Clients holds the clients' connections to this node's server, by their IDs there.
	Clients map[uint32]Connection
	// Detached lists this node's clients that have no server: those between two masters, and binary log readers.
	Detached []api.Session
}

// Local returns this node's part of a list of sessions.
func (c *Clients) Local(ctx context.Context) Local {
	clients := c.proxy.Clients()
	var links []proxy.ClientKey
	for _, x := range clients {
		if x.Link {
			links = append(links, x.Key())
		}
	}
	owners := c.owners(ctx, links)
	local := Local{Clients: make(map[uint32]Connection, len(clients))}
	for _, x := range clients {
		conn := c.own(x)
		if owner, ok := owners[x.Key()]; ok && x.Link {
			conn.Server, conn.ID = owner.Server, owner.ID
			conn.RunsOn, conn.Port = c.self, portRW
		}
		local.Clients[x.Connection] = conn
	}
	for _, x := range slices.Concat(c.proxy.DetachedClients(), c.proxy.Streams()) {
		local.Detached = append(local.Detached, c.describeDetached(x))
	}
	return local
}

// own returns a connection under its own name.
func (c *Clients) own(x proxy.Client) Connection {
	if via := paxos.NodeID(x.Via); via != c.self && x.Port == portRW {
		a, _ := c.peers.Alive(via)
		x.Split = a.SplitPort != 0 && a.SplitPort == x.AcceptedOn
	}
	return Connection{Client: x, Server: c.self, ID: x.Connection}
}

// Listed reports whether a connection in the given state belongs in a list of sessions.
func (x Connection) Listed(p sqladmin.Process) bool { return !x.Link || p.Command != commandIdle }

// Describe combines the proxy's and the server's information about a session.
func (x Connection) Describe(p sqladmin.Process) api.Session {
	s := api.Session{
		Server: x.Server, ID: x.ID, RunsOn: x.RunsOn, Via: paxos.NodeID(x.Via), Port: x.Port, Split: x.Split, TLS: x.TLS,
		User: p.User, Schema: p.Schema, Command: p.Command, State: p.State, Seconds: p.Seconds, Statement: rowdata.Value(p.Statement),
		Summary: rowdata.Value(p.Summary), Obstacle: x.Obstacle,
	}
	if x.User != "" && p.Command != "Connect" { // in a stored program, the process list shows the definer
		s.User = x.User
	}
	if x.Addr.IsValid() {
		s.Client = x.Addr.String()
	}
	return s
}

func (c *Clients) describeDetached(x proxy.Client) api.Session {
	p := sqladmin.Process{User: x.User, Command: commandIdle, State: "not migrated yet", Seconds: int64(time.Since(x.Since).Seconds())}
	switch {
	case x.Stream:
		p.Command, p.State = "Binlog Dump", "reading the binary log"
	case x.Busy:
		p.Command, p.State = "Connect", "waiting for a master"
	}
	return c.own(x).Describe(p)
}

// Compare orders sessions by name. Of two entries for one session, the follower's comes first.
func Compare(a, b api.Session) int {
	return cmp.Or(cmp.Compare(a.Server, b.Server), cmp.Compare(a.ID, b.ID), cmp.Compare(b.RunsOn, a.RunsOn))
}

// Same reports whether two entries describe one session.
func Same(a, b api.Session) bool { return a.Server == b.Server && a.ID == b.ID }

// owner names the session of the read-write or splitting port that a client's connection has.
type owner struct {
	Key    proxy.ClientKey `json:"key"`
	Server paxos.NodeID    `json:"server"`
	ID     uint32          `json:"id"`
}

// owners asks the other members for the sessions of links.
func (c *Clients) owners(ctx context.Context, links []proxy.ClientKey) map[proxy.ClientKey]owner {
	if len(links) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ownersTimeout)
	defer cancel()
	var mu sync.Mutex
	all := map[proxy.ClientKey]owner{}
	c.peers.EachAlive(func(id paxos.NodeID) {
		var found []owner
		if callOwners.Call(ctx, c.peers, id, links, &found) != nil {
			return
		}
		mu.Lock()
		defer mu.Unlock()
		for _, o := range found {
			all[o.Key] = o
		}
	})
	return all
}

func (c *Clients) onOwners(_ context.Context, _ paxos.NodeID, links []proxy.ClientKey) (found []owner, _ error) {
	ids := map[proxy.ClientKey]uint32{}
	for _, x := range c.proxy.Clients() {
		if x.Port == portRW && x.Addr.IsValid() {
			ids[x.Key()] = x.Connection
		}
	}
	for _, key := range links {
		if id, ok := ids[key]; ok {
			found = append(found, owner{Key: key, Server: c.self, ID: id})
		}
	}
	return found, nil
}
