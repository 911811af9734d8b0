package consistency

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// callDiffers is the peer call that tells a member that its data differs from the master's. The member sends an
// empty response once it has recorded the difference on disk and stopped serving reads.
var callDiffers = peers.Declare[differsRequest, peers.Nothing]("audit_differs")

type differsRequest struct {
	Findings []finding `json:"findings"`
}

// Eligibility keeps a member out of service while the member's data is known to differ from the
// master's, and returns the member to service after the repair. It is safe for concurrent use.
type Eligibility struct {
	a            *Checker
	findings     findings
	overwritten  overwritten
	recheckWaits atomic.Pointer[string]
}

// Differences describes how this member's data is known to differ from the master's, or returns ""
// if no difference is known. It does not block.
//
// The parameter master says whether another member is the master. If so, the result also includes
// disputed tables. These are tables in which the followers matched each other, but not this member,
// while this member was the master.
func (e *Eligibility) Differences(master bool) string {
	list := e.findings.where(func(f finding) bool { return master || differs(f) })
	if len(list) == 0 {
		return ""
	}
	return "its data differs from the master's in " + summary(list)
}

// Authoritative is called if this member becomes the master although some of its tables differed
// from the old master's. This member's rows now count as correct, so the other members may be
// wrong. Authoritative therefore schedules a comparison of the differing tables on all other
// members, including members that are down and return later. It does not block.
func (e *Eligibility) Authoritative() {
	for _, f := range e.findings.remove(differs) {
		e.a.soon.Store(true)
		if f.Table != allTables {
			e.a.altered.retry([]Table{f.Table}, time.Now())
		}
	}
	e.overwritten.finish()
}

// Replaced discards all recorded differences, because the server's data has been replaced.
func (e *Eligibility) Replaced() {
	e.findings.remove(func(finding) bool { return true })
	e.overwritten.finish()
	e.saveFindings()
}

func (e *Eligibility) saveFindings() {
	if err := e.findings.save(); err != nil {
		e.a.o.Logger.Warn("differing tables not stored", telemetry.KeyError, err)
	}
}

// withdraw records differing tables and takes this member out of service. When it returns nil, the
// record is durable and the read-only port is closed.
func (e *Eligibility) withdraw(ctx context.Context, list ...finding) error {
	if e.a.o.State().Master {
		return api.Refused("is_master", "this node is the master, whose data is authoritative", "")
	}
	var added []finding
	for _, f := range list {
		f.Disputed = false
		if e.findings.add(f) {
			added = append(added, f)
		}
	}
	if len(added) > 0 {
		reason := "its data differs from the master's in " + summary(added)
		e.a.o.Logger.Warn("member is out of service", telemetry.KeyReason, reason)
		e.a.o.Record(events.Event{Kind: events.Ineligible, Cause: events.CauseDiverged,
			Reason: reason + "; it serves no reads and is not promoted until it has been repaired"})
	}
	if err := e.findings.save(); err != nil {
		return err
	}
	return e.a.o.Enforce(ctx)
}

// MarkUnverified durably records that any table of this member may differ from the master's, and
// takes the member out of service.
func (e *Eligibility) MarkUnverified(ctx context.Context, reason string) error {
	return e.withdraw(ctx, finding{Table: allTables, Reason: reason})
}

func (e *Eligibility) onDiffers(ctx context.Context, _ paxos.NodeID, req differsRequest) (peers.Nothing, error) {
	return peers.Nothing{}, e.withdraw(ctx, req.Findings...)
}

// announce tells each differing member which of its tables differ, so that the member goes out of
// service. Safety does not depend on this call, which can fail. A member also goes out of service
// by itself before it repairs a row.
func (p *checkRun) announce(ctx context.Context, verdicts []Verdict) {
	reason := "found by a consistency check"
	if p.afterStatement {
		reason = "found after a DDL or account statement"
	}
	for _, v := range verdicts {
		var req differsRequest
		for _, chunk := range v.Where {
			if !slices.ContainsFunc(req.Findings, func(f finding) bool { return f.Table == chunk.Table }) {
				req.Findings = append(req.Findings, finding{Table: chunk.Table, Reason: reason, Explained: p.explained(chunk.Table)})
			}
		}
		ctx, cancel := context.WithTimeout(ctx, prepareLimit)
		err := callDiffers.Call(ctx, p.a.o.Peers, v.Node, req, nil)
		cancel()
		if err != nil {
			p.a.o.Logger.Info("cannot notify the member of its differences", telemetry.KeyMember, uint64(v.Node), telemetry.KeyError, err)
		}
	}
}

// repairing returns an error if the given member is out of service for a repair, and nil otherwise.
func repairing(members *peers.Peers, node paxos.NodeID) *api.Error {
	if an, alive := members.Alive(node); !alive || !an.Repairing {
		return nil
	}
	return api.Refused("target_not_able", fmt.Sprintf("node %d is being repaired", node), "retry when 'phxsql status' no longer reports rows_differ for it")
}

// awaitRepaired waits until the members that were repaired during a check are back in service. It
// gives up after SettleLimit.
func awaitRepaired(ctx context.Context, members *peers.Peers, found []api.AuditDivergence) {
	ctx, cancel := context.WithTimeout(ctx, SettleLimit)
	defer cancel()
	pending := func(d api.AuditDivergence) bool {
		return d.Repaired > 0 && d.Failed == "" && repairing(members, d.Node) != nil
	}
	_ = retry.Until(ctx, settlePoll, func() bool { return !slices.ContainsFunc(found, pending) })
}
