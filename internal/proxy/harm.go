package proxy

import (
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// maxHarms is the number of harmed sessions that a node remembers. At the limit, the oldest is forgotten.
const maxHarms = 5000

// Harm describes a session of this node's client that has not survived a change of master or a Dismissal intact.
type Harm struct {
	Client
	// Closed is false if the session continues without its transaction or statement.
	Closed bool
	// Uncertain is set by Foresee if the session may also stay intact.
	Uncertain bool
	// Blocker is set if the session was ended for its locks, which also happens without a change of master.
	Blocker bool
	// Resumes is set if nothing is lost, because the work can continue on another member.
	Resumes bool
	// Work names work that is not a client's session.
	Work   string
	Reason string
	At     time.Time // set by AddHarm
}

// harms lists the harms of the sessions, oldest first.
type harms struct {
	mu      sync.Mutex
	list    []Harm
	dropped time.Time // when the last forgotten harm had happened
}

// recordHarm adds the session to the result of Harmed. The caller holds mu.
func (s *session) recordHarm(closed bool, reason string) {
	s.port.proxy.AddHarm(Harm{Client: s.describeClient(), Closed: closed, Reason: reason})
}

// AddHarm adds a session to the result of Harmed.
func (p *Proxy) AddHarm(harm Harm) {
	harm.At = time.Now()
	h := &p.harms
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.list) == maxHarms {
		h.dropped = h.list[0].At
		h.list = h.list[1:]
	}
	h.list = append(h.list, harm)
}

// WhyResultCut is the reason of a Harm that the old master records for another member's client.
const WhyResultCut = "[unknown_outcome] it had not read its whole result"

// recordCutResults records the sessions that are about to lose the local server in the middle of a result. Another
// member's client may notice that much later, when it has read all the rows that are on their way.
func (pt *port) recordCutResults() {
	for _, s := range pt.all() {
		s.mu.Lock()
		if s.role == roleForwarded && s.onLocalServer() && s.isReceivingResult() {
			s.recordHarm(true, WhyResultCut)
		}
		s.mu.Unlock()
	}
}

// isReceivingResult reports whether the server has sent a part of a result set. The caller holds mu.
func (s *session) isReceivingResult() bool {
	c := &s.conversation
	return c.ClientBusy() && c.Pending() && !c.Unanswered() && !c.AwaitsResult() && !c.AwaitsFile() && !s.readsBinaryLog() &&
		(s.dispatcher.last == wire.ComQuery || s.dispatcher.last == wire.ComStmtExecute || s.dispatcher.last == wire.ComStmtFetch)
}

// readsBinaryLog reports whether the response is a binary log stream. The caller holds mu.
func (s *session) readsBinaryLog() bool {
	return s.stages.interception.streaming || s.conversation.Streaming()
}

// Harmed returns the latest harm of each session since the given time, and whether it still knows
// all of them.
func (p *Proxy) Harmed(since time.Time) (list []Harm, complete bool) {
	h := &p.harms
	h.mu.Lock()
	defer h.mu.Unlock()
	type key struct {
		client ClientKey
		work   string
	}
	listed := map[key]bool{}
	for _, x := range slices.Backward(h.list) {
		if k := (key{x.Key(), x.Work}); !x.At.Before(since) && !listed[k] {
			listed[k], list = true, append(list, x)
		}
	}
	slices.Reverse(list)
	return list, h.dropped.Before(since)
}

// Migrating returns the number of sessions whose migration has begun, and can still fail.
func (p *Proxy) Migrating() (n int) {
	for _, s := range p.rw.all() {
		s.mu.Lock()
		if m := &s.migration; s.ending == nil && (m.stage != attached || s.interruption() != nil) {
			n++
		}
		s.mu.Unlock()
	}
	return n
}
