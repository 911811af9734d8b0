package replaydiff

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Counts holds numbers by name.
type Counts map[string]int

func (c Counts) String() string {
	var items []string
	for _, name := range slices.Sorted(maps.Keys(c)) {
		items = append(items, fmt.Sprint(name, " ", c[name]))
	}
	return strings.Join(items, ", ")
}

// Share counts the transactions or statements that a fault has interrupted on surviving nodes.
type Share struct{ Continued, Interrupted int }

func (s *Share) add(interrupted, continued bool) {
	if !interrupted {
		return
	}
	s.Interrupted++
	if continued {
		s.Continued++
	}
}

func (s Share) String() string {
	return fmt.Sprintf("%d of %d (%d%%)", s.Continued, s.Interrupted, 100*s.Continued/max(1, s.Interrupted))
}

// Tally sums up judged results. It is not safe for concurrent use.
type Tally struct {
	// Writers counts the open transactions that had sent a write.
	Writers Share

	schedules                          int
	open, waiters                      Share
	classes, proxyErrors, serverErrors Counts
}

// NewTally returns an empty tally.
func NewTally() *Tally {
	return &Tally{classes: Counts{}, proxyErrors: Counts{}, serverErrors: Counts{}}
}

// Add counts a result. With nodeLost, it leaves out the clients of the old master's node.
// It returns a description of each other session that was closed.
func (t *Tally) Add(r *Result, class Class, nodeLost bool) (closed []string) {
	t.schedules++
	t.classes[string(class)]++
	survives := func(session int) bool { return !nodeLost || r.schedule.sessions[session].Node != 0 }
	victims, _ := r.refusals()
	for i, p := range r.atFault {
		if survives(i) {
			t.open.add(p.open, !victims[i])
			t.Writers.add(p.wrote, !victims[i])
			t.waiters.add(p.waiting, !victims[i])
		}
	}
	for _, e := range r.events {
		switch {
		case e.code == 0 || e.rolledBack() || !survives(r.schedule.steps[e.step].session):
		case e.closed():
			closed = append(closed, fmt.Sprintf("%s -> %s", r.schedule.steps[e.step].sql, r.describe(e)))
			fallthrough
		case e.code == codeUnknown:
			t.proxyErrors[e.kind()+":"]++
		default:
			t.serverErrors[e.kind()+":"]++
		}
	}
	return closed
}

func (t *Tally) String() string {
	return fmt.Sprintf("%d schedules: %v\n"+
		"continued on surviving nodes: %v open transactions, %v with writes, %v waiting statements\n"+
		"errors of the proxy other than 1213: %v\nerrors of MySQL: %v",
		t.schedules, t.classes, t.open, t.Writers, t.waiters, t.proxyErrors, t.serverErrors)
}
