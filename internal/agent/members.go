package agent

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/control"
	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/internal/cluster/membership"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

type tlsConfig = *tls.Config

// announcement is what this node says about itself to the others.
func (a *Agent) announcement() (peers.Announcement, bool) {
	s := a.loop.Last()
	if s == nil {
		return peers.Announcement{}, false
	}
	return peers.Announcement{
		Able: s.View.Candidacy.Able, Wary: s.Wary(), Unverified: s.Unverified, Repairing: s.Repairing(), Near: s.Lag <= peers.NearLag, Arriving: a.arriving(s), Counted: s.Counted,
		Notices: true, Leases: true, AnyOption: true, Pauses: true, Closes: true, Follows: true, Filters: true, KeepsReaders: true, Readers: a.readers.kept.Known(), EndsTLS: a.door.ports != nil, TellsPlace: true, DrainNotices: true, Log: a.wal.Identity(), Member: a.member(), Options: a.own(),
		ReadOnlyMode: true, Key: a.key.Public(), Barred: new(a.group.Barred()), Outage: s.AnnouncedOutage(time.Now()),
		RetentionPeriods: true, BackupMember: a.backups.named(),
	}, true
}

// witness reports that the node is a witness, or on its way to be one: it needs no engine.
func (a *Agent) witness() bool {
	if a.wish.Role() == paxos.Witness {
		return true
	}
	if a.group == nil {
		return false // the log is not open yet
	}
	m, ok := a.group.Leader().Members.Find(a.cfg.Node.ID)
	return ok && m.Role == paxos.Witness
}

// arriving reports that this node follows the log on its way to a place among those that
// can be relied on, with data that are not proved yet or a role that it does not have yet.
// The master lets it catch up: see flow.
func (a *Agent) arriving(s *control.Snapshot) bool {
	w := a.wish.Role()
	v := &s.View
	return (s.Unverified || s.Repairing() || w != 0 && w != paxos.Witness) && v.Restore.Need == decide.NeedNothing && !v.Restore.Ready && v.Engine.Replica == decide.ReplicaRunning
}

// needsProof reports that this node's data are new: it is on its way into a cluster, or
// was a member and has lost them.
func (a *Agent) needsProof() bool {
	if w, joins := a.wish.Get(); joins {
		return api.RoleOf(w.Role) != paxos.Witness
	}
	m, ok := a.group.Leader().Members.Find(a.cfg.Node.ID)
	return ok && m.Role != paxos.Witness && !a.db.Data.Initialized() && a.db.Data.Damaged() == nil
}

// ownNode is this node as the membership sees it.
type ownNode struct{ *Agent }

// State tells how the data of this node are.
func (n ownNode) State() membership.State {
	s := n.loop.Last()
	if s == nil {
		return membership.State{State: api.StateBlank, Empty: true}
	}
	return membership.State{
		State: s.State(), Empty: s.Seen.Executed.Empty(), Whole: s.View.Restore.Need == decide.NeedNothing && !s.View.Restore.Ready,
		Near: s.Lag <= peers.NearLag, Proved: !s.Unverified,
	}
}

// leading is described at bootstrap.Options.
func (n ownNode) leading() bool {
	ctx, cancel := context.WithTimeout(n.running, time.Second)
	defer cancel()
	return n.group.Leader().Ready && n.journal.WaitThrough(ctx, n.group.Chosen()) == nil && n.group.LeaseValid()
}

func (n ownNode) Find(who string) (paxos.NodeID, error) { return n.switchovers.find(who) }

func (n ownNode) Distrust() { go n.loop.Distrust() }

func (n ownNode) HasClients(ctx context.Context) (bool, error) { return n.db.Accounts.Any(ctx) }

// CreateUser creates the first account of a new cluster. From then on its servers see the clients'
// addresses, unless the system forbids that, as a restricted container does.
func (n ownNode) CreateUser(ctx context.Context, name, password string) error {
	_, err := n.settings.Change(ctx, func(*journal.Settings) (entry.Change, error) {
		if n.door.addresses != nil && n.door.addresses.Fault() != nil {
			return entry.Change{}, nil //nolint:nilerr // the fault is no error of the change
		}
		return entry.Change{By: "init", Set: map[string]string{addressesKey: "true"}}, nil
	})
	if err != nil {
		return err
	}
	return n.db.Accounts.Create(ctx, name, password)
}

// otherNodes are the members as the membership sees them.
type otherNodes struct{ *Agent }

func (o otherNodes) GiveWay(ctx context.Context, id paxos.NodeID) error {
	return o.switchovers.giveWay(ctx, id)
}

func (o otherNodes) AwaitApplied(ctx context.Context, id paxos.NodeID, through paxos.Instance) error {
	return o.progress.await(ctx, id, through)
}
