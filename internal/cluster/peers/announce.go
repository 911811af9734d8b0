package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// announceEvery is the maximum interval between a node's announcements. AliveFor is how long a node
// counts as alive after an announcement.
const (
	announceEvery = time.Second
	AliveFor      = 3500 * time.Millisecond
	// NearLag is the maximum replication lag at which a member may take part in a row comparison,
	// become a voter, or become the master by a switchover. The limit is a time and not a number of
	// transactions, because under sustained load a server always has a backlog that grows with the
	// write rate.
	NearLag = 5 * time.Second
	// maxAnnouncement limits the size of a received announcement, in bytes.
	maxAnnouncement = 1 << 20
)

// AnnouncedWithin is how long to wait for a change on another node to appear in that node's
// announcements.
const AnnouncedWithin = 2 * announceEvery

// Announcement is the status that a node sends to the others, about once a second and on every
// change. It is encoded as JSON because it is small, infrequent, and read by humans.
type Announcement struct {
	// Boot identifies the sender's process. Seq increases with every announcement of that process.
	Boot          string `json:"boot"`
	Seq           uint64 `json:"seq"`
	Electable     bool   `json:"able"`           // the sender can stand for election
	Deprioritized bool   `json:"wary,omitempty"` // the sender is deprioritized: it leads only if no other member can
	// Unverified is set if the sender's data is new and not verified yet. Repairing is set if the
	// sender is out of service until its rows have been repaired.
	Unverified bool `json:"unverified,omitempty"`
	Repairing  bool `json:"repairing,omitempty"`
	// Draining is set while the sender drains its sessions for a switchover. Members keep routing to it, because
	// it may admit their connections.
	Draining bool `json:"draining,omitempty"`
	// Recovering is set during the recovery phase with which the sender begins as the master.
	Recovering bool `json:"recovering,omitempty"`
	// GTIDs is set only in transit. GTIDBases lists the bases that the sender has received.
	GTIDs     *AbridgedGTIDs          `json:"gtids,omitempty"`
	GTIDBases map[paxos.NodeID]string `json:"gtid_bases,omitempty"`
	// ReadsClosed is set if the sender's mysqld accepts no reads from clients, for example because
	// the sender is stopping.
	ReadsClosed bool `json:"reads_closed,omitempty"`
	// SwitchingOver is set while the sender leads and carries out a planned switchover.
	SwitchingOver bool `json:"switching_over,omitempty"`
	// WillLeave is set as soon as the sender knows that it will stop, restart or lose its vote.
	WillLeave bool `json:"will_leave,omitempty"`
	// ElectableIn is the time until the sender takes part in elections again after a restart.
	ElectableIn *time.Duration `json:"barred_ns,omitempty"`
	// Outage is set if the sender knows of no member that accepts writes, although it has seen a
	// master earlier.
	Outage *Outage `json:"outage,omitempty"`
	// Counted is the log position up to which the sender has computed its backlog, or 0 if unknown.
	// Transactions after that position are not included in the reported backlog.
	Counted paxos.Instance `json:"counted,omitempty"`
	// Near is set if the sender's replication lag is at most NearLag.
	Near bool `json:"near,omitempty"`
	// CatchingUp is set if the sender is replicating, but is still joining, verifying new data or
	// being repaired. The master throttles writes so that the sender can catch up.
	CatchingUp bool `json:"arriving,omitempty"`
	// Clock is the time of day on the sender's machine.
	Clock time.Time `json:"clock,omitzero"`
	// ClockLeads says how far each node's clock is at least ahead of the sender's.
	ClockLeads map[paxos.NodeID]time.Duration `json:"clock_leads_ns,omitempty"`
	// Cluster is the ID of the sender's cluster.
	Cluster string `json:"cluster"`
	// Release is the number of the sender's release.
	Release release.Number `json:"release,omitempty"`
	// Memory describes what limits the sender's buffer pool.
	Memory *Memory `json:"memory,omitempty"`
	// Readers holds the positions of the registered binary log readers, as known to the sender.
	Readers []api.KeptReader `json:"readers,omitempty"`
	// Tools holds the last positions of the readers that are not replicas, as known to the sender.
	Tools []Tool `json:"tools,omitempty"`
	// SplitPort is the TCP port of the sender's splitting port, unless its read-write port has the same number.
	SplitPort uint16 `json:"split_port,omitempty"`
	// Unresponsive is set while the sender's server does not answer the agent's polls.
	Unresponsive bool `json:"unresponsive,omitempty"`
	// SystemTimeZone is the SYSTEM time zone of the sender's server. After the cluster's setting
	// has changed, the server keeps its previous zone until it restarts.
	SystemTimeZone string `json:"system_time_zone,omitempty"`
	// BackupMember is set if the setting backup.member names the sender.
	BackupMember bool `json:"backup_member,omitempty"`
	// BackupKey is backup.public_key in the sender's file or environment.
	BackupKey *string `json:"backup_key,omitempty"`
	// BackupLocation says where the sender knows the backups to be; it is empty if it knows of none.
	BackupLocation *BackupLocation `json:"backup_location,omitempty"`
	// BackupAbility says which backup work the sender can do.
	BackupAbility *BackupAbility `json:"backup_ability,omitempty"`
	// Alerts is what each webhook has been told; see tracker.Shared.
	Alerts json.RawMessage `json:"alerts,omitempty"`
	// Connected are the nodes that the sender is connected to, with their IP addresses.
	Connected map[paxos.NodeID]string `json:"connected,omitempty"`
	// Key is the sender's public key.
	Key identity.PublicKey `json:"key,omitempty"`
	// Options holds the sender's own values of the mysqld options that are meant to be the same on
	// all members; see config.Common.
	Options map[string]string `json:"options,omitempty"`
	Log     string            `json:"log"` // identity of the sender's log
	Member  api.MemberStatus  `json:"member"`
	previousAnnouncement
}

