package proxy

import (
	"sync"
	"time"
)

// An idle session that has left its server needs another one only for its next command. Its migration
// is therefore deferred, so that thousands of pooled connections do not compete with the clients that
// are waiting. A few deferred sessions at a time log in without a command, so that all of them soon have
// their connection, its timeouts and its row in the process list again.

const (
	// backgroundMigrations is the number of a port's deferred sessions that migrate at the same time.
	backgroundMigrations = 4
	// After a background migration, the next one is delayed by three times its duration, up to
	// maxMigrationPause.
	maxMigrationPause = 12 * time.Millisecond
	// routeChangeTimeout is how long the sessions that have left a master for a switchover wait for the
	// next master. After that time, the switchover is assumed to be canceled.
	routeChangeTimeout = 5 * time.Second
	// reconnectTimeout limits how long a KILL waits for the migration of its target.
	reconnectTimeout = membersTimeout / 2
)

// priority says when a detached session connects to a server.
type priority uint8

const (
	undecided  priority = iota
	deferred            // it waits for its next command, or for a background migration
	background          // it is one of the background migrations
	immediate
)

// deferredQueue holds the deferred sessions of a port, in the order of their background migrations. It
// can also contain sessions that have migrated or ended since.
type deferredQueue struct {
	mu      sync.Mutex
	ready   []*session
	early   []*session  // these have left a server that the port still routes to
	timer   *time.Timer // moves the sessions from early to ready
	workers int
}

// deferIfIdle defers the migration of a session whose client is not waiting, and reports whether it has done
// so. The function serve is then called in a new goroutine when the client sends a command, when the session is next in the
// port's queue, or when it ends.
func (m *migration) deferIfIdle(serve func()) bool {
	s := m.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.priority != undecided || s.ending != nil {
		return false
	}
	if m.clientWaits() || m.claim.pending() {
		m.priority = immediate
		return false
	}
	m.priority = deferred
	m.serve = serve
	s.port.stats.deferred.Add(1)
	s.port.deferSession(s)
	return true
}

// proceed continues a deferred migration with the given priority. The caller holds mu.
func (m *migration) proceed(p priority) {
	s := m.s
	m.priority = p
	s.port.stats.deferred.Add(-1)
	go m.serve()
}

// expedite lets a deferred session migrate now. A background migration gives its place to the next
// session. The caller holds mu.
func (m *migration) expedite() {
	switch m.priority {
	case deferred:
		m.proceed(immediate)
	case background:
		m.priority = immediate
		m.s.changed.Broadcast()
	default:
	}
}

// awaitServer lets a deferred session migrate now, and waits briefly until the session has a server. The caller
// holds mu.
func (m *migration) awaitServer() {
	s := m.s
	if m.stage == attached {
		return
	}
	m.expedite()
	expired := false
	timer := time.AfterFunc(reconnectTimeout, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		expired = true
		s.changed.Broadcast()
	})
	defer timer.Stop()
	for m.stage != attached && s.ending == nil && !expired {
		s.changed.Wait()
	}
}

// migrateInBackground lets a deferred session migrate, and waits until it has finished.
func (m *migration) migrateInBackground() {
	s := m.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.priority != deferred {
		return
	}
	m.proceed(background)
	for m.priority == background {
		s.changed.Wait()
	}
}

// deferSession adds a session to the queue. A session that has left for a switchover first waits for the
// route to change, because it would only return to the old master. The caller holds the session's mu.
func (pt *port) deferSession(s *session) {
	q := &pt.deferred
	q.mu.Lock()
	defer q.mu.Unlock()
	if m := &s.migration; !m.handedOff || m.version != pt.currentVersion() {
		q.ready = append(q.ready, s)
		pt.startMigrations()
		return
	}
	q.early = append(q.early, s)
	if q.timer == nil {
		q.timer = time.AfterFunc(routeChangeTimeout, pt.admitEarlySessions)
	}
	q.timer.Reset(routeChangeTimeout)
}

// admitEarlySessions starts the background migrations of the sessions that wait for the route to change.
func (pt *port) admitEarlySessions() {
	q := &pt.deferred
	q.mu.Lock()
	defer q.mu.Unlock()
	q.ready = append(q.ready, q.early...)
	q.early = nil
	pt.startMigrations()
}

// startMigrations starts the missing workers. The caller holds the queue's mu.
func (pt *port) startMigrations() {
	q := &pt.deferred
	for q.workers < min(backgroundMigrations, len(q.ready)) {
		q.workers++
		go pt.migrateDeferred()
	}
}

// migrateDeferred is a worker of the queue. It ends when the queue is empty.
func (pt *port) migrateDeferred() {
	for s := pt.deferred.next(); s != nil; s = pt.deferred.next() {
		began := time.Now()
		s.migration.migrateInBackground()
		if pause := 3 * time.Since(began); pause >= time.Millisecond {
			await(nil, pt.proxy.done, min(pause, maxMigrationPause))
		}
	}
}

// next removes the first session from the queue. If there is none, it returns nil, and the calling worker
// must end.
func (q *deferredQueue) next() *session {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.ready) == 0 {
		q.ready = nil
		q.workers--
		return nil
	}
	s := q.ready[0]
	q.ready[0] = nil
	q.ready = q.ready[1:]
	return s
}
