package history

import (
	"fmt"
	"sort"
)

// kind is a bit set of edge kinds (ww, wr, rw and rt).
type kind uint8

const (
	ww kind = 1 << iota
	wr
	rw
	rt
)

var kindWords = map[kind]string{ww: "ww", wr: "wr", rw: "rw", rt: "rt"}

// edge leads from one transaction to another that must come later.
type edge struct {
	to   int32
	kind kind
	key  Key
}

// graph holds the edges of each transaction.
type graph struct {
	out [][]edge
}

func (g *graph) add(from, to int, k kind, key Key) {
	if from != to {
		g.out[from] = append(g.out[from], edge{int32(to), k, key})
	}
}

// newGraph builds the dependency graph, including real-time edges if realTime is set.
func newGraph(b *analysis, realTime bool) *graph {
	g := &graph{out: make([][]edge, len(b.txns))}
	for _, k := range sortedKeys(b.order) {
		l := b.order[k]
		for n := 1; n < len(l); n++ {
			from, ok1 := b.writer(k, l[n-1])
			to, ok2 := b.writer(k, l[n])
			if ok1 && ok2 {
				g.add(from, to, ww, k)
			}
		}
	}
	for i, t := range b.txns {
		if !b.committed[i] {
			continue
		}
		for _, o := range t.Ops {
			if o.Append == 0 {
				g.addRead(b, i, o)
			}
		}
	}
	if realTime {
		g.addRealTime(b)
	}
	return g
}

// writer returns the transaction that wrote a value, and whether it is known to be committed.
func (b *analysis) writer(k Key, v Value) (int, bool) {
	w, ok := b.wrote[version{k, v}]
	return w.txn, ok && b.committed[w.txn]
}

func (g *graph) addRead(b *analysis, i int, o Op) {
	l := b.order[o.Key]
	if !isPrefix(o.Read, l) {
		return // add no edge: the read was already reported as an anomaly, and has no position in the version order
	}
	if n := len(o.Read); n > 0 {
		if w, ok := b.writer(o.Key, o.Read[n-1]); ok {
			g.add(w, i, wr, o.Key)
		}
	}
	if n := len(o.Read); n < len(l) {
		if w, ok := b.writer(o.Key, l[n]); ok {
			g.add(i, w, rw, o.Key)
		}
	}
}

// addRealTime adds the real-time edges: an edge from transaction A to transaction B if A ended
// before B began. It omits edges that are implied by transitivity.
func (g *graph) addRealTime(b *analysis) {
	type event struct {
		at    int64
		begin bool
		txn   int
	}
	var ms []event
	for i, t := range b.txns {
		if !b.committed[i] {
			continue
		}
		ms = append(ms, event{t.Begin, true, i})
		if t.Outcome == Committed {
			ms = append(ms, event{t.End, false, i})
		}
	}
	sort.Slice(ms, func(i, j int) bool {
		if ms[i].at != ms[j].at {
			return ms[i].at < ms[j].at
		}
		return ms[i].begin && !ms[j].begin // equal times count as concurrent
	})
	var ended []int // the completed transactions that have no completed successor in real time
	for _, m := range ms {
		if m.begin {
			for _, e := range ended {
				g.add(e, m.txn, rt, 0)
			}
			continue
		}
		kept := ended[:0]
		for _, e := range ended {
			if b.txns[e].End >= b.txns[m.txn].Begin {
				kept = append(kept, e)
			}
		}
		ended = append(kept, m.txn)
	}
}

// components numbers the strongly connected components of the graph, using only the edge kinds in
// mask (Tarjan 1972, without recursion). A transaction that is alone in its component gets the
// number 0.
func (g *graph) components(mask kind) []int32 {
	n := len(g.out)
	s := tarjan{g: g, mask: mask, num: make([]int32, n), low: make([]int32, n), comp: make([]int32, n), on: make([]bool, n)}
	for v := range n {
		if s.num[v] == 0 && len(g.out[v]) > 0 {
			s.visit(int32(v))
		}
	}
	return s.comp
}

type tarjan struct {
	g         *graph
	mask      kind
	num, low  []int32
	comp      []int32
	on        []bool
	stack     []int32
	next, ids int32
}

// frame is an explicit stack frame that replaces a recursive call in Tarjan's algorithm. It holds a
// vertex and the next edge to visit.
type frame struct {
	v int32
	e int
}

func (s *tarjan) enter(v int32) frame {
	s.next++
	s.num[v] = s.next
	s.low[v] = s.next
	s.on[v] = true
	s.stack = append(s.stack, v)
	return frame{v, 0}
}

func (s *tarjan) visit(root int32) {
	calls := []frame{s.enter(root)}
	for len(calls) > 0 {
		f := &calls[len(calls)-1]
		if f.e < len(s.g.out[f.v]) {
			e := s.g.out[f.v][f.e]
			f.e++
			switch {
			case e.kind&s.mask == 0:
			case s.num[e.to] == 0:
				calls = append(calls, s.enter(e.to))
			case s.on[e.to]:
				s.low[f.v] = min(s.low[f.v], s.num[e.to])
			}
			continue
		}
		v := f.v
		calls = calls[:len(calls)-1]
		if len(calls) > 0 {
			p := calls[len(calls)-1].v
			s.low[p] = min(s.low[p], s.low[v])
		}
		if s.low[v] == s.num[v] {
			s.close(v)
		}
	}
}

// close pops a completed component off the stack.
func (s *tarjan) close(root int32) {
	size := 0
	for n := len(s.stack) - 1; s.stack[n] != root; n-- {
		size++
	}
	if size > 0 {
		s.ids++
	}
	for {
		v := s.stack[len(s.stack)-1]
		s.stack = s.stack[:len(s.stack)-1]
		s.on[v] = false
		if size > 0 {
			s.comp[v] = s.ids
		}
		if v == root {
			return
		}
	}
}

// step is one edge of a path, together with the transaction at which the edge starts.
type step struct {
	from int32
	edge
}

// path returns the shortest path between two transactions of one component, using only the edge
// kinds in mask. It returns nil if there is none.
func (g *graph) path(from, to int32, mask kind, comp []int32) []step {
	prev := map[int32]step{}
	queue := []int32{from}
	for len(queue) > 0 {
		v := queue[0]
		queue = queue[1:]
		for _, e := range g.out[v] {
			if e.kind&mask == 0 || comp[e.to] != comp[from] {
				continue
			}
			if _, ok := prev[e.to]; ok || e.to == from {
				continue
			}
			prev[e.to] = step{v, e}
			if e.to == to {
				return walkBack(prev, from, to)
			}
			queue = append(queue, e.to)
		}
	}
	return nil
}

func walkBack(prev map[int32]step, from, to int32) []step {
	var p []step
	for at := to; at != from; at = prev[at].from {
		p = append([]step{prev[at]}, p...)
	}
	return p
}

// describe formats a cycle and its transactions.
func (b *analysis) describe(cycle []step) string {
	text := ""
	for _, s := range cycle {
		if s.kind == rt {
			text += fmt.Sprintf("T%d ended before T%d began; ", s.from, s.to)
		} else {
			text += fmt.Sprintf("T%d -%s(list %d)-> T%d; ", s.from, kindWords[s.kind], s.key, s.to)
		}
	}
	const maxShown = 8 // maximum number of transactions that are printed in full
	for n, s := range cycle {
		if n == maxShown {
			break
		}
		text += fmt.Sprintf("T%d %v ", s.from, b.txns[s.from])
	}
	return text
}
