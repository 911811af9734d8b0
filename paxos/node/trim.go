package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// positions maps each group to an instance.
type positions map[paxos.Group]paxos.Instance

// announcement is a message that a node sends to all peers every second. For each group, it gives
// the instance up to which the sender's log is chosen and durable.
type announcement struct {
	Durable positions `json:"durable"`
}

const announceEvery = time.Second

// announce periodically tells the other nodes up to which instance this node has the chosen entries
// on disk. The other nodes use this to avoid trimming entries that this node still needs.
func (n *Node) announce() {
	for range retry.Every(n.ctx, announceEvery) {
		d := positions{}
		for _, id := range n.order {
			d[id] = n.groups[id].log.Chosen()
		}
		if _, err := n.log.Sync(); err != nil { // sync first: the log's record of what is chosen may not be durable yet
			if errors.Is(err, wal.ErrFailed) {
				n.fail(err)
			}
			continue
		}
		n.durable.set(n.opt.ID, d)
		b, err := json.Marshal(announcement{Durable: d})
		if err != nil {
			panic(fmt.Sprintf("node: encode announcement: %v", err)) // only numbers: cannot fail
		}
		for _, p := range n.net.Status().Peers {
			_ = n.net.SendApp(p.ID, b) // a lost announcement is harmless, because the next follows in a second
		}
	}
}

// HandleApp implements the handler of the transport, for announcements. Programs do not call it.
func (n *Node) HandleApp(from paxos.NodeID, payload []byte) {
	var a announcement
	if err := json.Unmarshal(payload, &a); err != nil {
		n.opt.Logger.Warn("announcement cannot be read", "peer", uint64(from), "error", err)
		return
	}
	n.durable.set(from, a.Durable)
}

// durable records, for each node, the instance up to which its log is chosen and durable, according
// to that node's last announcement.
type durable struct {
	mu      sync.Mutex
	through map[paxos.NodeID]positions
}

func (d *durable) set(id paxos.NodeID, p positions) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.through[id] = p
}

// of returns the instance up to which a node's log of group g is chosen and durable, as that node
// last announced. It returns 0 if the node has announced nothing.
func (d *durable) of(id paxos.NodeID, g paxos.Group) paxos.Instance {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.through[id][g]
}

// Trim removes the values of a group up to and including the given instance, and returns the last
// removed instance. The result may be lower than requested. The log keeps the values that the local
// state machine has not applied. It also keeps the values that another member might not have on
// disk yet, within the limit of Group.Retain. Disk space is freed in whole segments, once no group
// needs them.
//
// The caller's state must be durable up to the given instance, because the removed values cannot be
// applied again after a restart.
func (n *Node) Trim(id paxos.Group, through paxos.Instance) (paxos.Instance, error) {
	g, err := n.group(id)
	if err != nil {
		return 0, fmt.Errorf("trim: %w", err)
	}
	return g.trim(through), nil
}

func (g *group) trim(through paxos.Instance) paxos.Instance {
	n := g.node
	through = min(through, paxos.Instance(g.machineAt.Load()), n.durable.of(n.opt.ID, g.opt.ID))
	held := through // the trim point; the loop below lowers it, to keep the values that other members still lack
	for _, m := range g.log.Leader().Members.List {
		held = min(held, n.durable.of(m.ID, g.opt.ID))
	}
	if at, keep := paxos.Instance(g.machineAt.Load()), paxos.Instance(g.opt.Retain); keep > 0 && at > keep {
		held = max(held, at-keep)
	}
	through = min(through, held)
	if through >= g.log.First() {
		n.log.TrimBelow(wal.Group(g.opt.ID), uint64(through)+1)
	}
	return g.log.First() - 1
}

// checkpoint takes a checkpoint every Group.CheckpointEvery instances, and trims the log up to the
// checkpoint. The caller holds applyMu.
func (g *group) checkpoint() {
	c, ok := g.opt.Machine.(Checkpointer)
	at := g.applied.Load()
	if !ok || g.opt.CheckpointEvery == 0 || at-g.saved.Load() < g.opt.CheckpointEvery {
		return
	}
	if err := c.Checkpoint(); err != nil {
		g.node.opt.Logger.Error("checkpoint failed", "group", uint32(g.opt.ID), "error", err,
			"hint", "the log is not trimmed; the next attempt follows after CheckpointEvery instances")
		g.saved.Store(at) // the checkpoint failed; record its instance anyway, to delay the next attempt
		return
	}
	g.saved.Store(at)
	g.trim(paxos.Instance(at))
}
