package consistency

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// SettleLimit is how long a planned switchover waits for altered tables.
const SettleLimit = 30 * time.Second

// UnverifiedName is the name of the error that refuses a switchover because of an altered table.
const UnverifiedName = "altered_table_unverified"

const settlePoll = 10 * time.Millisecond

// Settle waits until the target of a planned switchover is ready: it is not being repaired, and it
// has the master's values in all altered tables. This matters because the target's values become
// authoritative. Settle returns the target, or an error at the deadline. Target 0 means any member;
// if only some members are ready, Settle then chooses one of them.
func (a *Auditor) Settle(ctx context.Context, to paxos.NodeID, deadline time.Time) (paxos.NodeID, error) {
	target, refusal := a.readyTarget(to)
	if refusal == nil {
		return target, nil
	}
	defer a.altered.prioritize()()
	for refusal != nil && time.Now().Before(deadline) {
		if err := retry.Sleep(ctx, settlePoll); err != nil {
			return 0, err
		}
		target, refusal = a.readyTarget(to)
	}
	if refusal != nil {
		return 0, refusal
	}
	return target, nil
}

// readyTarget checks once whether the target is ready; see Settle. It does not reject requests that
// are invalid for other reasons, because the switchover does that.
func (a *Auditor) readyTarget(to paxos.NodeID) (paxos.NodeID, *api.Error) {
	if !a.o.State().Master {
		return to, nil
	}
	var refusal *api.Error
	var ready []paxos.NodeID
	for _, m := range a.o.Membership.Members().List {
		if m.Role != paxos.Voter || m.ID == a.o.Self || !a.alive(m.ID) || to != 0 && m.ID != to {
			continue
		}
		if r := cmp.Or(a.Unverified(m.ID), repairing(a.o.Peers, m.ID)); r != nil {
			refusal = r
		} else {
			ready = append(ready, m.ID)
		}
	}
	switch {
	case refusal == nil:
		return to, nil
	case len(ready) > 0:
		return slices.Min(ready), nil
	}
	return 0, refusal
}

// Unverified returns a refusal if a member's values in an altered table may differ from this
// master's. It does not block, even during a switchover.
func (a *Auditor) Unverified(node paxos.NodeID) *api.Error {
	what := a.altered.unverified(node)
	if what == "" || !a.o.Settings().Enabled || !a.o.Readable() || a.o.State().Unproved {
		return nil
	}
	return api.Refused(UnverifiedName, fmt.Sprintf("node %d may have values that differ from the master's in the altered table %s", node, what),
		"the comparison continues; try again later, or accept the risk with 'phxsql config set audit.enabled false'")
}
