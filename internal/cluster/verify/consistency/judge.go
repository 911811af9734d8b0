package consistency

import (
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Difference describes a chunk in which some members differ from the master.
type Difference struct {
	// Chunk is the index of the chunk in the round.
	Chunk int
	Wrong []paxos.NodeID // ascending; never the master
	Right []paxos.NodeID // ascending; the master and the members that match it
	// Outvoted is set if two or more followers share a checksum that differs from the master's, and
	// that group is at least as large as the group that matches the master (Right).
	Outvoted bool
	// Names lists the accounts or objects that differ. It is set only if a member in Wrong and a
	// member in Right have both reported a checksum for each object.
	Names []string
}

// Judge compares each member's results with the master's, and returns the chunks that differ. It
// ignores chunks for which the master has no checksum.
func Judge(chunks int, results []Result, master paxos.NodeID) []Difference {
	m := slices.IndexFunc(results, func(r Result) bool { return r.Node == master })
	if m < 0 {
		return nil
	}
	var all []Difference
	for p := range min(chunks, len(results[m].Sums)) {
		want := results[m].Sums[p]
		if want.Unknown != "" {
			continue
		}
		d := Difference{Chunk: p}
		var others []Sum
		for _, r := range results {
			switch {
			case p >= len(r.Sums) || r.Sums[p].Unknown != "":
			case r.Sums[p].same(want):
				d.Right = append(d.Right, r.Node)
			default:
				d.Wrong = append(d.Wrong, r.Node)
				others = append(others, r.Sums[p])
			}
		}
		if len(d.Wrong) == 0 {
			continue
		}
		slices.Sort(d.Wrong)
		slices.Sort(d.Right)
		d.Outvoted = mostAgreeing(others) >= max(2, len(d.Right))
		d.name(results)
		all = append(all, d)
	}
	return all
}

// mostAgreeing returns the size of the largest group of matching checksums in the list. Checksums
// can match without being identical, for example if the MySQL versions differ; see Sum.same.
func mostAgreeing(sums []Sum) (most int) {
	for _, a := range sums {
		n := 0
		for _, b := range sums {
			if b.same(a) {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

// name fills in which accounts or schema objects differ, for a chunk that covers those instead of
// table rows.
func (d *Difference) name(results []Result) {
	reported := map[paxos.NodeID][]Named{}
	for _, r := range results {
		if list, ok := r.Named[d.Chunk]; ok {
			reported[r.Node] = list
		}
	}
	names := map[string]bool{}
	for _, right := range d.Right {
		for _, wrong := range d.Wrong {
			a, known := reported[right]
			b, too := reported[wrong]
			if known && too {
				for _, n := range differing(a, b) {
					names[n] = true
				}
			}
		}
	}
	d.Names = slices.Sorted(maps.Keys(names))
}

// Place describes the location of the difference for display.
func (d *Difference) Place(p Chunk) string {
	if len(d.Names) > 0 {
		return FormatNames(d.Names)
	}
	return p.String()
}

// Advise separates the differences that can lead to a repair or rebuild from the advisory ones,
// which are only reported (see Chunk.Advisory). Its arguments are the differences from two
// successive comparisons of the same chunks.
//
// The result judged holds the non-advisory differences from the first comparison. The result advice
// holds the advisory differences that both comparisons found, with the details from the second.
func Advise(chunks []Chunk, first, second []Difference) (judged, advice []Difference) {
	for _, d := range first {
		if !chunks[d.Chunk].Advisory() {
			judged = append(judged, d)
			continue
		}
		if i := slices.IndexFunc(second, func(s Difference) bool { return s.Chunk == d.Chunk }); i >= 0 {
			advice = append(advice, second[i])
		}
	}
	return judged, advice
}

// Verdict is a check's result for one member.
type Verdict struct {
	Node     paxos.NodeID
	Where    []Chunk // the differing chunks, in order
	Place    string  // location of the first difference, for display
	Right    []paxos.NodeID
	Outvoted bool // Difference.Outvoted was set for at least one chunk
	// Repaired is the number of rows that the member copied from the master. Failed is the reason
	// why some rows could not be repaired, or empty if there was no failure.
	Repaired uint64
	Failed   string
	Kept     string // path of the file in which the member saved the rows that the repair overwrote
	failedAt time.Time
	answered bool    // the member took part in a repair
	deferred []Table // tables whose repair was postponed
}

// Confirm returns the members whose rows differed from the master's in both of two comparisons. The
// comparisons cover the same chunks, at different log positions. One comparison is not enough,
// because a transient fault could have affected it.
func Confirm(chunks []Chunk, first, second []Difference) []Verdict {
	by := map[paxos.NodeID]*Verdict{}
	for _, d := range second {
		i := slices.IndexFunc(first, func(f Difference) bool { return f.Chunk == d.Chunk })
		if i < 0 {
			continue
		}
		for _, id := range d.Wrong {
			if !slices.Contains(first[i].Wrong, id) {
				continue
			}
			v := by[id]
			if v == nil {
				v = &Verdict{Node: id, Right: d.Right, Place: d.Place(chunks[d.Chunk])}
				by[id] = v
			}
			v.Outvoted = v.Outvoted || d.Outvoted
			v.Where = append(v.Where, chunks[d.Chunk])
		}
	}
	var all []Verdict
	for _, id := range slices.Sorted(maps.Keys(by)) {
		all = append(all, *by[id])
	}
	return all
}
