package control

import (
	"time"

	"github.com/phxsql/phxsql/internal/cluster/decide"
	"github.com/phxsql/phxsql/paxos"
)

const (
	handLimit  = 2 * time.Second  // how long a member has to take leadership that is offered
	declineFor = 10 * time.Second // how long one that did not is not asked again
)

// leadership is who leads, and how far the epoch of this node's own term has come.
type leadership struct {
	view      decide.Lead
	epoch     decide.Epoch
	candidacy decide.Candidacy // as it was last set

	term      paxos.Ballot // of this node; zero: it does not lead
	lapsedAt  time.Time    // when the lease of this term was first missed
	readyAt   paxos.Instance
	other     paxos.NodeID // the last other member that was known to lead
	otherAt   time.Time    // and when it last was, or was first seen not to
	epochAt   paxos.Instance
	chosenAt  time.Time // when the own epoch came back from the log
	handUntil time.Time
	declined  map[paxos.NodeID]time.Time
}

// begin forgets what belongs to the last term of this node. A zero term is none.
func (d *leadership) begin(term paxos.Ballot, now time.Time) {
	d.term, d.epochAt, d.readyAt, d.lapsedAt = term, 0, 0, now
	d.epoch.State, d.epoch.Own, d.view.HandingOver = decide.EpochNone, 0, 0
}

// see notes who leads. Ready and lease are those of this node, and count only if it is the
// one.
func (d *leadership) see(ld paxos.Leadership, ready, lease bool, now time.Time) {
	self := !ld.Term.IsZero()
	had, followed := d.view.Lease, d.view.Leader != 0 && !d.view.Self
	d.view.Leader, d.view.Self, d.view.Ready, d.view.Lease, d.view.Lapsed = ld.Leader, self, self && ready, self && lease, 0
	if ld.Leader != 0 && !self {
		d.other = ld.Leader
	}
	if !self && (ld.Leader != 0 || followed) {
		d.otherAt = now
	}
	switch {
	case d.view.Lease || !self:
	case had: // counted from now: this process itself may have been paused
		d.lapsedAt = now
	default:
		d.view.Lapsed = now.Sub(d.lapsedAt)
	}
	if h := d.view.HandingOver; h != 0 && now.After(d.handUntil) {
		d.view.HandingOver = 0
		d.declined[h] = now.Add(declineFor)
	}
}

// knowsAll reports that the journal, which has read through an instance, knows everything
// that was chosen before this term, so that the newest epoch it knows is the newest there is.
func (d *leadership) knowsAll(chosen func() paxos.Instance, read paxos.Instance) bool {
	if d.readyAt == 0 {
		d.readyAt = max(1, chosen())
	}
	return read >= d.readyAt
}

// readEpoch notes the newest epoch of the log, which was read through an instance. It
// reports true when the own one has come back from there just now.
func (d *leadership) readEpoch(read paxos.Instance, newest uint64, node paxos.NodeID, now time.Time) bool {
	d.epoch.Newest, d.epoch.Node = newest, node
	if d.epoch.State != decide.EpochProposed || d.epochAt == 0 || read < d.epochAt {
		return false
	}
	d.epoch.State, d.chosenAt = decide.EpochChosen, now
	return true
}

// propose notes that an epoch is proposed. While its fate is unknown it counts as that.
func (d *leadership) propose(number uint64) {
	d.epoch.State, d.epoch.Own, d.epochAt = decide.EpochProposed, number, 0
}

// waitsFor reports that the fate of an epoch that was proposed in a term is still unknown.
func (d *leadership) waitsFor(term paxos.Ballot, number uint64) bool {
	return term == d.term && d.epoch.State == decide.EpochProposed && d.epoch.Own == number
}

// placed notes where the own epoch stands; refused, that it was not taken and may be proposed
// again.
func (d *leadership) placed(at paxos.Instance) { d.epochAt = at }
func (d *leadership) refused()                 { d.epoch.State = decide.EpochNone }

// spend ends the own epoch: only a new one tells what was chosen of what was proposed under it.
func (d *leadership) spend() {
	if d.epoch.State == decide.EpochChosen {
		d.epoch.State = decide.EpochSpent
	}
}

// offer notes that leadership is offered to a member until a time.
func (d *leadership) offer(to paxos.NodeID, until time.Time) {
	d.view.HandingOver, d.handUntil = to, until
}

// hasDeclined reports that a member did not take leadership a short while ago.
func (d *leadership) hasDeclined(id paxos.NodeID, now time.Time) bool {
	return now.Before(d.declined[id])
}

func (d *leadership) stand(c decide.Candidacy) { d.candidacy = c }
