package control

import (
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// Service records which master last accepted writes, and until when. It is zero if this process has
// not known any master yet.
type Service struct {
	Master paxos.NodeID
	Epoch  uint64
	Until  time.Time
}

// outage tracks how long the cluster has accepted no writes. Unlike the timeline of a promotion, an
// outage can span several elections.
type outage struct {
	active bool // no master is known to accept writes now
	// own is the last time that this node itself saw a master accept writes. The node announces
	// only this observation to its peers. It does not pass on what other members have announced.
	// Times are sent as ages ("2 s ago"), so each forwarding would shift a time by the delay of the
	// message.
	own    Service
	latest Service // the last time that any member saw a master accept writes; can be later than this node's observation, after a partition or restart
	boot   string  // the master's boot ID, if the master is another member
	// announced is when the master last announced that it accepts writes, if the master is another member.
	announced time.Time
}

// served records that a master is accepting writes.
func (o *outage) served(master paxos.NodeID, epoch uint64, now time.Time) {
	o.active, o.own = false, Service{master, epoch, now}
	o.latest = o.own
}

// interrupted records that no master is accepting writes. If this begins a new outage, the outage
// is backdated by the first argument, which is how long the failure went unnoticed.
func (o *outage) interrupted(unnoticed time.Duration, now time.Time) {
	if !o.active && o.own.Master != 0 {
		// Determine when the outage began. The control loop wakes on every change, so normally the
		// outage began just now. If the loop last saw the master several ticks ago, however, this
		// process must have been suspended, and the outage is counted from that last observation.
		if now.Sub(o.own.Until) < 4*tickSteady {
			o.own.Until = now
		}
		o.own.Until = o.own.Until.Add(-unnoticed)
	}
	o.active, o.latest = true, o.own
}

// hear processes another member's announcement of an outage, which was received at the given time.
// If that member has seen a master accept writes later than o.latest, hear updates o.latest.
func (o *outage) hear(said *peers.Outage, at time.Time) {
	if said == nil {
		return
	}
	if until := at.Add(-said.Duration); until.After(o.latest.Until) {
		o.latest = Service{said.Master, said.Epoch, until}
	}
}

// refresh checks whether any member accepts writes.
func (o *outage) refresh(opt *Options, lead *leadership, gate decide.Gate, importWatch decide.ImportState, now time.Time) {
	if importWatch != decide.ImportNone { // the cluster replicates from an external server and needs no master
		*o = outage{}
		return
	}
	if gate == decide.GateOpen && lead.view.Lease {
		o.served(opt.Self, lead.epoch.Own, now)
		o.boot, o.announced = "", time.Time{}
		return
	}
	leader, age, _ := opt.Peers.Get(lead.view.Leader, now)
	if leader.Member.Master && leader.Member.Epoch >= lead.epoch.Newest && age < peers.AliveFor+opt.lease() {
		o.served(lead.view.Leader, leader.Member.Epoch, now)
		o.boot, o.announced = leader.Boot, now.Add(-age)
		return
	}
	// Estimate how long the outage went unnoticed. A failed master remains the leader until its
	// lease expires, so after a failure the outage is backdated by one lease period. There are two
	// signs that the master failed instead of stepping down: its last announcement still calls it
	// the master, or its process has restarted (it has a new boot ID).
	last, _, _ := opt.Peers.Get(o.own.Master, now)
	crashed := !o.active && o.boot != "" && last.Boot != o.boot
	if crashed && lead.view.Leader == o.own.Master && lead.epoch.Newest == o.own.Epoch {
		o.own.Until = now
		return
	}
	var unnoticed time.Duration
	if (crashed || last.Member.Master) && !opt.Consensus.Leadership().Given {
		unnoticed = opt.lease()
	}
	o.interrupted(unnoticed, now)
	for _, m := range opt.Consensus.Members().List {
		if a, age, ok := opt.Peers.Get(m.ID, now); ok {
			o.hear(a.Outage, now.Add(-age))
		}
	}
}

// AnnouncedOutage returns the outage that this node announces to the other members, or nil if there
// is no outage to announce.
func (s *Snapshot) AnnouncedOutage(now time.Time) *peers.Outage {
	if !s.outage.active || s.outage.own.Master == 0 {
		return nil
	}
	own := s.outage.own
	return &peers.Outage{Master: own.Master, Epoch: own.Epoch, Duration: now.Sub(own.Until)}
}

// LastService returns the last moment at which a master accepted writes, as far as any member
// knows. A master that has failed counts as accepting writes until its lease expires. Until then,
// the method Unconfirmed returns the time of that master's last announcement.
func (s *Snapshot) LastService() Service { return s.outage.latest }

// Unconfirmed returns the time at which the most recent master last announced that it accepts
// writes. If that master has failed and the control loop has not noticed yet, this time is the best
// estimate for the start of the outage. The result ok is false if the loop has detected an outage,
// or if the most recent master is this node.
func (s *Snapshot) Unconfirmed() (announced time.Time, ok bool) {
	return s.outage.announced, !s.outage.active && !s.outage.announced.IsZero()
}
