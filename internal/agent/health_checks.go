package agent

import (
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/failover/health"
	"github.com/phxsql/phxsql/internal/cluster/failover/runaway"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// healthChecks adds what the server's start has found to the problems that affect elections.
type healthChecks struct {
	*health.Checks
	server   *applier.Controls
	disk     *runaway.Disks
	searches *searchGuard
}

func (h healthChecks) Problems(passed time.Duration) []decide.Problem {
	problems := h.Checks.Problems(passed)
	if h.disk.Relieving() {
		problems = health.TolerateShortage(problems)
	}
	problems = append(problems, h.searches.Problems()...)
	if name, blocks := h.server.Keyring.Unreadable(), h.server.Keyring.Blocks(); name != nil || blocks {
		problems = append(problems, keyringProblem(name, blocks))
	}
	return problems
}

func keyringProblem(unreadable *table.Name, blocks bool) decide.Problem {
	reason := "the cluster has encrypted data, but this member's mysqld has no key for it"
	if unreadable != nil {
		reason = fmt.Sprintf("mysqld has no key for encrypted tables such as %v, and cannot read or change them", *unreadable)
	}
	if blocks {
		reason += "; this member cannot catch up or take over"
	}
	return decide.Problem{
		Name: problem.KeyringMissing, Deprioritized: true, Yield: true, Blocks: blocks, Reason: reason,
	}
}
