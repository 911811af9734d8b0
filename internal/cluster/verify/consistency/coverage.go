package consistency

import (
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/paxos"
)

// maxSkipped limits the length of a result's list of skipped objects, because the result must fit
// into one message.
const maxSkipped = 1000

// noResult returns a result in which every checksum is unknown. It is used for a member that
// agreed to take part in a comparison round, but then returned no checksums.
func noResult(node paxos.NodeID, chunks int, err error) Result {
	return Result{Node: node, Sums: slices.Repeat([]Sum{{Unknown: fmt.Sprintf("no checksums were returned: %v", err)}}, chunks)}
}

// unknown returns the positions, in the slice chunks, of the chunks that must be retried because a
// member returned no checksum. A missing checksum does not count if the member's release or MySQL
// version cannot compare the chunk.
func unknown(chunks []Chunk, results []Result) (at []int) {
	for i := range chunks {
		if slices.ContainsFunc(results, func(r Result) bool { return r.Sums[i].Unknown != "" && !r.Sums[i].unsupported() }) {
			at = append(at, i)
		}
	}
	return at
}

// merge copies the checksums from a retry (later) into the results of the original round. The retry
// covered only the chunks whose indexes are listed in at. If a member missed the retry, its
// checksums for these chunks become unknown, because checksums from different rounds are not
// comparable.
func merge(results, later []Result, at []int) {
	for n := range results {
		r, again := &results[n], noResult(results[n].Node, len(at), errNotReached)
		if k := slices.IndexFunc(later, func(l Result) bool { return l.Node == r.Node }); k >= 0 {
			again = later[k]
		}
		for from, to := range at {
			r.Sums[to] = again.Sums[from]
			delete(r.Named, to)
			if names, ok := again.Named[from]; ok {
				if r.Named == nil {
					r.Named = map[int][]Named{}
				}
				r.Named[to] = names
			}
		}
	}
}

// requireCompared applies only to a check that verifies a member's new data, and returns nil in
// other checks. It prevents the data from counting as verified although a table was skipped. It
// returns an error in these cases, and the member then requests the verification again:
//
//   - A metadata lock or DDL kept any member from computing a checksum.
//   - The member with the new data cannot read rows or indexes that another member can read.
func (p *checkRun) requireCompared(chunks []Chunk, results []Result) error {
	if p.verifying == 0 {
		return nil
	}
	for _, r := range results {
		for i, s := range r.Sums {
			if s.busy() {
				return fmt.Errorf("compare %v on node %d: %s", chunks[i].Table, r.Node, s.Unknown)
			}
			failed := r.Node == p.verifying && chunks[i].ofTable() && s.Unknown != "" && !s.unsupported()
			if failed && slices.ContainsFunc(results, func(o Result) bool { return o.Sums[i].Unknown == "" }) {
				return fmt.Errorf("node %d cannot read %v, although the master can: %s", r.Node, chunks[i].Table, s.Unknown)
			}
		}
	}
	return nil
}

// note records the results of a round. It sets s.agreed to the members that returned a checksum for
// every chunk, whether or not the checksums match. It also adds the number of rows read to s.rows.
// If second is true, the round has repeated the comparison of chunks that differed, and note can
// only remove members from s.agreed.
func (s *stepResult) note(chunks []Chunk, results []Result, second bool) {
	var present []paxos.NodeID
	var most uint64
	for _, r := range results {
		var rows uint64
		for _, sum := range r.Sums {
			rows += sum.Rows
		}
		present, most = append(present, r.Node), max(most, rows)
	}
	s.rows += most
	if !second {
		s.agreed = slices.Clone(present)
	}
	s.agreed = slices.DeleteFunc(s.agreed, func(node paxos.NodeID) bool { return !slices.Contains(present, node) })
	for _, r := range results {
		if i := slices.IndexFunc(r.Sums, func(sum Sum) bool { return sum.Unknown != "" && !sum.unsupported() }); i >= 0 {
			s.exclude(r.Node, omissionOn(chunks[i].Table, r.Node, r.Sums[i].Unknown))
		}
	}
}

