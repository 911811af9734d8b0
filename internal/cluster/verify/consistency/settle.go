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

// SettleLimit is how long a planned switchover waits for altered tables to be compared.
const SettleLimit = 30 * time.Second

// UnverifiedName is the name of the error that is returned if a switchover must wait, because an
// altered table has not been compared yet.
const UnverifiedName = "altered_table_unverified"

const settlePoll = 10 * time.Millisecond

// AwaitSwitchoverTarget waits until the target of a planned switchover is ready: it is not being
// repaired, and it matches the master in all recently altered tables. This matters because the
// target's rows count as correct after the switchover. The method returns the target, or an error
// at the deadline.
//
// A target of 0 means any member. The method then returns 0 if all candidates are ready, and the ID
// of a ready candidate if only some are.
func (a *Checker) AwaitSwitchoverTarget(ctx context.Context, to paxos.NodeID, deadline time.Time) (paxos.NodeID, error) {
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

// readyTarget checks, without waiting, that the target of a switchover is not being repaired and
// matches the master in all recently altered tables. Other problems, such as a target that is down,
// are left for the switchover itself to report.
func (a *Checker) readyTarget(to paxos.NodeID) (paxos.NodeID, *api.Error) {
	if !a.o.State().Master {
		return to, nil
	}
	var refusal *api.Error
	var ready []paxos.NodeID
	for _, m := range a.o.Membership.Members().List {
		if m.Role != paxos.Voter || m.ID == a.o.Self || !a.alive(m.ID) || (to != 0 && m.ID != to) {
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

// Unverified is called on the master. It returns an error if a table was altered, and the given
// member's copy of the table is not yet known to match the master's. It does not block, even during
// a switchover.
func (a *Checker) Unverified(node paxos.NodeID) *api.Error {
	what := a.altered.unverified(node)
	if what == "" || !a.o.Settings().Enabled || !a.o.Readable() || a.o.State().Unverified {
		return nil
	}
	return api.Refused(UnverifiedName, fmt.Sprintf("node %d may have values that differ from the master's in the altered table %s", node, what),
		"the comparison continues; try again later, or accept the risk with 'phxsql config set audit.enabled false'")
}
