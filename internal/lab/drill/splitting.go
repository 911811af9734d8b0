package drill

import (
	"fmt"
	"slices"
)

// SplitResult summarizes what a drill has seen on the splitting ports.
type SplitResult struct {
	// Reads and FollowerReads are the nodes' own counts. They lack the last seconds of a killed node.
	Reads         uint64 `json:"reads"`
	FollowerReads uint64 `json:"follower_reads"`
	// FollowerFaults is the number of faults during which no client was allowed to get an error.
	FollowerFaults int `json:"follower_faults"`
}

// String summarizes the result in one line.
func (s SplitResult) String() string {
	return fmt.Sprintf("splitting ports: followers served %d of %d reads; %d faults of a follower were checked for client errors",
		s.FollowerReads, s.Reads, s.FollowerFaults)
}

// clientError is an operation of the workload "registers" that has failed. Times are those of the Recorder.
type clientError struct {
	node  int
	split bool // the port is a splitting port, and not a read-write port
	// previous is the end of the client's previous operation. The connection worked at that time, or was
	// opened later.
	previous, at int64
	err          error
}

// noteOutcome records the end of an operation for checkFollowerFaults. The caller holds mu.
func (r *Registers) noteOutcome(port string, client int, err error) {
	now := r.rec.Now()
	for _, p := range r.ports {
		if err != nil && (port == p.RW || port == p.Split) {
			r.failed = append(r.failed, clientError{node: p.Node, split: port == p.Split, previous: r.lastOperation[client], at: now, err: err})
		}
	}
	r.lastOperation[client] = now
}

// checkSplitting adds the result of the splitting ports to the verdict. The workloads must be stopped.
func (r *run) checkSplitting() {
	result := &r.verdict.Split
	result.Reads, result.FollowerReads = r.watch.splitReads()
	for _, l := range r.loads {
		if registers, ok := l.(registersLoad); ok {
			var violations []string
			result.FollowerFaults, violations = checkFollowerFaults(r.verdict.Faults, r.watch.Changes(), registers.failed)
			for _, text := range violations {
				r.violation("%s", text)
			}
		}
	}
}

// checkFollowerFaults checks that a fault of a single follower has caused no error on the splitting port
// of another node. It skips a fault if the master was disturbed too, as can happen on a busy machine:
// its state has changed, or its read-write port has returned an error.
func checkFollowerFaults(faults []FaultRecord, changes []Change, failed []clientError) (checked int, violations []string) {
	lastChange := func(node int, until int64) (at int64) {
		for _, c := range changes {
			if c.Node == node && c.At <= until {
				at = max(at, c.At)
			}
		}
		return at
	}
	var repaired int64 // the end of the previous fault
	for _, f := range faults {
		// A connection that an earlier event has broken fails when it is next used.
		during := slices.DeleteFunc(slices.Clone(failed), func(e clientError) bool {
			return e.at < f.InjectedAt || e.at > f.HealthyAt ||
				e.previous < max(repaired, lastChange(f.Master, f.InjectedAt), lastChange(e.node, f.InjectedAt))
		})
		repaired = f.RepairedAt
		if f.Follower == 0 || f.HealthyAt == 0 || lastChange(f.Master, f.HealthyAt) > f.InjectedAt ||
			slices.ContainsFunc(during, func(e clientError) bool { return e.node == f.Master && !e.split }) {
			continue
		}
		checked++
		if during = slices.DeleteFunc(during, func(e clientError) bool { return !e.split || e.node == f.Follower }); len(during) > 0 {
			violations = append(violations, fmt.Sprintf(
				"fault %d: %s (node %d): %d operations on other nodes' splitting ports failed, the first on node %d: %v",
				f.N, f.Text, f.Follower, len(during), during[0].node, during[0].err))
		}
	}
	return checked, violations
}
