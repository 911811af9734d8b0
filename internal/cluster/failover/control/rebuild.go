package control

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// refreshRebuild determines what kind of rebuild the node needs.
func (l *loop) refreshRebuild() {
	l.data.errant(l.server.view.Errant != "", l.now)
	need, reason := l.need()
	if need != l.data.view.Need {
		l.log.Info("rebuild state changed", telemetry.KeyState, needDescriptions[need], telemetry.KeyReason, reason)
	}
	l.data.updateView(need, reason, l.now)
}

func (l *loop) need() (decide.Need, string) {
	d, leads := &l.data, l.lead.view.Self
	switch {
	case l.server.dataDamaged() && l.members.member && !leads && l.members.hasHealthyPeer() && !d.copied:
		return decide.NeedFresh, "mysqld cannot run on its data: " + l.server.view.Reason
	case d.cloneReason != "":
		return decide.NeedCopy, d.cloneReason
	case !d.errantAt.IsZero() && !leads && len(l.members.peers) > 0 && l.now.Sub(d.errantAt) > errantGrace:
		return decide.NeedCopy, "the server holds transactions that the log does not"
	case d.peersFirst > l.o.Consensus.Chosen()+1 && !leads:
		return decide.NeedReposition, "the other members have purged log entries that this node needs"
	case d.copied:
		return decide.NeedNothing, d.view.Reason
	}
	return decide.NeedNothing, ""
}

var needDescriptions = map[decide.Need]string{
	decide.NeedNothing: "not needed", decide.NeedReposition: "the log must be repositioned", decide.NeedCopy: "a clone of another member is needed",
	decide.NeedFresh: "new data is needed",
}

func (l *loop) fetchCopy(ctx context.Context) error {
	at, err := l.o.Restorer.FetchCopy(ctx)
	if err != nil {
		return err
	}
	l.post(func() { l.data.fetched(at) })
	return nil
}

func (l *loop) repositionLog(ctx context.Context) error {
	placed, err := l.o.Restorer.RepositionLog(ctx)
	if err != nil {
		return err
	}
	l.post(func() {
		if !placed {
			l.data.need("the server needs transactions that all members have purged from the log")
			return
		}
		// Repositioning the log has reset the consensus layer, which has forgotten whether this
		// node may stand for election. Clear the loop's record of that too, so that the next
		// decision issues SetCandidacy again.
		l.lead.setCandidacy(decide.Candidacy{})
		l.o.Consensus.SetCandidacy(false, 0)
	})
	return nil
}

// checkNewDataCaughtUp detects when a server with new data, such as a clone, is ready for a row
// comparison with another member. The server must be replicating with low lag, and have no errant
// transactions. It must also have applied everything that was in the log when this function first
// checked.
func (l *loop) checkNewDataCaughtUp(read paxos.Instance) {
	d, s := &l.data, &l.server
	if !d.unverified || d.followed || s.view.Errant != "" || d.view.Need != decide.NeedNothing || s.view.Replica != decide.ReplicaRunning {
		return
	}
	if d.inherited && !l.caughtUp {
		return
	}
	if d.follow(read, &s.applied, s.applied.lag(s.seenAt) <= peers.NearLag) {
		l.log.Info("new data has caught up with the log", telemetry.KeyInstance, uint64(read))
	}
}

// applyKeepsFailing records that replication stops repeatedly because of missing or extra rows.
func (l *loop) applyKeepsFailing(reason string) {
	if l.data.differs || l.lead.view.Self || !l.members.hasHealthyPeer() {
		return
	}
	l.data.applyFailed("the data differs from that of the other members: "+reason, l.server.applied.through)
	l.log.Warn("data differs", telemetry.KeyReason, reason)
}

// verified records that the data has passed verification.
func (l *loop) verified(data int, how string) {
	if !l.data.unverified || data != l.data.generation {
		return
	}
	cause, applied := l.data.cause, l.data.applied
	l.data.verified()
	l.log.Info("node is restored", telemetry.KeyReason, how)
	l.report.record(events.Event{Kind: events.Rebuilt, Cause: cause, Applied: applied, Reason: "the server has new data and is replicating; " + how})
	go l.o.Restorer.Restored()
}

// refuse records that the data differs from the master's and must be replaced.
func (l *loop) refuse(data int, where string, master paxos.NodeID) {
	if !l.data.unverified || data != l.data.generation {
		return
	}
	reason := fmt.Sprintf("this node's new data differs from that of the master, node %d: %s", master, where)
	l.log.Error("new data refused", telemetry.KeyReason, reason, telemetry.KeyHint,
		"the data is moved aside and the node clones again, from another donor if there is one")
	l.report.record(events.Event{Kind: events.Diverged, Cause: events.CauseDiverged, Reason: reason})
	l.data.refuse(reason)
}
