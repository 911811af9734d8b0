package proxy

import (
	"errors"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A session copies the global variables when it connects, and again at COM_RESET_CONNECTION and COM_CHANGE_USER. If they
// have not changed since a similar session did so, its defaults are known; see state.DefaultsCache. The statement that
// enables the session trackers then needs no round trip, and the client's first command follows it at once.

// sessionStart is what the proxy knows about the last login or reset. The session's mu guards it.
type sessionStart struct {
	generation uint64 // the result of Options.Generation before the server copied the variables; 0 if unknown
	migrated   bool   // the login was that of a migration, which can have changed the variables since
	// These fields hold what the response to the posted statement has shown, until dispatcher.acquire applies it.
	refusal *wire.Error
	changed bool
}

// startSession does what need not precede the response to a login, while the client reads that response.
func (s *session) startSession() {
	d := &s.dispatcher
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fetchPassword()
	if !s.migration.applies() {
		return
	}
	if d.ready() && !s.needsServer() && d.trackIfKnown() {
		return
	}
	s.askAfter(unusedDelay)
}

// trackIfKnown reports whether the session has its defaults now. The caller holds mu, which is released meanwhile.
func (d *dispatcher) trackIfKnown() (known bool) {
	d.acquire()
	d.s.mu.Unlock()
	defer d.s.mu.Lock()
	err := d.s.confine(func() error { return d.state.TrackIfKnown(d) })
	known = !d.state.LacksDefaults()
	d.release(err)
	return known
}

// noteGeneration is called before the server copies the global variables. The caller holds mu.
func (d *dispatcher) noteGeneration() {
	s := d.s
	d.start.generation, d.start.migrated = 0, s.migration.stage != attached
	if current := s.port.proxy.opt.Generation; current != nil && s.target.Kind == RouteLocal {
		d.start.generation = current()
	}
}

// Generation implements state.LocalConn.
func (d *dispatcher) Generation() uint64 {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	if d.start.migrated || d.generationChanged() {
		return 0
	}
	return d.start.generation
}

// copiedGeneration is like Generation, but also applies to the login of a migration.
func (d *dispatcher) copiedGeneration() uint64 {
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	if d.generationChanged() {
		return 0
	}
	return d.start.generation
}

// generationChanged reports whether a global variable may have changed since noteGeneration. The caller holds mu.
func (d *dispatcher) generationChanged() bool {
	return d.start.generation == 0 || d.start.generation != d.s.port.proxy.opt.Generation()
}

// Post implements state.LocalConn.
func (d *dispatcher) Post(payload []byte) error {
	s := d.s
	s.mu.Lock()
	if !d.connected() {
		s.mu.Unlock()
		return errDetached
	}
	s.conversation.Post()
	s.mu.Unlock()
	_, _ = d.server.Write(wire.AppendPacket(nil, 0, payload)) // a failure is detected by the next read from the server
	return nil
}

// skipPosted removes the response to the posted statement from the server's bytes. The caller holds mu.
func (d *dispatcher) skipPosted(b []byte) []byte {
	rest, err := d.s.conversation.SkipPosted(b)
	switch refusal, refused := errors.AsType[*wire.Error](err); {
	case refused:
		d.start.refusal = refusal
	case err != nil:
		d.s.endForViolation(err)
	case d.generationChanged():
		d.start.changed = true
		d.s.askAfter(0)
	}
	return rest
}

// settleStart passes the result of the posted statement to the tracked state. The caller holds mu, and acquires the dispatcher.
func (d *dispatcher) settleStart() {
	switch {
	case d.start.refusal != nil:
		d.state.TrackingRefused(d.start.refusal)
	case d.start.changed:
		d.state.DoubtDefaults()
	}
	d.start.refusal, d.start.changed = nil, false
}
