package control

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// members holds this node's membership state and the announced state of its peers.
type members struct {
	self    paxos.NodeID
	member  bool
	role    paxos.Role
	wants   paxos.Role
	removed bool
	peers   []decide.Peer
}

// refresh reads this node's role from the current membership, and determines whether the node has
// been removed. The parameter leaderless is true if no leader is known.
func (m *members) refresh(o *Options, leaderless bool) {
	all := o.Consensus.Members()
	own, ok := all.Find(m.self)
	m.member = ok
	m.role = own.Role
	m.wants = 0
	if o.Wanted != nil {
		m.wants = o.Wanted()
	}
	if !ok {
		m.role = m.wants
	}
	m.removed = (!ok && m.role == 0 && !all.Blank()) || (ok && leaderless && o.Removed != nil && o.Removed())
}

// setPeers records the announced state of the peers.
func (m *members) setPeers(peers []decide.Peer) { m.peers = peers }

// hasHealthyPeer reports whether another member is healthy and has data.
func (m *members) hasHealthyPeer() bool {
	v := decide.View{Peers: m.peers}
	return v.HasHealthyPeer()
}

// refresh updates the loop's state with everything that can be read without blocking. Results of
// blocking operations arrive through the inbox.
func (l *loop) refresh(now time.Time) {
	passed := min(now.Sub(l.refreshedAt), 4*tickSteady) // this process may have been paused
	l.now, l.refreshedAt = now, now
	l.members.refresh(&l.o, l.lead.view.Leader == 0)
	if l.importWatch.refresh(l.o.ImportState) {
		l.lead.endEpoch()
		l.server.hasApplied(false)
	}
	l.refreshLead()
	l.refreshEpoch()
	l.members.setPeers(l.others())
	l.outage.refresh(&l.o, &l.lead, l.clients.gate, l.importWatch.view, now)
	l.refreshPromotion()
	l.refreshRowsDiffer()
	l.health.refresh(&l.o, l.server.view.State == decide.EngineRunning, passed, now)
	l.report.unable(&l.health, l.lead.epoch.Newest)
	l.refreshRebuild()
	l.server.refresh(l.health.has(problem.DataDiskFull), l.health.silent > resumeTimeout, now)
	l.clients.refresh(l.o.Gate)
	l.requests.extendDrain(l.o.Gate.DrainProgress())
}

// refreshLead reads the current leader. When this node starts a new term, the epoch of its previous
// term is discarded.
func (l *loop) refreshLead() {
	ld := l.o.Consensus.Leadership()
	if ld.Term != l.lead.term {
		l.newTerm(ld)
	}
	if before := l.lead.view.Leader; ld.Leader != before {
		l.log.Info("leader changed", telemetry.KeyFrom, uint64(before), telemetry.KeyTo, uint64(ld.Leader))
	}
	ready, lease := false, false
	if !ld.Term.IsZero() {
		read, _, _ := l.o.Journal.Position()
		ready, lease = ld.Ready && l.lead.journalCaughtUp(l.o.Consensus.Chosen, read), l.o.Consensus.LeaseValid()
	}
	l.lead.update(ld, ready, lease, l.now)
	if ready {
		l.report.time.mark(markReady, l.now)
	}
}

func (l *loop) newTerm(ld paxos.Leadership) {
	l.lead.begin(ld.Term, l.now)
	l.server.hasApplied(false)
	// Forget the actions that failed in earlier terms, so that a new leader retries them before it
	// steps down. Otherwise two members with earlier failures would each step down as soon as they
	// were elected, and pass the leadership back and forth.
	l.work.resetBackoff()
	if ld.Term.IsZero() {
		l.report.time.drop()
		return
	}
	l.report.elected(ld.Given, &l.lead, l.outage.own, l.now)
}

// refreshEpoch reads the newest epoch from the log. It also detects when the entry that begins this
// node's own epoch has appeared in the log.
func (l *loop) refreshEpoch() {
	read, newest, node := l.o.Journal.Position()
	if l.lead.readEpoch(read, newest, node, l.now) {
		l.report.time.mark(markEpoch, l.now)
		l.log.Info("epoch started", telemetry.KeyEpoch, l.lead.epoch.Own, telemetry.KeyInstance, uint64(l.lead.epochAt))
		l.waitApplied()
	}
	// The server gets a new UUID after a crash, which requires a new epoch. The log entry that
	// begins an epoch records the server's UUID, and journal.Commits uses that UUID to recognize
	// the transactions of the master's clients.
	if l.lead.serverUUID != l.o.Server.ServerUUID() {
		l.lead.endEpoch()
	}
	if !l.caughtUp {
		all, known := l.o.StartupPosition()
		l.caughtUp = known && read >= all
	}
}

// waitApplied starts a background wait until the server has applied all transactions of earlier
// masters, and then notifies the control loop. This node's epoch has already begun, so it is enough
// to wait for the transactions that are in the log now: all members ignore any entry that an
// earlier master adds later. If a newer epoch begins, the loop detects that separately.
func (l *loop) waitApplied() {
	run := l.server.run
	term := l.lead.term
	epoch := l.lead.epoch.Own
	need := l.o.Journal.Executed()
	if l.server.view.State != decide.EngineRunning || l.lead.epoch.State != decide.EpochChosen || l.server.view.Applied {
		return // waitApplied is called again when the server has started
	}
	go func() {
		err := l.o.Server.WaitExecuted(l.ctx, need)
		l.post(func() {
			if run != l.server.run || term != l.lead.term || l.lead.epoch.State != decide.EpochChosen || epoch != l.lead.epoch.Own {
				return
			}
			if err != nil {
				l.log.Warn("cannot read the position of mysqld", telemetry.KeyError, err)
				time.AfterFunc(observeEvery, func() { l.post(l.waitApplied) })
				return
			}
			l.server.hasApplied(true)
			l.report.time.mark(markApplied, time.Now())
		})
	}()
}

func (o *Options) rank(id paxos.NodeID) int {
	if o.Rank == nil {
		return 0
	}
	return o.Rank(id)
}

// lease returns the configured lease duration, or zero if the duration is unknown.
func (o *Options) lease() time.Duration {
	if o.Reporter.Lease == nil {
		return 0
	}
	return o.Reporter.Lease()
}

// others returns the announced state of the other members.
func (l *loop) others() []decide.Peer {
	var list []decide.Peer
	for _, m := range l.o.Consensus.Members().List {
		if m.ID == l.members.self {
			continue
		}
		a, age, ok := l.o.Peers.Get(m.ID, l.now)
		l.lead.heardFrom(m.ID, a.Boot)
		p := decide.Peer{ID: m.ID, Role: m.Role, Alive: ok && age < peers.AliveFor, Declined: l.lead.hasDeclined(m.ID, l.now)}
		if p.Alive {
			p.Electable = a.Electable
			p.Leaving = a.Leaving()
			p.Deprioritized = a.Deprioritized
			p.Gate = a.Member.Master || a.Draining
			p.Behind = a.Member.LagTransactions
			p.Near = a.Near
			p.Rank, p.ElectableIn = l.o.rank(m.ID), l.o.Peers.ElectableIn(m.ID, l.o.lease(), l.now)
			p.Rebuilding = slices.ContainsFunc(a.Member.Problems, func(p api.Problem) bool { return p.Name == problem.Rebuilding })
			p.Current = l.lead.epochAt != 0 && a.Counted >= l.lead.epochAt
		}
		p.Applied = l.requests.hasApplied(m.ID, a.Member.Log.Applied, p.Alive)
		list = append(list, p)
	}
	return list
}
