package proxy

import (
	"maps"
	"time"
)

// An application can use a second connection before it commits, for a lookup or an independent
// transaction. A drain that holds this connection would wait for the first one in vain. Nothing shows which
// connections belong together. So when all remaining sessions are silent, the drain admits the waiting
// connections that can be the cause to the old master, each for at most one transaction.
//
// Some of them begin a new request instead, and become silent in turn. The drain still ends: it prefers
// connections that have not been silent themselves, and waits longer before each admission.

const (
	// minSilence is the shortest silence after which connections are admitted.
	minSilence = 100 * time.Millisecond
	// admissionPeriod is how long after an admission further connections may arrive. It covers those that
	// are queued on other members.
	admissionPeriod = 20 * time.Millisecond
	// arrivalTime is how long an admitted session may take for its login and first command. Its activity in
	// that time postpones the next admission.
	arrivalTime = 500 * time.Millisecond
	// censusInterval is how often the remaining sessions are examined.
	censusInterval = 10 * time.Millisecond
)

// drainAdmission selects the connections that may reach the local server during a drain. It is immutable.
type drainAdmission struct {
	from, until time.Time // when they have begun to wait
	except      map[ClientKey]bool
}

// admittedDuringDrain reports whether a session that has waited since the given time may connect.
func (s *session) admittedDuringDrain(since time.Time) bool {
	a := s.port.admission.Load()
	if a == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.drainer.admitted || (!since.Before(a.from) && since.Before(a.until) && !a.except[s.describeClient().Key()])
}

// straggler is a session that has not left the server yet.
type straggler struct {
	key           ClientKey
	connected     time.Time // distinguishes the session's stays on the server
	activity      uint64
	since         time.Time // when the drain began to wait for it, or its transaction was last active
	silentFrom    time.Time // not later than its last activity
	idle          bool      // the server is waiting for the client
	inTransaction bool
	suspected     bool // it was idle at an admission
	overdue       bool
}

// stragglers follows the sessions that the drain of a switchover waits for. It belongs to the drain's goroutine.
type stragglers struct {
	port     *port
	plan     switchoverPlan
	sessions map[*session]*straggler
	stalled  map[ClientKey]bool // these were idle in a transaction at an admission

	began, lastCensus, lastActivity, lastAdmission time.Time
	silence                                        time.Duration // precedes the next admission
}

func newStragglers(pt *port, plan switchoverPlan) *stragglers {
	now := time.Now()
	return &stragglers{port: pt, plan: plan, stalled: map[ClientKey]bool{}, began: now, lastCensus: now, lastActivity: now,
		silence: max(minSilence, plan.longest*3/2)}
}

// awaited is called after each sweep, with the number of sessions on the server. It reports whether the
// drain must go on.
func (w *stragglers) awaited(left int) bool {
	if left > 0 && time.Since(w.lastCensus) < censusInterval {
		return true
	}
	list := w.census()
	if len(list) == 0 {
		return w.endAdmission()
	}
	if until := w.port.progress.expectedUntil.Load(); until != nil && time.Now().After(*until) {
		w.endAdmission() // the drain may soon be ended, and the admitted sessions must have saved their state by then
	}
	if time.Since(w.lastActivity) < minSilence || w.port.progress.inspecting.Load() > 0 {
		return true
	}
	var idle []*straggler
	for _, x := range list {
		x.overdue = x.suspected && time.Since(x.since) >= w.plan.wait
		if x.idle && !x.overdue {
			idle = append(idle, x)
		}
	}
	if len(idle) > 0 && w.admissionIsDue() {
		w.admit(idle)
	}
	return true
}

// census returns the sessions that the drain waits for.
func (w *stragglers) census() (list []*straggler) {
	now := time.Now()
	before := w.sessions
	w.sessions = map[*session]*straggler{}
	for _, s := range w.port.all() {
		s.mu.Lock()
		if d := &s.drainer; d.counts() && !w.plan.unfinished(s) {
			x := w.observe(s, before[s])
			w.sessions[s] = x
			if !x.overdue && !d.admitted {
				list = append(list, x)
			}
		}
		s.mu.Unlock()
	}
	w.lastCensus = now
	return list
}

// observe updates or creates the record of a session. The caller holds mu.
func (w *stragglers) observe(s *session, x *straggler) *straggler {
	if x == nil || !x.connected.Equal(s.connected) {
		x = &straggler{key: s.describeClient().Key(), connected: s.connected, since: time.Now()}
	}
	x.idle = s.conversation.Idle() && !s.dispatcher.busy
	x.overdue = x.overdue || (s.drainer.holding && !s.drainer.working())
	x.inTransaction = s.drainer.inTransaction()
	if x.activity == s.activity || x.overdue || (s.drainer.admitted && time.Since(s.connected) > arrivalTime) {
		return x
	}
	x.activity = s.activity
	x.silentFrom = w.lastCensus
	w.lastActivity = time.Now()
	if x.inTransaction { // outside a transaction, the activity can be the proxy's own attempt to migrate
		x.since = w.lastActivity
	}
	return x
}

func (w *stragglers) admissionIsDue() bool {
	silence := time.Since(w.lastActivity)
	return silence >= min(w.silence, w.plan.wait/2) && time.Since(w.began) < 2*w.plan.wait && time.Now().Before(w.plan.lastAdmission)
}

// admit admits the connections that the idle sessions may be waiting for.
func (w *stragglers) admit(idle []*straggler) {
	now := time.Now()
	a := &drainAdmission{from: now}
	for _, x := range idle {
		x.suspected = true
		w.stalled[x.key] = w.stalled[x.key] || x.inTransaction
		if x.silentFrom.Before(a.from) {
			a.from = x.silentFrom
		}
	}
	if a.from.Before(w.lastAdmission) { // the last admission has not helped, so admit all
		a.from = time.Time{}
	} else {
		a.except = maps.Clone(w.stalled)
	}
	pt := w.port
	pt.proxy.awaitReservations(pt.currentVersion()) // the admitted connections would spend the next silence on this
	a.until = time.Now().Add(admissionPeriod)
	w.lastAdmission = w.lastCensus
	w.lastActivity = time.Now()
	w.silence = min(w.silence*3/2, w.plan.wait)
	pt.progress.expectedUntil.Store(new(now.Add(w.plan.wait * 3 / 4)))
	pt.admission.Store(a)
	pt.mu.Lock()
	pt.changed.Send()
	pt.mu.Unlock()
	pt.proxy.log.Info("waiting connections admitted during the drain", "sessions", len(idle), "all", a.except == nil)
}

// endAdmission subjects all sessions to the drain again. It returns false if there was no admission.
func (w *stragglers) endAdmission() bool {
	pt := w.port
	if pt.admission.Swap(nil) == nil {
		return false
	}
	pt.mu.Lock()
	all := pt.signal() // attempts to connect that are under way now fail
	pt.mu.Unlock()
	for _, s := range all {
		s.mu.Lock()
		s.drainer.admitted = false
		s.mu.Unlock()
	}
	return true
}
