package agent

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/cluster/failover/backlog"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/failover/placement"
	"github.com/phxsql/phxsql/internal/cluster/insight/activity"
	"github.com/phxsql/phxsql/internal/cluster/members/operations"
	"github.com/phxsql/phxsql/internal/migration/replicator"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/paxos"
)

var engineStateNames = map[decide.EngineState]string{
	decide.EngineAbsent: "none", decide.EngineInitializing: "initialising", decide.EngineStopped: "stopped",
	decide.EngineStarting: "starting", decide.EngineRunning: "running", decide.EngineStopping: "stopping",
	decide.EngineCrashed: "crashed",
}

func apiProblems(ps []decide.Problem) []api.Problem {
	out := make([]api.Problem, 0, len(ps))
	for _, p := range ps {
		out = append(out, api.Problem{Name: p.Name, Reason: p.Reason, Hint: p.Hint})
	}
	return out
}

// withRemedies returns a copy of the problems in which each that has no hint has its general remedy.
func withRemedies(problems []api.Problem) []api.Problem {
	problems = slices.Clone(problems)
	for i, p := range problems {
		problems[i].Hint = remedy.Advice(p.Name, p.Hint, remedy.English)
	}
	return problems
}

// minObservedLag is the threshold below which lagOf ignores the replication lag that the agent has
// measured. The agent measures by polling the server's GTID set, so the threshold is longer than
// the polling interval.
const minObservedLag = 2 * time.Second

// lagOf returns the age of the oldest transaction that a server has not applied. It combines the
// lag that MySQL reports with the lag that the agent has observed. The observed lag is needed
// because MySQL reports no lag while its applier is waiting, for example for disk space. The
// observed lag is ignored if it is unknown, or below minObservedLag.
func lagOf(reported, observed time.Duration) time.Duration {
	if observed < minObservedLag || observed == math.MaxInt64 {
		return reported
	}
	return max(reported, observed)
}

// gateOpen reports whether this node is the master and clients may write.
func (a *Agent) gateOpen() bool { return a.loop.Last().Serves() }

// isFollower reports whether this node's server is running as a follower.
func (a *Agent) isFollower() bool {
	s := a.loop.Last()
	return s != nil && s.State() == api.StateFollower
}

