package drill

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"time"
)

// DefaultSessions is the default number of idle sessions of the workload "pool".
const DefaultSessions = 60

// poolWatchPause is the maximum time between two statements of the client that watches a node.
const poolWatchPause = 400 * time.Millisecond

// poolLoad is the workload "pool". Its sessions are idle during a fault, and are checked after it.
// One more client watches each node, and starts a storm of reconnections when its statement fails.
type poolLoad struct {
	*clientGroup
	pool *Pool

	checked, lost, switchovers int
	violations                 []string
}

func startPool(ctx context.Context, s Env) (Load, error) {
	opening, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	pool, err := OpenPool(opening, s.Target, cmp.Or(s.Sessions, DefaultSessions))
	if err != nil {
		return nil, err
	}
	l := &poolLoad{clientGroup: newClientGroup(ctx), pool: pool}
	for _, addr := range pool.addrs {
		if err := l.client(s, addr, schema, poolWatchPause, func(conn *sql.Conn) error { return l.watch(conn, addr) }); err != nil {
			l.Stop()
			pool.Close()
			return nil, err
		}
	}
	return l, nil
}

func (l *poolLoad) watch(conn *sql.Conn, addr string) error {
	ctx, cancel := context.WithTimeout(l.ctx, writeTimeout)
	defer cancel()
	_, err := conn.ExecContext(ctx, "DO 1")
	if err != nil && l.ctx.Err() == nil {
		_ = l.pool.Storm(l.ctx, addr) // it fails only when the workload stops
	}
	return err
}

// afterFaults checks the sessions when the cluster has recovered from a series of faults, and
// replaces those that were lost.
func (l *poolLoad) afterFaults(ctx context.Context, faults []FaultRecord) error {
	l.note(l.pool.Check(ctx), faults)
	return l.pool.Spread(ctx, l.pool.addrs...)
}

// note records a report. No session may ever have a wrong state, and a planned switchover that
// overlaps with no other fault may lose none. That includes the one in a rolling restart of mysqld.
func (l *poolLoad) note(r PoolReport, faults []FaultRecord) {
	l.checked += r.Checked
	l.lost += len(r.Lost)
	when := "at the end"
	if len(faults) > 0 {
		when = fmt.Sprintf("after fault %d", faults[len(faults)-1].N)
	}
	if len(r.Damaged) > 0 {
		l.violations = append(l.violations, fmt.Sprintf("%s, %d sessions had a wrong state, such as %v", when, len(r.Damaged), r.Damaged[0]))
	}
	if len(faults) != 1 || (faults[0].Kind != "switchover" && faults[0].Kind != kindRestartServers) {
		return
	}
	l.switchovers++
	if len(r.Lost) > 0 {
		l.violations = append(l.violations, fmt.Sprintf("%s, a planned switchover, %d sessions were lost, such as %v", when, len(r.Lost), r.Lost[0]))
	}
}

// Check checks the sessions once more, and closes them.
func (l *poolLoad) Check(ctx context.Context) (Finding, error) {
	defer l.pool.Close()
	l.note(l.pool.Check(ctx), nil)
	summary := fmt.Sprintf("%d idle sessions, %d checks of their state, %d reconnections; %d planned switchovers were checked for lost sessions",
		len(l.pool.sessions), l.checked, l.lost, l.switchovers)
	return Finding{Load: "pool", Acked: l.checked - l.lost, Summary: summary, Violations: l.violations}, nil
}

// checkPools checks the pooled sessions after the cluster has recovered from the given faults. It
// returns false if they cannot connect again.
func (r *run) checkPools(ctx context.Context, faults []FaultRecord) bool {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	for _, l := range r.loads {
		if pool, ok := l.(*poolLoad); ok {
			if err := pool.afterFaults(ctx, faults); err != nil {
				r.violation("after fault %d: %v", len(r.verdict.Faults), err)
				return false
			}
		}
	}
	return true
}
