package history

import (
	"fmt"
	"sort"
	"strings"
)

// Report is the result of checking a history.
type Report struct {
	Level                       Level
	Committed, Aborted, Unknown int
	Seen                        int            // number of transactions with an unknown outcome that turned out to be committed
	Count                       map[string]int // anomaly counts by name; cycles count once per strongly connected component
	Forbidden, Allowed          []Anomaly      // the first few examples of each kind of anomaly, split by whether the isolation level allows that kind
}

// OK reports whether the history has no anomaly that the level forbids.
func (r Report) OK() bool { return len(r.Forbidden) == 0 }

// Names formats the distinct names of the given anomalies with their counts.
func (r Report) Names(of []Anomaly) string {
	var names []string
	seen := map[string]bool{}
	for _, a := range of {
		if !seen[a.Name] {
			names = append(names, fmt.Sprintf("%s (%d)", a.Name, r.Count[a.Name]))
		}
		seen[a.Name] = true
	}
	sort.Strings(names)
	return strings.Join(names, ", ")
}

// Check checks a history against an isolation level. The argument final holds the contents of each
// list, as read after all writes had stopped and the cluster was healthy. If final is nil, Check
// cannot detect that values were lost from the end of a list. Check panics if the history appends
// the same value twice to one list, which is a bug in the caller.
func Check(txns []Txn, final map[Key][]Value, level Level) Report {
	b := newAnalysis(txns, final)
	b.lostUpdates()
	b.cycles(newGraph(b, level == Serializable))
	r := Report{Level: level, Count: b.found.count}
	for i, t := range txns {
		switch {
		case t.Outcome == Committed:
			r.Committed++
		case t.Outcome == Aborted:
			r.Aborted++
		default:
			r.Unknown++
			if b.committed[i] {
				r.Seen++
			}
		}
	}
	for _, a := range b.found.list {
		if level.Allows(a.Name) {
			r.Allowed = append(r.Allowed, a)
		} else {
			r.Forbidden = append(r.Forbidden, a)
		}
	}
	return r
}

// lostUpdates finds lost updates: several transactions read the same version of a list, and each
// then appended to that list.
func (b *analysis) lostUpdates() {
	type state struct {
		key Key
		len int
	}
	by := map[state][]int{}
	for i, t := range b.txns {
		if !b.committed[i] {
			continue
		}
		read := map[Key]int{}
		wrote := map[Key]bool{}
		for _, o := range t.Ops {
			if _, known := read[o.Key]; o.Append == 0 && !known && !wrote[o.Key] {
				read[o.Key] = len(o.Read)
			}
			_, known := read[o.Key]
			if o.Append != 0 && !wrote[o.Key] {
				wrote[o.Key] = true
				if known {
					s := state{o.Key, read[o.Key]}
					by[s] = append(by[s], i)
				}
			}
		}
	}
	var states []state
	for s, is := range by {
		if len(is) > 1 {
			states = append(states, s)
		}
	}
	sort.Slice(states, func(i, j int) bool {
		return states[i].key < states[j].key || (states[i].key == states[j].key && states[i].len < states[j].len)
	})
	for _, s := range states {
		is := by[s]
		b.found.add(LostUpdate, "%d transactions read list %d at length %d and appended to it: T%d %v and T%d %v", len(is), s.key, s.len,
			is[0], b.txns[is[0]], is[1], b.txns[is[1]])
	}
}

// maxTries limits the attempts to find one kind of cycle in one strongly connected component of the
// dependency graph, so that a history with many cycles is still checked quickly. The limit never
// hides a component that has a cycle. At worst, the component is reported with a less severe kind
// of cycle than it contains.
const maxTries = 200

// class describes a kind of cycle in the dependency graph of the transactions. It gives the type of
// the first edge, and the types allowed for the remaining edges. For example, a G-single cycle has
// one read-write (rw) edge, followed by write-write (ww) and write-read (wr) edges.
type class struct {
	name  string
	first kind
	rest  kind
}

// classes lists the kinds of cycles, most severe first. A cycle is reported only as the first kind
// that it matches. The kinds that involve real-time (rt) edges come last.
var classes = []class{
	{G0, ww, ww},
	{G1c, wr, ww | wr},
	{GSingle, rw, ww | wr},
	{G2, rw, ww | wr | rw},
	{G0 + RealTimeTag, rt, ww | rt},
	{G1c + RealTimeTag, wr, ww | wr | rt},
	{GSingle + RealTimeTag, rw, ww | wr | rt},
	{G2 + RealTimeTag, rw, ww | wr | rw | rt},
}

// cycles reports the cycles in the dependency graph as anomalies. For each kind of cycle (see
// classes), it reports at most one cycle per strongly connected component. It skips a component in
// which it has already reported a more severe kind.
func (b *analysis) cycles(g *graph) {
	reported := make([]bool, len(b.txns)) // true for transactions on a cycle that was already reported
	for _, c := range classes {
		comp := g.components(c.first | c.rest)
		tries := map[int32]int{}
		done := map[int32]bool{}
		for v := range reported {
			if reported[v] && comp[v] != 0 {
				done[comp[v]] = true
			}
		}
		for v := range g.out {
			k := comp[v]
			if k == 0 || done[k] || tries[k] > maxTries {
				continue
			}
			if cycle := g.cycleFrom(int32(v), c, comp, tries); cycle != nil {
				done[k] = true
				for _, s := range cycle {
					reported[s.from] = true
				}
				b.found.add(c.name, "%s", b.describe(cycle))
			}
		}
	}
}

// cycleFrom looks for a cycle of class c that starts at vertex v with an edge of the kind c.first.
func (g *graph) cycleFrom(v int32, c class, comp []int32, tries map[int32]int) []step {
	for _, e := range g.out[v] {
		if e.kind != c.first || comp[e.to] != comp[v] {
			continue
		}
		if tries[comp[v]]++; tries[comp[v]] > maxTries {
			return nil
		}
		if p := g.path(e.to, v, c.rest, comp); p != nil {
			return append([]step{{v, e}}, p...)
		}
	}
	return nil
}
