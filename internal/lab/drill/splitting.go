package drill

import (
	"fmt"
	"slices"
)

// SplitResult summarizes a drill's results for the splitting ports, which send writes to the master
// and may send reads to followers.
type SplitResult struct {
	// Reads counts the reads on all splitting ports, and FollowerReads counts the reads that
	// followers served. The drill polls the nodes for these counts. If a node is killed, its reads
	// since the last poll are not counted.
	Reads         uint64 `json:"reads"`
	FollowerReads uint64 `json:"follower_reads"`
	// FollowerFaults counts the faults for which the drill has checked this guarantee: a fault that
	// affects only one follower causes no error on the splitting ports of the other nodes.
	FollowerFaults int `json:"follower_faults"`
}

// String summarizes the result in one line.
func (s SplitResult) String() string {
	return fmt.Sprintf("splitting ports: followers served %d of %d reads; %d faults of a follower were checked for client errors",
		s.FollowerReads, s.Reads, s.FollowerFaults)
}

// clientError is a failed operation of the "registers" workload. Its times are measured with the
// Recorder's clock.
type clientError struct {
	node  int
	split bool // the port is a splitting port, and not a read-write port
	// The connection broke between these two times: previous is when the client's previous
	// operation ended, and at is when the error occurred.
	previous, at int64
	err          error
}

// noteOutcome records when a client's operation ended, and the operation's error, if any.
// checkFollowerFaults uses these records. The caller must hold mu.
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

// checkFollowerFaults checks that a fault of a single follower has caused no error on the splitting
// port of another node. It skips a fault if the master was affected too, as can happen on a busy
// machine. The master counts as affected if its state changed, for example to demoting, or if its
// read-write port returned an error.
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
		// Keep only the errors that this fault can have caused. Ignore an error if the client had
		// not used its connection since an earlier fault, or since a node changed its state,
		// because that earlier event may have broken the connection.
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
