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

// Shares counts what has continued on surviving nodes.
type Shares struct {
	// Writers counts the open transactions that had sent a write.
	Writers       Share
	open, waiters Share
}

func (s Shares) String() string {
	return fmt.Sprintf("%v open transactions, %v with writes, %v waiting statements", s.open, s.Writers, s.waiters)
}

// Tally sums up judged results. It is not safe for concurrent use.
type Tally struct {
	// Orderly covers the schedules of Generate, and reacting those of GenerateReacting.
	Orderly  Shares
	reacting Shares

	schedules                          int
	classes, proxyErrors, serverErrors Counts
	kinds                              map[Kind]*kindTally
}

// kindTally counts the clients of one kind.
type kindTally struct {
	clients int
	// routes counts the clients by node and port, and verdicts by the class of their schedule.
	routes, verdicts Counts
	// outcomes counts transfers and cancellations. For orderly clients, it counts transactions, and for
	// holders of a mutex their checks.
	outcomes Counts
}

// NewTally returns an empty tally.
func NewTally() *Tally {
	t := &Tally{classes: Counts{}, proxyErrors: Counts{}, serverErrors: Counts{}, kinds: map[Kind]*kindTally{}}
	for _, kind := range allKinds {
		t.kinds[kind] = &kindTally{routes: Counts{}, verdicts: Counts{}, outcomes: Counts{}}
	}
	return t
}

func (t *Tally) addClient(kind Kind, c Client, class Class) {
	k := t.kinds[kind]
	k.clients++
	k.verdicts[string(class)]++
	k.routes[[...]string{"old master", "follower", "follower", Witness: "witness"}[c.Node]]++
	if c.Split {
		k.routes["splitting port"]++
	}
}

// Add counts a result. With nodeLost, it leaves the clients of the old master's node out of the shares and the errors.
// It returns a description of each other session that was closed.
func (t *Tally) Add(r *Result, class Class, nodeLost bool) (closed []string) {
	t.schedules++
	t.classes[string(class)]++
	for _, plan := range r.schedule.sessions {
		t.addClient(plan.kind, plan.Client, class)
	}
	t.addOutcomes(r)
	survives := func(session int) bool { return !nodeLost || r.schedule.sessions[session].Node != 0 }
	t.addShares(r, survives)
	for _, e := range r.events {
		switch {
		case e.lostWarnings():
			t.proxyErrors["lost warnings:"]++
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

func (t *Tally) addShares(r *Result, survives func(session int) bool) {
	shares := &t.Orderly
	if r.schedule.sessions[0].kind != Orderly {
		shares = &t.reacting
	}
	l := r.losses()
	for i, p := range r.atFault {
		if survives(i) && (l.failed[i] || !slices.Contains(l.undecided, i)) {
			continued := !l.victims[i] && !l.failed[i]
			shares.open.add(p.open, continued)
			shares.Writers.add(p.wrote, continued)
			shares.waiters.add(p.waiting, continued)
		}
	}
}

func (t *Tally) addOutcomes(r *Result) {
	for _, transfer := range r.schedule.transfers {
		t.kinds[r.schedule.sessions[transfer.session].kind].outcomes[r.history(transfer).outcome()+":"]++
	}
	orderly := t.kinds[Orderly].outcomes
	for _, e := range r.events {
		st := r.schedule.steps[e.step]
		switch {
		case r.schedule.sessions[st.session].kind == Holding:
			t.addCheck(st, e)
		case st.transaction == 0 || st.transfer != 0:
		case e.closed():
			orderly["closed:"]++
		case e.rolledBack():
			orderly["lost at the fault:"]++
		case e.deadlocked() || (st.ends && st.sql == "ROLLBACK"):
			orderly["rolled back:"]++
		case st.ends:
			orderly["committed:"]++
		}
	}
}

func (t *Tally) addCheck(st step, e *event) {
	outcomes := t.kinds[Holding].outcomes
	switch {
	case st.category() != checkCommand:
	case e.code == 0:
		outcomes["checks passed:"]++
	default:
		outcomes["checks failed:"]++
	}
}

// AddCancellation counts a cancellation that has been judged.
func (t *Tally) AddCancellation(c *Cancellation, class Class) {
	t.schedules++
	t.classes[string(class)]++
	t.addClient(c.kind, c.client, class)
	t.kinds[c.kind].outcomes[c.outcome()+":"]++
}

// Missing returns the kinds of client that have not occurred.
func (t *Tally) Missing() []Kind {
	return slices.DeleteFunc(slices.Clone(allKinds), func(kind Kind) bool { return t.kinds[kind].clients > 0 })
}

func (t *Tally) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d schedules: %v\n", t.schedules, t.classes)
	fmt.Fprintf(&b, "continued on surviving nodes, with orderly clients only: %v\n", t.Orderly)
	fmt.Fprintf(&b, "continued on surviving nodes, with reacting clients: %v\n", t.reacting)
	for _, kind := range allKinds {
		k := t.kinds[kind]
		fmt.Fprintf(&b, "client %q: %d (%v)\n  outcomes: %v\n  verdicts: %v\n", kind, k.clients, k.routes, k.outcomes, k.verdicts)
	}
	fmt.Fprintf(&b, "errors of the proxy other than 1213: %v\nerrors of MySQL: %v", t.proxyErrors, t.serverErrors)
	return b.String()
}
