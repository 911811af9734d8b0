package proxy

import "time"

// While there is no master, thousands of sessions can be waiting for one. Only a few of them try to connect
// at a time. Otherwise their attempts would delay the election, and then each other. Sessions that migrate
// have their own slots, so that they do not queue behind the new connections of a lost node's clients.
const (
	newSessionSlots = 16
	migrationSlots  = 64
)

// waitingSession counts a session that has found no server as waiting, until its method end is called.
type waitingSession struct {
	port  *port
	slots chan struct{} // the channel in which the session holds a slot; nil if it has none
}

// beginWaiting is called after a session's first failed attempt to connect, which began at the given time. It
// returns when the session may try again, when the limit has passed, or when the session has ended.
func (s *session) beginWaiting(began, limit time.Time) *waitingSession {
	pt := s.port
	pt.stats.waiting.Add(1)
	pt.outage.CompareAndSwap(nil, &began)
	w := &waitingSession{port: pt}
	if s.forwarded() { // the forwarding member limits these sessions
		return w
	}
	slots := pt.newSessionSlots
	if s.migration.inProgress() {
		slots = pt.migrationSlots
	}
	timer := time.NewTimer(time.Until(limit))
	defer timer.Stop()
	select {
	case slots <- struct{}{}:
		w.slots = slots
	case <-timer.C:
	case <-s.done:
	}
	return w
}

func (w *waitingSession) end() {
	w.port.stats.waiting.Add(-1)
	if w.slots != nil {
		<-w.slots
	}
}
