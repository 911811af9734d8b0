package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// Node is one running process of a cluster. It is safe for concurrent use.
type Node struct {
	opt    Options
	log    *wal.Log
	net    *transport.Transport
	host   *host.Host
	groups map[paxos.Group]*group
	order  []paxos.Group
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	failed sync.Once

	peers   peers
	durable durable
}

// Open starts a node. It does not wait for a leader.
func Open(opt Options) (*Node, error) {
	if err := opt.check(); err != nil {
		return nil, err
	}
	opt.fill()
	n := &Node{opt: opt, groups: map[paxos.Group]*group{}}
	n.peers = peers{opt: &n.opt, groups: n.memberships, mayLead: n.mayLead, joining: map[paxos.NodeID]paxos.Member{}}
	n.durable = durable{through: map[paxos.NodeID]positions{}}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	if err := n.build(); err != nil {
		_ = n.Close() // ignore the error from Close, because the setup error is more useful
		return nil, fmt.Errorf("open node %d: %w", opt.ID, err)
	}
	return n, nil
}

func (n *Node) build() error {
	if err := n.listen(); err != nil {
		return err
	}
	var err error
	n.log, err = wal.Open(wal.Options{FS: vfs.OS{}, Dir: filepath.Join(n.opt.Dir, "log"), SegmentSize: n.opt.SegmentSize, Salvage: true, Logger: n.opt.Logger})
	if err != nil {
		return err
	}
	n.peers.begin(n.net, n.log.Identity())
	n.host = host.New(host.Options{Log: n.log, Sender: n.net, Logger: n.opt.Logger, Failed: n.fail, KeepBytes: int64(n.opt.keep)})
	for _, o := range n.opt.Groups {
		g, err := newGroup(n, o)
		if err != nil {
			return fmt.Errorf("start group %d: %w", o.ID, err)
		}
		n.groups[o.ID] = g
		n.order = append(n.order, o.ID)
	}
	slices.Sort(n.order)
	n.net.Handle(methodIdentity, n.peers.handleIdentity)
	n.net.Handle(methodSnapshot, n.handleSnapshot)
	if err := n.net.Start(n); err != nil {
		return err
	}
	n.peers.connect()
	for _, g := range n.groups {
		g.applyCandidacy()
		n.wg.Go(g.apply)
		n.wg.Go(g.followMembers)
		n.wg.Go(g.bootstrap)
		if s, ok := g.opt.Machine.(Snapshotter); ok {
			n.wg.Go(func() { g.restoreWhenStuck(s) })
		}
	}
	n.wg.Go(n.announce)
	return nil
}

func (n *Node) listen() (err error) {
	ln := n.opt.Listener
	if ln == nil {
		if ln, err = net.Listen("tcp", n.opt.Listen); err != nil {
			return fmt.Errorf("listen for peers: %w", err)
		}
	}
	n.net, err = transport.New(transport.Options{
		Node: n.opt.ID, Listener: ln, Self: n.peers.hello, Admit: n.peers.admit,
		Credentials: n.opt.Credentials, Insecure: n.opt.Insecure, Logger: n.opt.Logger,
	})
	if err != nil {
		ln.Close()
	}
	return err
}

// keepBytes limits the total memory that all groups use to cache their newest chosen values. The
// cache serves the applier, and members that lag slightly. Older values are read from the log,
// mostly from the page cache.
const keepBytes = 6 << 20

// HandleMessages implements the handler of the transport. Programs do not call it.
func (n *Node) HandleMessages(from paxos.NodeID, id paxos.Group, msgs []paxos.Message) {
	n.host.HandleMessages(from, id, msgs)
}

// fail reports a fatal error.
func (n *Node) fail(err error) {
	n.failed.Do(func() {
		n.opt.Logger.Error("node failed", "error", err)
		if n.opt.Failed != nil {
			go n.opt.Failed(err)
		}
	})
}

// Close stops the node. Running proposals fail with ErrUnknown.
func (n *Node) Close() error {
	n.cancel()
	var errs []error
	if n.host != nil {
		n.host.Close()
	}
	if n.net != nil {
		errs = append(errs, n.net.Close())
	}
	n.wg.Wait()
	for _, g := range n.groups {
		g.applyMu.Lock() // wait for any proposer that is applying
		g.abandon(nil)
		g.applyMu.Unlock()
	}
	if n.log != nil {
		if err := n.log.Close(); !errors.Is(err, wal.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Addr is the address on which the node listens for peers.
func (n *Node) Addr() net.Addr { return n.net.Addr() }

// LogIdentity is the random identity of the node's log.
func (n *Node) LogIdentity() string { return n.log.Identity() }

func (n *Node) group(id paxos.Group) (*group, error) {
	if g := n.groups[id]; g != nil {
		return g, nil
	}
	return nil, fmt.Errorf("group %d: %w", id, ErrNoGroup)
}