// member returns this node's own status.
func (a *Agent) member() api.MemberStatus {
	s := a.loop.Last()
	if s == nil {
		s = &control.Snapshot{}
	}
	m := api.MemberStatus{
		ID: a.cfg.Node.ID, Name: a.cfg.DisplayName(), Role: api.RoleName(s.View.Role), Version: a.opt.Version, Boot: a.boot, Alive: true,
		State: s.State(), Master: s.View.Gate == decide.GateOpen, Epoch: s.View.Epoch.Newest,
		Lease:           api.Lease{Holder: s.View.Lead.Leader},
		Zone:            a.cfg.Node.Zone,
		LagTransactions: s.View.Engine.Behind,
		Engine: api.Engine{
			State: engineStateNames[s.View.Engine.State], Version: a.release(), Vendor: a.install.Version.Flavor,
			Reason: rowdata.Message(s.View.Engine.Reason), PID: a.db.PID(),
		},
		RWAddr: a.advertised.RW, ROAddr: a.advertised.RO, PeerAddr: a.advertised.Peer, AdminAddr: a.advertised.Admin,
		Problems: apiProblems(s.Problems), Ineligible: rowdata.Message(s.View.Ineligible()),
	}
	if i, why := slices.IndexFunc(m.Problems, func(p api.Problem) bool { return p.Name == problem.RowsDiffer }),
		a.checker.Eligibility.RecheckWaits(); i >= 0 && why != "" {
		m.Problems[i].Reason += "; the repair is waiting: " + why
	}
	if s.View.Engine.Behind > 0 {
		m.LagSeconds = api.Seconds(lagOf(s.Seen.Lag, s.Lag))
	}
	report := a.backlog.Report()
	m.ConcurrentAlter = report.Alter
	if m.LagTransactions > 0 {
		m.Backlog = report.Backlog
	}
	if m.Master {
		a.db.events.AddStatus(&m)
		m.Problems = append(m.Problems, a.accounts.Problems()...)
		m.Commit, m.Flow = api.Seconds(a.intake.CommitTime()), a.intake.Flow()
		m.Report(a.activity.Problems()...)
		m.Report(a.counters.Notices()...)
	}
	if s.View.Lead.Self {
		m.Lease.Remaining = api.Seconds(a.group.LeaseRemaining())
	}
	m.Problems = slices.Insert(m.Problems, 0, a.peers.Refused()...)
	m.Problems = slices.Insert(m.Problems, 0, a.roster.Problems()...)
	m.Report(a.frontend.problems(a.settings.Now().Proxy, s.Serves())...)
	m.Report(releaseNotices(m)...)
	m.Report(a.settings.Unenforced()...)
	m.Report(a.searches.Notices()...)
	problems, notices := a.virtualIP.Problems()
	m.Problems = append(m.Problems, problems...)
	m.Notices = slices.Concat(m.Notices, notices, a.preference.Notices(), a.planned.Notices(), a.forwarder.Notices())
	m.Report(a.clientLogs.Notices()...)
	m.Report(a.alerts.Notices()...)
	problems, notices = a.peers.LookupProblems()
	m.Problems = slices.Concat(m.Problems, problems, a.addresses.Problems())
	m.Notices = append(m.Notices, notices...)
	problems, notices = a.settings.BufferPoolProblems()
	m.Problems = append(m.Problems, problems...)
	m.Notices = append(m.Notices, notices...)
	m.Report(a.pauses.Problems()...)
	m.Report(a.settings.Problems(s.Serves())...)
	problems, notices = a.settings.ForeignKeyRisks()
	m.Problems = append(m.Problems, problems...)
	m.Notices = append(m.Notices, notices...)
	m.Report(a.backups.notices(m.Master)...)
	if m.Master {
		_, failovers := a.incidents.Problems()
		m.Notices = append(m.Notices, failovers...)
	}
	if s.Seen.Executed != nil {
		m.Engine.GTIDExecuted = a.executedText.Format(s.Seen.Executed)
	}
	m.Log = api.Log{First: a.group.First(), Chosen: a.group.Chosen(), Applied: s.Applied, Bytes: a.wal.Size(), Durable: a.retention.Held()}
	if m.Engine.GTIDExecuted != "" && a.arriving(s) {
		// Derive the applied log position from the server's GTID set. The control loop's value,
		// s.Applied, is too low until the server has applied the whole backlog that it had at
		// startup.
		m.Log.Applied = max(m.Log.Applied, a.journal.TrimmableThrough(s.Seen.Executed))
	}
	if master, alive := a.peers.Alive(a.peers.Master()); alive {
		backlog.AddUnfetched(&m, master.Member)
	}
	m.Report(backlog.Problems(m)...)
	m.Log.Limit, m.Log.Since = a.retention.Extent()
	m.Log.RetainedFor, m.Log.RetainedForReaders = a.retention.HeldBy(), a.retention.HeldByReaders()
	m.Report(a.readers.kept.Problems()...)
	_, m.DiskFree = datadir.Volume(a.cfg.Node.DataDir)
	m.CertificateExpires = a.creds.Expires().UTC()
	at := a.settings.At()
	m.SettingsAt, m.AccountsAt = &at, a.accounts.Rotated()
	m.Report(a.retention.Problems(m.Log, s.Serves())...)
	m.Rebuild = a.rebuild.Progress()
	m.Load = a.resources.AddTo(a.activity.Load())
	m.Split = a.activity.SplitReads()
	m.StatementErrors = a.activity.StatementErrors()
	m.Repaired, m.Audit = a.checker.Repaired(), a.checker.Progress()
	if m.Follow = a.replicator.Status(); m.Follow != nil && m.Follow.Problem != nil {
		m.Report(*m.Follow.Problem)
	}
	m.Backup = a.backups.Status()
	m.Report(a.backups.Problems()...)
	m.Unchecked = a.backups.Unchecked()
	m.Report(a.bootstrap.Risks()...)
	m.Secrets = a.keys.Secrets()
	m.Encryption = a.encryption.Status()
	m.Report(a.encryption.Problems()...)
	for _, problem := range []func() (api.Problem, bool){a.pendingJoin.Problem, a.keys.Problem,
		a.bootstrap.Problem, a.fork.Problem, a.checker.Eligibility.Problem} {
		if p, ok := problem(); ok {
			m.Report(p)
		}
	}
	m.ClockOffset = a.peers.ClockOffset()
	m.Report(a.peers.ClockProblems()...)
	a.addClientPath(&m)
	a.nameCrowd(m.Problems)
	a.nameCrowd(m.Notices)
	a.departure.Describe(&m)
	a.restart.DescribeHolds(&m)
	if a.skewedClock {
		m.Report(skewedClockProblem)
	}
	maskHashes(&m)
	m.Problems, m.Notices = withRemedies(m.Problems), withRemedies(m.Notices)
	return m
}

