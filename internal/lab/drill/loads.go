package drill

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// These constants throttle the workloads, because the same machine also runs the cluster.
const (
	setPace           = 12 * time.Millisecond
	registersLifetime = 8 * time.Second
	registersPause    = 90 * time.Millisecond
	registersPorts    = 5  // clients per port
	registersIdle     = 10 // idle clients per port
)

// startSet starts the "set" workload, which inserts single rows. It adapts the type Workload to the
// Load interface.
func startSet(ctx context.Context, s Env) (Load, error) {
	w, err := startWorkload(ctx, &Workload{target: s.Target, rec: s.Rec, pace: setPace, pacer: s.Pace})
	return (*setLoad)(w), err
}

type setLoad Workload

// Stop ends the writers.
func (l *setLoad) Stop() { (*Workload)(l).Stop() }

// Check verifies every row on every node.
func (l *setLoad) Check(ctx context.Context) (Finding, error) {
	w := (*Workload)(l)
	f := Finding{Load: "set", Acked: w.Count(Acknowledged),
		Summary: fmt.Sprintf("%d inserts acknowledged, %d refused, %d unknown", w.Count(Acknowledged), w.Count(Refused), w.Count(Unknown))}
	for _, p := range w.target.Ports() {
		present, err := rowIDs(ctx, w.target, p.RO)
		if err != nil {
			return f, err
		}
		w.mu.Lock()
		f.Violations = append(f.Violations, checkSet(p.Node, "rows", w.outcomes, present)...)
		w.mu.Unlock()
	}
	return f, nil
}

// checkSet compares the recorded outcome of each insert with the row IDs that exist on a node, and
// returns the violations.
func checkSet(node int, what string, outcomes map[int64]Outcome, present map[int64]bool) []string {
	found := map[string][]int64{}
	for id, o := range outcomes {
		switch {
		case o == Acknowledged && !present[id]:
			found[lostRows] = append(found[lostRows], id)
		case o == Refused && present[id]:
			found[ghostRows] = append(found[ghostRows], id)
		}
	}
	for id := range present {
		if outcomes[id] == 0 {
			found[unexpectedRows] = append(found[unexpectedRows], id)
		}
	}
	return formatViolations(node, what, found)
}

// Kinds of violations for rows.
const (
	lostRows       = "acknowledged but missing"
	ghostRows      = "refused but present"
	unexpectedRows = "present but never written"
)

// formatViolations formats a node's violations, one line per kind.
func formatViolations(node int, what string, found map[string][]int64) []string {
	var violations []string
	for _, how := range slices.Sorted(maps.Keys(found)) {
		ids := found[how]
		slices.Sort(ids)
		violations = append(violations, fmt.Sprintf("node %d: %d %s are %s, such as %v", node, len(ids), what, how, ids[:min(5, len(ids))]))
	}
	return violations
}

// startRegisters starts the Registers workload, and adapts it to the Load interface.
func startRegisters(ctx context.Context, s Env) (Load, error) {
	r, err := startRegistersOf(ctx, &Registers{target: s.Target, random: s.random("registers"), rec: s.Rec, dir: s.Dir,
		lifetime: registersLifetime, pause: registersPause, pacer: s.Pace, idleClients: registersIdle, staleReads: s.StaleReads}, registersPorts)
	if err != nil {
		return nil, err
	}
	return registersLoad{r}, nil
}

type registersLoad struct{ *Registers }

// Check checks that the history is linearizable.
func (l registersLoad) Check(context.Context) (Finding, error) {
	n, unknown := l.Counts()
	f := Finding{Load: "registers", Acked: n - unknown,
		Summary: fmt.Sprintf("%d operations, %d with an unknown outcome; %d reads on connections that were opened before a failover; "+
			"%d reads on splitting ports, and %d on read-only ports",
			n, unknown, l.staleReadProbes, l.SplitReads(), l.ReadOnlyReads())}
	err := l.Verify()
	switch {
	case err != nil && l.staleReads:
		f.Notes = append(f.Notes, staleNote+": "+err.Error())
	case err != nil:
		f.Violations = append(f.Violations, err.Error())
	}
	return f, nil
}
