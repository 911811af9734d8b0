package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// announcement returns the status that this node sends to its peers.
func (a *Agent) announcement() (peers.Announcement, bool) {
	s := a.loop.Last()
	if s == nil {
		return peers.Announcement{}, false
	}
	return peers.Announcement{
		Electable: s.View.Candidacy.Electable, Deprioritized: s.Deprioritized() || a.withdrawn(), Unverified: s.Unverified, Repairing: s.Repairing(),
		Near: s.Lag <= peers.NearLag, CatchingUp: a.arriving(s), Counted: s.Counted, SwitchingOver: switchesOver(&s.View),
		Draining: s.View.Gate == decide.GateDraining, WillLeave: a.departure.Stopping() || a.planned.MakesWay(),
		ReadsClosed: !s.View.Reads || a.withdrawn() || a.proxy.AvoidsLocalReads(),
		Readers:     a.readers.kept.Known(), Tools: a.readers.kept.Tools(), SplitPort: a.listeners.splitPort(),
		Log: a.wal.Identity(), Member: a.member(), Options: a.commonOptions(), Memory: a.settings.Memory(),
		Key: a.key.Public(), ElectableIn: new(a.group.ElectableIn()), Outage: s.AnnouncedOutage(time.Now()),
		SystemTimeZone: a.systemTimeZone(), Unresponsive: s.Unresponsive,
		BackupKey: &a.cfg.Backup.PublicKey, BackupMember: a.backups.named(),
		BackupLocation: new(peers.BackupLocation(a.backups.Used())), BackupAbility: a.backups.announcedAbility(),
		Alerts: a.alerts.Announced(), Recovering: a.proxy.Recovering(),
	}, true
}

// systemTimeZone returns the SYSTEM time zone that the server uses.
func (a *Agent) systemTimeZone() string {
	if zone := a.db.Options.Zone(); zoneinfo.Available(zone) {
		return zone
	}
	return "UTC"
}

// witness reports whether the node is a witness or is joining as one. A witness needs no MySQL.
func (a *Agent) witness() bool {
	if a.pendingJoin.Role() == paxos.Witness {
		return true
	}
	if a.group == nil {
		return false // the log is not open yet
	}
	m, ok := a.group.Leader().Members.Find(a.cfg.Node.ID)
	return ok && m.Role == paxos.Witness
}

// arriving reports whether this node is catching up to become a full member. The master throttles
// commits to help such a node; see package flowcontrol. The node must be replicating, and at least
// one of these conditions must hold:
//
//   - Its data is unverified or is being repaired.
//   - It is joining, and has not yet been given the role that it requested, such as voter.
func (a *Agent) arriving(s *control.Snapshot) bool {
	w := a.pendingJoin.Role()
	return (s.Unverified || s.Repairing() || (w != 0 && w != paxos.Witness)) &&
		s.Intact() && s.View.Engine.Replica == decide.ReplicaRunning
}

// needsVerification reports whether this node's data is new and must be verified. That is the case
// if the node is joining a cluster, or is a member that has lost its data. A founding member whose log
// has only the first membership has lost nothing: it was stopped before it had created its data.
func (a *Agent) needsVerification() bool {
	if w, joins := a.pendingJoin.Get(); joins {
		return api.RoleOf(w.Role) != paxos.Witness
	}
	m, ok := a.group.Leader().Members.Find(a.cfg.Node.ID)
	_, last := a.wal.Bounds(datadir.LogGroup)
	return ok && last > 1 && m.Role != paxos.Witness && !a.db.Data.Initialized() && a.db.Data.Damaged() == nil
}

// localNode exposes this node to package membership.
type localNode struct{ *Agent }

// State returns the state of this node's data.
func (n localNode) State() membership.State {
	s := n.loop.Last()
	if s == nil {
		return membership.State{State: api.StateBlank, Empty: true}
	}
	return membership.State{
		State: s.State(), Empty: s.Seen.Executed.Empty(), Intact: s.Intact(),
		Near: s.Lag <= peers.NearLag, Verified: !s.Unverified,
	}
}

// leading reports whether this node holds the lease, and its journal has read all chosen entries.
// It implements bootstrap.Options.Leading.
func (n localNode) leading() bool {
	ctx, cancel := context.WithTimeout(n.tasks.ctx, time.Second)
	defer cancel()
	return n.group.Leader().Ready && n.journal.WaitThrough(ctx, n.group.Chosen()) == nil && n.group.LeaseValid()
}

func (n localNode) MarkUnverified() { go n.loop.MarkUnverified() }

func (n localNode) HasClients(ctx context.Context) (bool, error) { return n.db.Accounts.Any(ctx) }

// SetDefaults makes a new cluster enforce the hosts of accounts, unless the configuration file has accepted
// that they are ignored. It also enables table encryption.
func (n localNode) SetDefaults(ctx context.Context) error {
	_, err := n.settings.Change(ctx, func(*journal.Settings) (entry.Change, error) {
		set := map[string]string{addressesKey: "true"}
		if n.settings.Now().Proxy.AccountHosts != config.HostsIgnore {
			set[config.AccountHostsKey] = config.HostsEnforce
		}
		return entry.Change{By: "init", Set: set}, nil
	})
	if err != nil {
		return err
	}
	return n.encryption.Initialize(ctx)
}

// CreateUser calls SetDefaults, and creates the first account of a new cluster.
func (n localNode) CreateUser(ctx context.Context, name, password string) error {
	if err := n.SetDefaults(ctx); err != nil {
		return err
	}
	return n.accounts.CreateFirst(ctx, name, password)
}
