package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/platform/ticks"
	"github.com/phxsql/phxsql/paxos"
)

// announceEvery is the longest silence of a node towards the others, and AliveFor how
// long an announcement keeps a node alive in their eyes.
const (
	announceEvery = time.Second
	AliveFor      = 3500 * time.Millisecond
	// NearLag is how old what a server has executed may be for it to take part in a
	// comparison of rows, to get a vote, and to be handed the mastership. It is a time and
	// not a number of transactions: under a load that never lulls a server lacks as many as
	// are written meanwhile.
	NearLag = 5 * time.Second
	// maxAnnouncement limits what is read from a peer.
	maxAnnouncement = 1 << 20
)

// Announcement is what a node tells the others about itself, about once a second and at
// every change. It is JSON: it is small, rare, and people read it.
type Announcement struct {
	// Seq grows with every announcement of one process; Boot tells processes apart.
	Boot string `json:"boot"`
	Seq  uint64 `json:"seq"`
	Able bool   `json:"able"`
	Wary bool   `json:"wary,omitempty"` // it would lead only when nobody else does
	// Unverified says that the sender's data is new, and Repairing that it is out of service until its
	// rows have been repaired. Older releases omit both.
	Unverified bool `json:"unverified,omitempty"`
	Repairing  bool `json:"repairing,omitempty"`
	// Barred is the time until the sender takes part in elections. Older releases omit it.
	Barred *time.Duration `json:"barred_ns,omitempty"`
	// Outage is set while the sender knows of no member that accepts writes, if it knew of one
	// before. Older releases omit it.
	Outage *Outage `json:"outage,omitempty"`
	// Counted is the instance through which its lag is counted; 0 when it is not known.
	Counted paxos.Instance `json:"counted,omitempty"`
	// Near says that what the server has executed is no older than NearLag.
	Near bool `json:"near,omitempty"`
	// Arriving says that the sender follows the log on its way to where it can be relied
	// on: the master lets it catch up.
	Arriving bool `json:"arriving,omitempty"`
	// Cluster and Log are the identities of the sender's cluster and log.
	Cluster string `json:"cluster"`
	// Notices says that the sender reads notices of the log.
	Notices bool `json:"notices,omitempty"`
	// Leases says that the sender can change the length of leases while it runs.
	Leases bool `json:"leases,omitempty"`
	// AnyOption says that the sender takes any option of mysqld that is set for all members, not
	// only those that they must have in common.
	AnyOption bool `json:"any_option,omitempty"`
	// Pauses says that the sender does not take over while people keep the master where it is.
	Pauses bool `json:"pauses,omitempty"`
	// Follows says that the sender knows that no member takes writes while the cluster follows a
	// server outside of it.
	Follows bool `json:"follows,omitempty"`
	// Closes says that the sender follows settings of all members that let fewer people in: closed
	// metrics, and mysqld's option by which clients need TLS.
	Closes bool `json:"closes,omitempty"`
	// EndsTLS says that the TLS of clients ends at the sender's client ports.
	EndsTLS bool `json:"ends_tls,omitempty"`
	// KeepsReaders says that the sender keeps the log for readers that people have named, and
	// Readers is what it knows of them.
	KeepsReaders bool             `json:"keeps_readers,omitempty"`
	Readers      []api.KeptReader `json:"readers,omitempty"`
	// TellsPlace says that the sender tells members that forward sessions how far the log is.
	TellsPlace bool `json:"tells_place,omitempty"`
	// DrainNotices says that the sender supports version 4 of the hop header.
	DrainNotices bool `json:"drain_notices,omitempty"`
	// Filters says that the sender applies the include and exclude filter of an import.
	Filters bool `json:"filters,omitempty"`
	// ReadOnlyMode says that the sender obeys the cluster's read-only mode.
	ReadOnlyMode bool `json:"read_only_mode,omitempty"`
	// RetentionPeriods says that the sender supports log.keep_for and the schedule and long-term
	// retention of backups. BackupMember says that backup.member names it.
	RetentionPeriods bool `json:"retention_periods,omitempty"`
	BackupMember     bool `json:"backup_member,omitempty"`
	// Connected are the nodes that the sender is connected to, with their IP addresses. Older
	// releases omit it.
	Connected map[paxos.NodeID]string `json:"connected,omitempty"`
	// Key is the sender's own.
	Key identity.PublicKey `json:"key,omitempty"`
	// Options are what the sender's file and machine say of the options of mysqld that all
	// members have in common; see config.Common.
	Options map[string]string `json:"options,omitempty"`
	Log     string            `json:"log"`
	Member  api.MemberStatus  `json:"member"`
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

// Announce tells the others about this node until ctx ends: about once a second, and at
// once when moved says that something has changed.
func (p *Peers) Announce(ctx context.Context, moved <-chan struct{}) {
	t := ticks.New(announceEvery)
	defer t.Stop()
	for seq := uint64(1); ; seq++ {
		p.announceOnce(seq)
		select {
		case <-ctx.Done():
			return
		case <-t.C:
			t.Again()
		case <-moved:
		}
	}
}

func (p *Peers) announceOnce(seq uint64) {
	cluster := p.o.Cluster()
	if cluster == "" {
		return
	}
	a, ok := p.o.Describe()
	if !ok {
		return
	}
	a.Boot, a.Seq, a.Cluster, a.Connected = p.o.Boot, seq, cluster, p.connected()
	b, err := a.encode()
	if err != nil {
		p.o.Logger.Error("announcement cannot be written", telemetry.KeyError, err)
		return
	}
	for _, m := range p.o.Known() {
		if m.ID != p.o.Self {
			_ = p.o.Transport.SendApp(m.ID, b) // a peer that is down hears of it later
		}
	}
}

// HandleApp takes announcements from the transport.
func (p *Peers) HandleApp(from paxos.NodeID, payload []byte) {
	a, err := decodeAnnouncement(payload)
	if err != nil {
		p.o.Logger.Warn("announcement cannot be read", telemetry.KeyMember, uint64(from), telemetry.KeyError, err)
		return
	}
	if a.Cluster != p.o.Cluster() {
		return // from before an init
	}
	old, _, known := p.Get(from, time.Now())
	if p.Put(from, a, time.Now()) && (!known || old.Able != a.Able || old.Wary != a.Wary || old.Member.Master != a.Member.Master ||
		old.Member.State != a.Member.State || old.Member.RWAddr != a.Member.RWAddr) {
		p.o.Changed()
	}
}
