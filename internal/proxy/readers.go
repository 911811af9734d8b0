package proxy

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// reader is a session of the read-only port on the local server.
type reader struct {
	Client
	session     *session
	active      bool          // it runs a command, is in a transaction, or is known to hold a resource
	lastCommand time.Duration // see dispatcher.sentTime
}

func (p *Proxy) localReaders() (all []reader) {
	for _, s := range p.ro.all() {
		s.mu.Lock()
		if s.onLocalServer() {
			all = append(all, reader{s.describeClient(), s, s.isActive(), s.dispatcher.sentTime})
		}
		s.mu.Unlock()
	}
	return all
}

// isActive returns the value of reader.active. The caller holds mu.
func (s *session) isActive() bool {
	if s.handshake.Phase != protocol.PhaseCommand {
		return s.handshake.Phase == protocol.PhaseOpaque
	}
	return s.dispatcher.busy || !s.conversation.Idle() || s.mayHoldLocks() || (s.role.tracksState() && s.dispatcher.state.MayHold())
}

// Readers returns the local server's connections that belong to the read-only port.
func (p *Proxy) Readers() (ids []uint32) {
	for _, r := range p.localReaders() {
		ids = append(ids, r.Connection)
	}
	return ids
}

// WriterWaits reports whether the local server may have owed a session of the read-write port a response for the given time.
func (p *Proxy) WriterWaits(atLeast time.Duration) bool {
	sentBy := time.Since(started) - atLeast
	return slices.ContainsFunc(p.rw.all(), func(s *session) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		waits := s.conversation.Pending() && !s.conversation.Streaming() && s.dispatcher.sentTime <= sentBy
		return s.onLocalServer() && (waits || s.handshake.Phase == protocol.PhaseOpaque)
	})
}
