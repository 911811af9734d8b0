package state

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// DefaultsCache lets sessions share equal defaults, and predicts those of a new session. The server confirms a
// prediction, unless it follows from a knownStart. The cache is safe for concurrent use, and its zero value is empty.
type DefaultsCache struct {
	// Encrypted is set while the cluster encrypts all databases.
	Encrypted atomic.Bool
	// Lifetime is how long sessions rely on a knownStart or a completeLogin before the server
	// confirms it again. It must not change.
	Lifetime time.Duration

	mu          sync.Mutex
	latest      map[loginKind]*defaults
	byCondition map[string]*defaults
	starts      map[loginKind]*knownStart
	claims      map[claimKind]completeLogin
	initConnect initConnect
}

// maxCachedDefaults limits each map of a DefaultsCache. At the limit, the cache is emptied.
const maxCachedDefaults = 128

// loginKind holds the properties of a connection that affect its defaults.
type loginKind struct {
	version               int
	caps                  uint32
	collation             uint16
	changedUser, wasReset bool
}

func (c *connection) loginKind() loginKind {
	const ignoreSpace, interactive = 1 << 8, 1 << 10 // CLIENT_IGNORE_SPACE, CLIENT_INTERACTIVE
	return loginKind{
		version: c.version, caps: c.caps & (ignoreSpace | interactive), collation: c.collation, changedUser: c.changedUser, wasReset: c.wasReset,
	}
}

// predict returns the defaults of the latest such login, or nil.
func (c *DefaultsCache) predict(kind loginKind) *defaults {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.latest[kind]
}

// share records the defaults of a login, and returns their shared copy.
func (c *DefaultsCache) share(kind loginKind, d *defaults) *defaults {
	if c == nil {
		return d
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.latest == nil || max(len(c.latest), len(c.byCondition)) >= maxCachedDefaults {
		c.latest = map[loginKind]*defaults{}
		c.byCondition = map[string]*defaults{}
	}
	if shared := c.byCondition[d.condition]; shared != nil {
		d = shared
	}
	c.byCondition[d.condition] = d
	c.latest[kind] = d
	return d
}

// ShareDefaults makes the session use a cache until the next call of LoggedIn.
func (s *Session) ShareDefaults(cache *DefaultsCache) { s.shared = cache }

// LacksDefaults reports whether Track has yet to record the defaults of the last login or reset.
func (s *Session) LacksDefaults() bool { return !s.trackers.enabled && s.needsTracking() }

// LacksSettings reports whether Track must read settings that the server has not reported, and may do that while the client
// is idle. It must lose no value of the last statement, unless that is the first. MariaDB's driver changes the trackers in its
// first statement, and gets a warning, which afterward only a plain SHOW WARNINGS can return.
func (s *Session) LacksSettings() bool {
	return s.trackers.enabled && s.needsTracking() && !s.tx.open() && (s.last.unrestorable() == 0 || (s.commands == 1 && s.last.rowCount == 0))
}

// setAndConfirmDefaults runs the SET that enables the trackers. It returns the session's defaults if
// they are as predicted. Otherwise the caller must call learnDefaults.
//
// The same SET assigns the result of the comparison to session_track_schema, which the server then reports.
// Unlike a query, this needs no round trip of its own, and preserves FOUND_ROWS().
func (s *Session) setAndConfirmDefaults(server server) (r *protocol.Response, confirmed *defaults, err error) {
	predicted := s.shared.predict(s.loginKind())
	if predicted != nil {
		r, err = server.query(beginComparison + predicted.condition + ")")
	}
	if predicted == nil || indexOfUnknown(predicted.names, err) >= 0 {
		r, err = server.query(beginTracking)
		return r, nil, err
	}
	if err != nil {
		return nil, nil, err
	}
	r.Result.FilterChanges(func(c protocol.Change) bool {
		if c.Tracker == protocol.TrackVariable && string(c.Name) == trackSchema && string(c.Value) == "ON" {
			confirmed = predicted
		}
		return true
	})
	return r, confirmed, nil
}

// learnDefaults reads the session's defaults, and turns session_track_schema on again.
func (s *Session) learnDefaults(server server) (*defaults, error) {
	if s.last.unknown&statement.ReadsFoundRows != 0 { // the value survives a reset
		if err := s.last.capture(server); err != nil {
			return nil, err
		}
	}
	d, err := readDefaults(server, defaultVariables)
	if err != nil {
		return nil, err
	}
	if err := s.readInitConnect(server); err != nil {
		return nil, err
	}
	if err := s.last.restoreFoundRows(server); err != nil {
		return nil, err
	}
	return s.shared.share(s.loginKind(), d), server.exec("SET " + trackSchema + " = ON")
}