// Status returns this node's view of the whole cluster.
func (a *Agent) Status(context.Context) (api.Status, error) {
	now := time.Now()
	members := a.group.Leader().Members
	clusterTime, _ := a.peers.Now()
	st := api.Status{Cluster: members.Cluster, Self: a.cfg.Node.ID, Time: clusterTime.UTC(), Members: []api.MemberStatus{}, Problems: []api.Problem{}}
	if members.Blank() {
		st.Members = append(st.Members, a.member())
		return st, nil
	}
	master := false
	_, belongs := members.Find(a.cfg.Node.ID)
	if belongs {
		st.Partition = cutOff(a, members, now)
		if c := st.Partition; c != nil && !c.Since.IsZero() {
			c.Since = st.Time.Add(c.Since.Sub(now))
		}
	} else { // this node is removed or still joining, so it may get no announcements from the members
		st.Members = append(st.Members, a.member())
	}
	for _, m := range members.List {
		ms := a.memberStatus(m, now, st.Partition != nil)
		master = master || ms.Master
		st.Members = append(st.Members, ms)
	}
	slices.SortFunc(st.Members, func(x, y api.MemberStatus) int { return cmp.Compare(x.ID, y.ID) })
	if reduceIfRemoved(&st) {
		return st, nil
	}
	clarifyNoLeader(st.Members)
	operations.AdvisePutBack(st)
	a.operations.Describe(&st)
	backlog.CorrectLeaderless(st.Members)
	if !master && replicator.ImportState(a.journal.Journal) == decide.ImportNone {
		if st.Partition == nil && belongs {
			st.Outage = outageOf(a, st.Members, now)
		}
		st.Problems = append(st.Problems, noMaster(st))
	}
	if p, ok := noEligibleMember(st.Members); ok && belongs && st.Partition == nil {
		st.Problems = append(st.Problems, p)
	}
	if master && st.Partition == nil {
		st.Failover = backlog.Failover(backlog.Cluster{
			Members: st.Members, Quorum: members.Quorum(), Lease: a.settings.Now().Consensus.Lease.D(), Paused: a.pauses.Paused(),
		})
	}
	failovers, _ := a.incidents.Problems()
	st.Problems = slices.Concat(st.Problems, a.bootstrap.SQLProblems(), a.rules.Problems(), failovers, a.readOnly.standbys.Problems())
	st.Problems = append(st.Problems, mixedVendors(st.Members)...)
	st.Problems = append(st.Problems, a.peers.ClusterClockProblems()...)
	if belongs {
		st.ClusterVersion = a.version.Get()
		st.VirtualIP = a.virtualIP.Status()
		st.Problems = append(st.Problems, slices.Concat(a.virtualIP.ClusterProblems(), placement.ZoneProblems(st.Members),
			placement.PreferenceProblems(st.Members, a.settings.Now().Switchover.PreferZone),
			placement.PreferredMemberProblems(st.Members, &a.settings.Now().Switchover))...)
	}
	st.ReadOnly, st.ReadShares = a.settings.ReadOnly(), activity.ReadShares(st.Members)
	st.Superseded = a.settings.Superseded()
	st.MasterReads = activity.MasterReadReasons(st.Members)
	st.KeylessTables = a.keyless.Tables()
	if st.Partition != nil {
		st.Problems = slices.Insert(st.Problems, 0, st.Partition.Problem())
	}
	st.Problems = withRemedies(st.Problems)
	return st, nil
}

// memberStatus returns what is known about one member. The parameter isCutOff is true if this node
// cannot reach a majority.
func (a *Agent) memberStatus(m paxos.Member, now time.Time, isCutOff bool) api.MemberStatus {
	if m.ID == a.cfg.Node.ID {
		return a.member()
	}
	an, age, ok := a.peers.Get(m.ID, now)
	ms := an.Member
	ms.ID, ms.Role = m.ID, api.RoleName(m.Role)
	ms.Name = cmp.Or(ms.Name, m.Name)
	ms.PeerAddr = cmp.Or(ms.PeerAddr, m.Addr)
	if ms.Problems == nil {
		ms.Problems = []api.Problem{}
	}
	ms.Heard = api.Seconds(age)
	if !ok {
		ms.Heard = -1 * api.Seconds(time.Second)
	}
	ms.Alive = ok && age < aliveTimeout(isCutOff) && a.peers.ConnectedSince(m.ID, now.Add(-age))
	if !ms.Alive {
		ms.State, ms.Master = api.StateUnknown, false
		ms.Problems = withRemedies(append(slices.Clip(ms.Problems), a.peers.Unreachable(m.ID))) // copy, because all callers share the stored slice
	}
	return ms
}

// maskHashes removes the password hashes from a member's problems and notices. It copies them, because they can be shared.
func maskHashes(m *api.MemberStatus) {
	m.Ineligible = rowdata.Message(display.WithoutHashes(string(m.Ineligible)))
	m.Problems, m.Notices = slices.Clone(m.Problems), slices.Clone(m.Notices)
	for _, list := range [][]api.Problem{m.Problems, m.Notices} {
		for i := range list {
			list[i].Reason = display.WithoutHashes(list[i].Reason)
		}
	}
}