func (s *stepResult) exclude(node paxos.NodeID, why string) {
	s.agreed, s.gap = slices.DeleteFunc(s.agreed, func(n paxos.NodeID) bool { return n == node }), why
}

// noteGaps records which members took part in a round, and reports each chunk for which a member
// returned no checksum.
func (p *checkRun) noteGaps(chunks []Chunk, results []Result) {
	p.rounds++
	for _, r := range results {
		if slices.ContainsFunc(r.Sums, func(s Sum) bool { return s.Unknown == "" }) {
			p.nodes[r.Node]++
		}
		for i, s := range r.Sums {
			switch why := s.Unknown; {
			case s.Indexes.Omitted != "":
				p.skip(omission(chunks[i].Table, s.Indexes.Omitted))
			case why == "":
			case s.unsupported() || !chunks[i].ofTable():
				p.skip(fmt.Sprintf("some accounts, definitions or indexes of node %d: %s", r.Node, why))
			default:
				p.miss(fmt.Sprintf("%v on node %d: %s", chunks[i].Table, r.Node, why))
			}
		}
	}
}

// unmatched returns the chunks whose secondary indexes could not be compared, because a member
// looked up different keys than the master. The keys are computed from the rows, so this happens if
// the member's rows differ from the master's.
func (p *checkRun) unmatched(chunks []Chunk, results []Result) (found []Chunk) {
	master := slices.IndexFunc(results, func(r Result) bool { return r.Node == p.a.o.Self })
	for i, chunk := range chunks {
		if master < 0 || results[master].Sums[i].Unknown != "" {
			continue
		}
		other := func(r Result) bool {
			return r.Sums[i].Unknown == "" && r.Sums[i].Indexes.Searched != results[master].Sums[i].Indexes.Searched
		}
		if slices.ContainsFunc(results, other) {
			found = append(found, chunk)
		}
	}
	return found
}

// noteMembers records which members took part in a finished check. It also reports each member that
// stores data and missed any part of the check.
func (p *checkRun) noteMembers(withData []paxos.NodeID) {
	p.res.Nodes = slices.Sorted(maps.Keys(p.nodes))
	for _, node := range without(withData, p.res.Nodes) {
		p.miss(fmt.Sprintf("node %d: it did not take part in the check", node))
	}
	for _, node := range p.res.Nodes {
		if missed := p.rounds - p.nodes[node]; missed > 0 {
			p.miss(fmt.Sprintf("some rows of node %d: it missed %d of %d rounds", node, missed, p.rounds))
		}
	}
}

// miss records why some rows could not be compared, and marks the check as incomplete. It inserts
// the reason into res.Skipped ahead of all minor omissions (see checkRun.skip), because summaries show
// only the first reason in that list.
func (p *checkRun) miss(why string) {
	p.res.Incomplete = true
	if p.missed < maxSkipped && !slices.Contains(p.res.Skipped, why) {
		p.res.Skipped = slices.Insert(p.res.Skipped[:min(len(p.res.Skipped), maxSkipped-1)], p.missed, why)
		p.missed++
	}
}

// skip records a minor omission from the check, with its reason. Use checkRun.miss instead if rows
// could not be compared.
func (p *checkRun) skip(why string) {
	p.res.Incomplete = true
	if len(p.res.Skipped) < maxSkipped && !slices.Contains(p.res.Skipped, why) {
		p.res.Skipped = append(p.res.Skipped, why)
	}
}

// count updates the check's count of compared rows. For each chunk, it adds the master's row count,
// provided that at least one other member also read the chunk.
func (p *checkRun) count(chunks []Chunk, results []Result) {
	for _, own := range results {
		if own.Node != p.a.o.Self {
			continue
		}
		for i, s := range own.Sums {
			compared := func(r Result) bool { return r.Node != own.Node && r.Sums[i].Unknown == "" }
			if chunks[i].Rule == "" && slices.ContainsFunc(results, compared) {
				p.res.Rows += s.Rows
			}
		}
	}
}