// Memory describes what limits a node's buffer pool. The sizes are in bytes, and 0 if unknown.
type Memory struct {
	// Node is the memory that the node and its mysqld may use.
	Node int64 `json:"node"`
	// Machine is the memory that all nodes with the same BootID share.
	Machine int64  `json:"machine"`
	BootID  string `json:"boot_id"`
	// BufferPool is the size in the node's configuration file.
	BufferPool int64 `json:"buffer_pool"`
}

// BackupLocation is a value of backup.target, and the store that it stands for; see backup.Location.
type BackupLocation struct {
	Target string `json:"target"`
	Store  string `json:"store"`
}

// BackupAbility is the announced form of backup.Ability.
type BackupAbility struct {
	Obstacle  int  `json:"obstacle,omitempty"`
	Unchecked bool `json:"unchecked,omitempty"`
}

// Outage names the last master that a node saw accepting writes, and how long ago that was.
type Outage struct {
	Master   paxos.NodeID  `json:"master"`
	Epoch    uint64        `json:"epoch"`
	Duration time.Duration `json:"duration_ns"`
}

func (a *Announcement) encode() ([]byte, error) {
	b, err := json.Marshal(a)
	if err != nil {
		return nil, fmt.Errorf("encode announcement: %w", err)
	}
	return b, nil
}

func decodeAnnouncement(b []byte) (Announcement, error) {
	var a Announcement
	if len(b) > maxAnnouncement {
		return a, fmt.Errorf("decode announcement: %d bytes, limit %d", len(b), maxAnnouncement)
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("decode announcement: %w", err)
	}
	return a, nil
}

// Announce sends this node's status to the other nodes until ctx is canceled. It sends about once a
// second, and immediately when the channel signals a change.
func (p *Peers) Announce(ctx context.Context, moved <-chan struct{}) {
	t := retry.NewTicker(announceEvery)
	defer t.Stop()
	for {
		p.announceOnce()
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			t.Again()
		case <-moved:
		case <-p.announce:
		}
	}
}

// AnnounceNow makes Announce send an announcement at once. It does not block.
func (p *Peers) AnnounceNow() { p.announce.Send() }

// NextAnnouncement returns this node's current state, or nil if that is not known yet.
func (p *Peers) NextAnnouncement() *Announcement {
	p.describing.Lock()
	defer p.describing.Unlock()
	cluster := p.o.Cluster()
	if cluster == "" {
		return nil
	}
	p.compareClocks(time.Now())
	a, ok := p.o.Describe()
	if !ok {
		return nil
	}
	a.Boot = p.o.Boot
	p.seq++
	a.Seq = p.seq
	a.Cluster = cluster
	a.Release = release.Current
	a.previousAnnouncement = p.announceForPrevious()
	a.Connected = p.connected()
	a.GTIDBases = p.gtids.held(p.Others())
	a.ClockLeads = p.leads.of(p.Others()...)
	a.Clock = time.Now().UTC()
	p.own.Store(&a)
	return &a
}

func (p *Peers) announceOnce() {
	a := p.NextAnnouncement()
	if a == nil {
		return
	}
	for _, id := range p.Others() {
		receiver, _, _ := p.Get(id, time.Now())
		b, err := p.gtids.abridge(*a, p.o.Self, &receiver).encode()
		if err != nil {
			p.o.Logger.Error("announcement cannot be written", telemetry.KeyError, err)
			return
		}
		_ = p.o.Transport.SendApp(id, b) // the error is ignored, because a peer that is down will get a later announcement
	}
}

// HandleApp receives announcements from the transport.
func (p *Peers) HandleApp(from paxos.NodeID, payload []byte) {
	arrived := time.Now()
	a, err := decodeAnnouncement(payload)
	if err != nil {
		p.o.Logger.Warn("announcement cannot be read", telemetry.KeyMember, uint64(from), telemetry.KeyError, err)
		return
	}
	if a.Cluster == p.o.Cluster() && !a.Clock.IsZero() {
		p.leads.add(from, a.Clock.Sub(arrived))
	}
	p.gtids.expand(from, &a)
	p.Receive(from, &a)
}

// Receive stores another node's announcement, unless that is nil.
func (p *Peers) Receive(from paxos.NodeID, a *Announcement) {
	if a == nil || a.Cluster != p.o.Cluster() {
		return // the announcement is for another cluster, as can happen before an init
	}
	if p.refuseEarlier(from, a) {
		return
	}
	old, _, known := p.Get(from, time.Now())
	if p.Put(from, *a, time.Now()) && (!known || old.Electable != a.Electable || old.Deprioritized != a.Deprioritized || old.Member.Master != a.Member.Master ||
		old.Member.State != a.Member.State || old.Member.RWAddr != a.Member.RWAddr) {
		p.o.Changed()
	}
}
