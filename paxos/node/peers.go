package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
)

// peers manages this node's connections: it decides which nodes may connect, and which nodes to
// dial.
type peers struct {
	opt     *Options
	groups  iter.Seq2[paxos.Group, paxos.Members] // yields each group of this node with its membership
	mayLead func(paxos.Group) bool                // reports whether this node may lead a group
	net     *transport.Transport
	log     string // identity of this node's log

	mu      sync.Mutex
	joining map[paxos.NodeID]paxos.Member // nodes being added, which may connect before they are members
}

// begin sets the transport and the identity of this node's log. It must be called before the
// transport starts.
func (p *peers) begin(net *transport.Transport, log string) { p.net, p.log = net, log }

func (p *peers) hello() transport.Hello {
	return transport.Hello{Cluster: p.opt.Cluster, Log: p.log}
}

// admit accepts or refuses a connection from another node. That node must belong to the same
// cluster. If it is a member of any group, the ID of its write-ahead log must also match the ID in
// the membership. A different ID means that the node has lost its log, for example with a replaced
// disk.
func (p *peers) admit(h transport.Hello) error {
	if h.Cluster != p.opt.Cluster {
		return fmt.Errorf("node %d belongs to cluster %q, this is %q: %w", h.Node, h.Cluster, p.opt.Cluster, transport.ErrWrongCluster)
	}
	known := false
	for id, ms := range p.groups {
		m, ok := ms.Find(h.Node)
		if ok && m.Log != "" && m.Log != h.Log {
			return fmt.Errorf("member %d of group %d joined with log %s but now has log %s (hint: remove it and add it under another id): %w",
				h.Node, id, m.Log, h.Log, transport.ErrWrongLog)
		}
		known = known || ok || ms.Blank()
	}
	p.mu.Lock()
	_, joining := p.joining[h.Node]
	p.mu.Unlock()
	if !known && !joining {
		return fmt.Errorf("node %d is in no group of cluster %q: %w", h.Node, p.opt.Cluster, transport.ErrNotMember)
	}
	return nil
}

// connect gives the transport the addresses of all peers that this node must reach.
func (p *peers) connect() {
	addr := map[paxos.NodeID]string{}
	blank := false
	for _, ms := range p.groups {
		blank = blank || ms.Blank()
		for _, m := range ms.List {
			addr[m.ID] = m.Addr
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	add := func(m paxos.Member) {
		if _, known := addr[m.ID]; !known {
			addr[m.ID] = m.Addr
		}
	}
	for _, m := range p.joining {
		add(m)
	}
	if blank {
		for _, m := range p.opt.Members {
			add(m)
		}
	}
	var ps []transport.Peer
	for id, a := range addr {
		ps = append(ps, transport.Peer{ID: id, Addr: a})
	}
	if err := p.net.SetPeers(ps); err != nil && !errors.Is(err, transport.ErrClosed) {
		p.opt.Logger.Warn("peers cannot be connected", "error", err)
	}
}

// call sends a request to another node and decodes its JSON reply.
func (p *peers) call(ctx context.Context, of paxos.NodeID, method string, request []byte, reply any, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	b, err := p.net.Call(ctx, of, method, request)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, reply)
}

// methodIdentity requests the identity of a node's log.
const methodIdentity = "node.identity"

// identityReply answers methodIdentity.
type identityReply struct {
	Log string `json:"log"`
	// Blank lists the node's groups that have no membership yet.
	Blank []paxos.Group `json:"blank"`
	// Never lists the groups in Blank that the node is not allowed to lead; see Group.Never. Older
	// releases omit this field.
	Never []paxos.Group `json:"never,omitempty"`
}

const identityTimeout = 2 * time.Second

func (p *peers) handleIdentity(context.Context, paxos.NodeID, []byte) ([]byte, error) {
	r := identityReply{Log: p.log}
	for id, ms := range p.groups {
		if ms.Blank() {
			r.Blank = append(r.Blank, id)
			if !p.mayLead(id) {
				r.Never = append(r.Never, id)
			}
		}
	}
	return json.Marshal(r)
}

func (p *peers) identity(ctx context.Context, of paxos.NodeID) (r identityReply, err error) {
	err = p.call(ctx, of, methodIdentity, nil, &r, identityTimeout)
	return r, err
}

// firstMembers returns the initial membership of a group, with the ID of each member's write-ahead
// log. It fails if a member is down or already has a membership. It also fails unless this node is
// responsible for the bootstrap: it must have the lowest ID among the voters that may lead the
// group.
func (p *peers) firstMembers(ctx context.Context, id paxos.Group) (paxos.Members, error) {
	ms := p.opt.first()
	if !p.mayLead(id) {
		return ms, fmt.Errorf("this node may not lead group %d", id)
	}
	ms.List = slices.Clone(ms.List)
	for i := range ms.List {
		m := &ms.List[i]
		if m.ID == p.opt.ID {
			m.Log = p.log
			continue
		}
		r, err := p.identity(ctx, m.ID)
		if err != nil {
			return ms, fmt.Errorf("ask node %d for its log: %w", m.ID, err)
		}
		if !slices.Contains(r.Blank, id) {
			return ms, fmt.Errorf("node %d does not run group %d or has members already", m.ID, id)
		}
		if m.ID < p.opt.ID && m.Role == paxos.Voter && !slices.Contains(r.Never, id) {
			return ms, fmt.Errorf("node %d bootstraps group %d", m.ID, id)
		}
		m.Log = r.Log
	}
	return ms, nil
}

// addJoining queries the log identity of a node that is not yet a member, and lets it connect until
// removeJoining is called.
func (p *peers) addJoining(ctx context.Context, m paxos.Member) (log string, err error) {
	p.mu.Lock()
	p.joining[m.ID] = m
	p.mu.Unlock()
	p.connect()
	r, err := p.identity(ctx, m.ID)
	if err != nil {
		p.removeJoining(m.ID)
	}
	return r.Log, err
}

func (p *peers) removeJoining(id paxos.NodeID) {
	p.mu.Lock()
	delete(p.joining, id)
	p.mu.Unlock()
	p.connect()
}
