package state

import (
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A session's defaults depend only on the global values, on its loginKind, and on init_connect. If the server has no
// init_connect, a session therefore starts as the last one of its kind did, as long as no global value changes.

// LocalConn is a Conn that can be connected to a server whose global variables this node sets.
type LocalConn interface {
	Conn
	// Generation identifies the global values that the session has copied at its last login or reset. It is 0 if they are
	// unknown, or may have changed since.
	Generation() uint64
	// Post sends a statement, and does not wait for its response. Before the Session is used for another command, the
	// LocalConn calls TrackingRefused if the statement has failed, or else DoubtDefaults if the generation has ended before the
	// response. Post returns an error only if the connection fails.
	Post(payload []byte) error
}

// knownStart is what the server has reported when a session enabled its trackers. It is immutable.
type knownStart struct {
	generation uint64
	expires    time.Time
	defaults   *defaults
	report     protocol.Result
}

// enableOnly enables the trackers of a session whose defaults are known.
const enableOnly = "SET " + copyPluginVariables + ", " + trackTransaction + " = CHARACTERISTICS, " + trackVariables + " = '*'"

// generationOf returns LocalConn.Generation, or 0 if the session's start may differ from that of others.
func (s *Session) generationOf(conn Conn) uint64 {
	local, ok := conn.(LocalConn)
	if !ok || s.shared == nil || s.collation == 0 || s.trackers.pending { // a reset may have failed
		return 0
	}
	return local.Generation()
}

// TrackIfKnown is like Track, but does nothing if it would have to wait for the server.
func (s *Session) TrackIfKnown(conn Conn) error {
	if !s.LacksDefaults() {
		return nil
	}
	if known := s.shared.knownStart(s.loginKind(), s.generationOf(conn)); known != nil {
		return s.startAs(known, conn)
	}
	return nil
}

// startAs enables the trackers of a session whose start is known, without waiting for the server.
func (s *Session) startAs(known *knownStart, conn Conn) error {
	if err := conn.(LocalConn).Post(protocol.Query(enableOnly, s.caps)); err != nil {
		return err
	}
	report := known.report
	s.absorb(&report, nil)
	s.settings = s.settings.withDefaults(known.defaults)
	s.trackers.enabled = true
	return nil
}

// DoubtDefaults makes the next Track read the variables that the session may have copied later than its other ones.
func (s *Session) DoubtDefaults() {
	for _, name := range defaultVariables {
		if strings.HasPrefix(name, "innodb_") {
			s.trackers.markStale(name)
		}
	}
	s.trackers.doubted = true
}

// reportOf returns the parts of a result that do not depend on the session's default schema.
func reportOf(r protocol.Result) protocol.Result {
	report := protocol.Result{Status: r.Status, Changes: slices.Clone(r.Changes)}
	report.FilterChanges(func(c protocol.Change) bool { return c.Tracker != protocol.TrackSchema })
	return report
}

// knownStart returns nil if no recent session of that kind has started in the generation.
func (c *DefaultsCache) knownStart(kind loginKind, generation uint64) *knownStart {
	if generation == 0 {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.starts[kind]; known != nil && known.generation == generation && time.Now().Before(known.expires) {
		return known
	}
	return nil
}

// recordStart keeps the start of a session, if its generation is known to have no init_connect.
func (c *DefaultsCache) recordStart(kind loginKind, start knownStart) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.initConnect != (initConnect{start.generation, false}) {
		return
	}
	if c.starts == nil || len(c.starts) >= maxCachedDefaults {
		c.starts = map[loginKind]*knownStart{}
	}
	start.expires = time.Now().Add(c.Lifetime)
	c.starts[kind] = &start
}

// initConnect says whether a generation of the global variables has that option.
type initConnect struct {
	generation uint64
	isSet      bool
}

// needsInitConnect reports whether readInitConnect must be called for a generation.
func (c *DefaultsCache) needsInitConnect(generation uint64) bool {
	if generation == 0 {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.initConnect.generation != generation
}

// readInitConnect changes FOUND_ROWS().
func (s *Session) readInitConnect(server server) error {
	if !s.shared.needsInitConnect(s.generationOf(server.conn)) {
		return nil
	}
	length, err := server.values("LENGTH(@@init_connect)")
	generation := s.generationOf(server.conn)
	if err != nil || generation == 0 {
		return err
	}
	s.shared.mu.Lock()
	defer s.shared.mu.Unlock()
	s.shared.initConnect = initConnect{generation, length[0] != "0"}
	return nil
}
