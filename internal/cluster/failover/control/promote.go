package control

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// electionTimeout is how long a forced promotion waits for this node to become the leader. Without
// the limit, the promotion could take effect much later, when a better candidate may have returned.
const electionTimeout = 30 * time.Second

const cannotApplyHint = "restart the old master, promote another member, or restore a backup"

// promotion is an operator's request to promote this node although it is ineligible.
type promotion struct {
	risk     string // why the node is ineligible
	deadline time.Time
	answer   chan error // capacity 1
}

// Promote makes this node the master although it is ineligible, that is, its data differs or is
// unverified. This is allowed only if no other member can become the master. The result risk says
// why the node was ineligible. If confirm is false, Promote changes nothing and returns an error
// that explains the risk. The promotion continues even if ctx ends.
func (c *Control) Promote(ctx context.Context, confirm bool) (risk string, err error) {
	p := &promotion{answer: make(chan error, 1)}
	if err := c.l.ask(ctx, func() { c.l.promote(p, confirm) }); err != nil {
		return "", err
	}
	select {
	case err := <-p.answer:
		return p.risk, err
	case <-c.l.done:
		return "", ErrStopped
	case <-ctx.Done():
		return "", api.Unavailable("promotion_pending", "the member is not the master yet",
			"the promotion continues; 'phxsql status' shows what it is waiting for")
	}
}

func (l *loop) promote(p *promotion, confirm bool) {
	l.refresh(time.Now())
	v := l.view()
	p.risk, p.deadline = v.Ineligible(), l.now.Add(electionTimeout)
	if refusal := l.refusePromotion(&v, confirm); refusal != nil {
		p.answer <- refusal
		return
	}
	l.log.Warn("promotion forced by an operator", telemetry.KeyReason, p.risk)
	l.requests.promote(p)
	l.data.accept()
	if l.work.busy == decide.KindFetchCopy {
		l.work.abort()
	}
}

func (l *loop) refusePromotion(v *decide.View, confirm bool) *api.Error {
	const seeStatus = "see the problems of the members in 'phxsql status'"
	switch {
	case !v.Member || v.Role != paxos.Voter:
		return api.Refused("target_not_voter", "the member cannot lead: it is a witness or a learner", "specify a voting member")
	case v.Replaceable() || v.Gate == decide.GateOpen:
		return api.Refused("eligible_member", "the cluster has a master, or a member that can become the master automatically",
			"to choose the master, use 'phxsql switchover'")
	case l.requests.promotion != nil:
		return api.Refused("busy", "the member is already being promoted", seeStatus)
	case l.server.cannotApply():
		return api.Refused("target_not_able", "the member cannot apply the log to its rows: "+v.Engine.ReplicaError, cannotApplyHint)
	case v.Ineligible() == "":
		return api.Refused("target_eligible", "the member's data does not prevent its promotion", seeStatus)
	case v.Engine.State != decide.EngineRunning || v.Engine.Errant != "" || v.Rebuild.Ready:
		return api.Refused("target_not_able", "the member's server is not running, has errant transactions, or is switching to a clone", seeStatus)
	case !confirm:
		return api.Refused("confirmation_required",
			"the member is ineligible: "+v.Ineligible()+
				". If it is promoted, its rows replace those of all other members, and acknowledged changes may be lost",
			"start a member with correct data instead, or repeat the command with --accept data_loss")
	}
	return nil
}

// refreshPromotion cancels a pending forced promotion that no longer applies.
func (l *loop) refreshPromotion() {
	p := l.requests.promotion
	if p == nil || l.server.view.Dirty {
		return
	}
	others := decide.View{Peers: l.members.peers}
	switch {
	case others.Replaceable():
		l.endPromotion(api.Refused("eligible_member", "another member has become eligible as the master", "see 'phxsql status'"))
	case !l.data.accepted:
		l.endPromotion(api.Refused("target_not_able", "the state of the member's data has changed", "see its problems in 'phxsql status'"))
	case l.server.cannotApply():
		l.endPromotion(api.Refused("target_not_able", "the member cannot apply the log to its rows: "+l.server.view.ReplicaError, cannotApplyHint))
	case l.lead.view.Self:
		p.deadline = l.now.Add(electionTimeout)
	case l.now.After(p.deadline):
		l.endPromotion(api.Unavailable("not_elected", "the member was not elected",
			"a majority of the members must be up, and the member must be replicating; see 'phxsql status'"))
	}
}

// promoted records that a forced promotion has taken effect.
func (l *loop) promoted() {
	if p := l.requests.promotion; p != nil {
		l.report.record(events.Event{Kind: events.Promoted, Epoch: l.lead.epoch.Own, Reason: "an operator has promoted this member although " + p.risk})
		l.endPromotion(nil)
	}
}

func (l *loop) endPromotion(err error) {
	l.requests.promotion.answer <- err
	l.requests.promote(nil)
	l.data.withdraw()
}

func (p *requests) promote(to *promotion) { p.promotion = to }

// accept records that an operator has accepted this node's data by forcing its promotion. If the
// data was due to be rebuilt because it differs from the master's, that rebuild is canceled.
func (d *data) accept() {
	d.accepted = true
	if d.differs {
		d.unrepairable, d.gap = d.difference(), ""
		d.postpone()
	}
}

func (d *data) withdraw() { d.accepted = false }
