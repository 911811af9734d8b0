package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"log/slog"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/retention/history"
	"github.com/phxsql/phxsql/internal/cluster/retention/readers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// callReaders is the peer call that asks a member for the binary log readers connected to it.
var callReaders = peers.Declare[peers.Nothing, []api.Reader]("binlog_readers")

// binlogReaders serves the clients that read the binary log, and the admin API calls about them.
type binlogReaders struct {
	*binlogserver.Server
	self     paxos.NodeID
	peers    *peers.Peers
	journal  *journal.Journal
	caughtUp func() (paxos.Instance, bool)
	log      *slog.Logger
	kept     *readers.Registry
	cascades *cascadeRules
}

func newBinlogReaders(a *Agent) *binlogReaders {
	b := &binlogReaders{self: a.cfg.Node.ID, peers: a.peers, journal: a.journal.Journal, caughtUp: a.caughtUp, log: a.component("binlog")}
	streams := newStreamSupport(a)
	b.cascades = newCascadeRules(streams)
	members := func() []paxos.Member { return a.group.Leader().Members.List }
	shared := history.New(history.Options{Self: b.self, Journal: b.journal, Log: a.group, Members: members, Peers: a.peers})
	b.Server = binlogserver.New(binlogserver.Options{
		Journal: b.journal, History: shared, ServerVersion: a.release,
		ServerID: sourceServerID, Agent: sqladmin.AgentUser, CaughtUp: b.caughtUp, Logger: b.log,
		FormerSource: a.failback.FormerSource, AwaitCompleteGTIDSet: a.db.Batches.Settle,
		Executed: streams.readPortExecuted, MasterExecuted: streams.masterExecuted,
		Follows: streams.follows, MayRead: streams.mayRead, OtherReaders: b.otherReaders,
		Standby: func(ctx context.Context, r binlogserver.StandbyReport) error {
			return a.readOnly.standbys.Report(ctx, r)
		},
		Supersede:  func(ctx context.Context) error { return a.readOnly.supersede(ctx, "standby") },
		ServerUUID: func() gtid.UUID { return clusterUUID(a.roster.Cluster()) }, MaxConnections: a.db.Options.ClientLimit,
		Retention: func() time.Duration { return a.settings.Now().Log.Period() },
		LastSeen:  func(r binlogserver.Reader) (string, journal.Position, bool) { return b.kept.LastSeen(r) },
		Cascades:  b.cascades, CountTools: func() int { return b.kept.CountTools() },
		StreamEnding: func() { b.kept.RecordPositions() },
	})
	b.kept = readers.New(readers.Options{
		Self: b.self, Dir: a.cfg.Node.DataDir, Journal: b.journal, First: a.group.First, Binlog: shared.Binlog,
		Members: members, Live: b.Server.Readers, Peers: a.peers, Change: a.settings.Change, Master: a.gateOpen, Record: a.events.Record, Logger: b.log,
	})
	callBeginFile.Handle(a.peers, changeSettings(a.settings.Change).beginFile)
	callReaders.Handle(a.peers, func(context.Context, paxos.NodeID, peers.Nothing) ([]api.Reader, error) { return b.localReaders(), nil })
	return b
}

// clusterUUID returns the server_uuid that the cluster reports to binary log readers. The UUID is
// derived from the cluster's ID, and not from the cluster secret, so that it survives a rotation of
// the secret.
func clusterUUID(cluster string) gtid.UUID {
	sum := sha256.Sum256([]byte("phxsql server_uuid " + cluster))
	return gtid.DeriveUUID(sum[:])
}

// Answer serves a binary log command that the proxy has intercepted.
func (b *binlogReaders) Answer(ctx context.Context, x *proxy.Exchange) error {
	return b.Server.Answer(ctx, x, x.Command, x.Argument, x.Script)
}

func (b *binlogReaders) localReaders() []api.Reader {
	list := []api.Reader{}
	for _, r := range b.Server.Readers() {
		list = append(list, api.Reader{
			Server: b.self, ID: r.Connection, Account: r.Account, Name: r.Name, ServerID: r.ServerID,
			File: r.File, Position: r.Position, Behind: r.Behind, Since: r.Since, Replica: r.Replica,
		})
	}
	return list
}

// otherReaders implements binlogserver.Options.OtherReaders. It omits the readers of members that do not respond within a second.
func (b *binlogReaders) otherReaders(ctx context.Context) (all []binlogserver.Reader) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	lists, _ := callReaders.AskOthers(ctx, b.peers, peers.Nothing{})
	for _, r := range slices.Concat(lists...) {
		all = append(all, binlogserver.Reader{Name: r.Name, ServerID: r.ServerID, NonBlocking: r.ServerID == 0})
	}
	return all
}

// Readers lists the readers on all reachable members.
func (b *binlogReaders) Readers(ctx context.Context) (api.ReaderList, error) {
	lists, incomplete := callReaders.AskAll(ctx, b.peers, peers.Nothing{})
	list := api.ReaderList{Readers: slices.Concat(lists...), Kept: b.kept.List(), Allowed: b.kept.Allowed(), Incomplete: incomplete}
	slices.SortFunc(list.Readers, func(a, b api.Reader) int {
		return cmp.Or(cmp.Compare(a.Server, b.Server), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

// KeepReader registers a reader, so that the log is retained for it.
func (b *binlogReaders) KeepReader(ctx context.Context, req api.ReaderRequest) (api.KeptReader, error) {
	return b.kept.Keep(ctx, req)
}

// ForgetReader unregisters a reader.
func (b *binlogReaders) ForgetReader(ctx context.Context, req api.ReaderRequest) (api.KeptReader, error) {
	return b.kept.Forget(ctx, req)
}
