package replicator

import (
	"context"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The leader voids a failed transaction without waiting for members that are down. Such a member may
// have applied it, or may do so on its return, before it has read that the transaction is voided. Its
// GTID set does not show that, because the others have executed an empty transaction with the same
// GTID. The change that voids the transaction therefore lists the absent members. Each of them marks
// its data as unverified, and then removes itself from the list.

// absentKey is the setting that maps each absent member to the log position at which it was last
// listed. It outlasts the import.
const absentKey journal.Key[map[paxos.NodeID]paxos.Instance] = "follow.absent"

// callReturned is the RPC with which a member removes itself from absentKey. It takes the position
// with which the member is listed.
var callReturned = peers.Declare[paxos.Instance, paxos.Instance]("follow_returned").Since(release.V5)

// listAbsent adds members to absentKey, and drops the nodes that have left the cluster.
func (n *node) listAbsent(c *entry.Change, absent []paxos.NodeID) error {
	if len(absent) == 0 {
		return nil
	}
	now, _ := n.o.Journal.Settings()
	before, listed := absentKey.Get(now), map[paxos.NodeID]paxos.Instance{}
	for _, m := range n.o.Members() {
		if slices.Contains(absent, m.ID) {
			listed[m.ID] = n.o.Journal.Through()
		} else if at, ok := before[m.ID]; ok {
			listed[m.ID] = at
		}
	}
	return absentKey.Set(c, listed)
}

// watchAbsence marks this node's data as unverified whenever absentKey lists the node. It returns when
// ctx ends.
func (n *node) watchAbsence(ctx context.Context) {
	var marked paxos.Instance
	for ctx.Err() == nil {
		now, changed := n.o.Journal.Settings()
		at, listed := absentKey.Get(now)[n.o.Self]
		if !listed {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		var err error
		if at != marked {
			err = n.distrust()
		}
		if err == nil {
			marked = at
			err = callLeader(ctx, n, callReturned, at)
		}
		if err != nil {
			n.o.Logger.Debug("absence during a failure of the import not settled", telemetry.KeyError, err)
			_ = retry.Sleep(ctx, retryDelay)
		}
	}
}

// distrust marks this node's data as unverified, unless no other member has data to compare it with,
// as after a recovery from quorum loss.
func (n *node) distrust() error {
	members := n.o.Members()
	if len(members) > 0 && !slices.ContainsFunc(members, func(m paxos.Member) bool { return m.ID != n.o.Self && m.Role != paxos.Witness }) {
		return nil
	}
	n.o.Logger.Warn("this node's data will be verified, because it may contain a transaction that an import has voided")
	return n.o.MarkUnverified()
}

func (n *node) onReturned(ctx context.Context, from paxos.NodeID, at paxos.Instance) (paxos.Instance, error) {
	return n.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		c, listed := entry.Change{By: systemAuthor}, maps.Clone(absentKey.Get(now))
		if is, ok := listed[from]; !ok || is != at {
			return entry.Change{}, nil
		}
		delete(listed, from)
		if len(listed) > 0 {
			return absentKey.Change(systemAuthor, listed)
		}
		absentKey.Unset(&c, now)
		return c, nil
	})
}
