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

// AwaitVerified waits until one of the candidates of a planned switchover is not being repaired, and matches the
// master in all recently altered tables. This matters because the target's rows count as correct after the
// switchover. The method returns the candidates that are still unverified, or an error at the deadline. A candidate
// that fails meanwhile is left for the switchover to report.
func (a *Checker) AwaitVerified(ctx context.Context, candidates []paxos.NodeID, deadline time.Time) (unverified []paxos.NodeID, err error) {
	defer a.altered.prioritize()()
	var refusal *api.Error
	found, err := retry.Within(ctx, time.Until(deadline), settlePoll, func() (bool, error) {
		alive := slices.DeleteFunc(slices.Clone(candidates), func(id paxos.NodeID) bool { return !a.alive(id) })
		unverified = slices.DeleteFunc(alive, func(id paxos.NodeID) bool {
			refusal = cmp.Or(a.Unverified(id), repairing(a.o.Peers, id))
			return refusal == nil
		})
		return len(alive) == 0 || len(unverified) < len(alive) || !a.o.State().Master, nil
	})
	if err == nil && !found {
		return nil, refusal
	}
	return unverified, err
}

// Unverified is called on the master. It returns an error if a table was altered, and the given
// member's copy of the table is not yet known to match the master's. It does not block, even during
// a switchover.
func (a *Checker) Unverified(node paxos.NodeID) *api.Error {
	what := a.altered.unverified(node)
	if what == "" || !a.o.Settings().Enabled || a.o.State().Unverified {
		return nil
	}
	return api.Refused(UnverifiedName, fmt.Sprintf("node %d may have values that differ from the master's in the altered table %s", node, what),
		"the comparison continues; try again later, or accept the risk with 'phxsql config set audit.enabled false'")
}
