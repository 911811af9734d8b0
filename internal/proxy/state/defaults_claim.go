package state

import "time"

// Reading a new connection's defaults is the most expensive statement of a migration, and all other
// clients wait during the claims of a recovery phase. If one claim has found that the master gives
// a login exactly the defaults of its session, later claims with the same defaults therefore do not
// read them. Each only makes sure that no global value has changed since.

// ClaimConn is a Conn to a master in its recovery phase.
type ClaimConn interface {
	Conn
	// Epoch identifies the master.
	Epoch() uint64
	// AskGeneration is like LocalConn.Generation, but can ask the master's node. It returns an
	// error as Do does.
	AskGeneration() (uint64, error)
}

// claimKind identifies the claims that lack the same defaults after their logins.
type claimKind struct {
	epoch    uint64
	login    loginKind
	defaults *defaults
}

// completeLogin records that the logins of a claimKind lack no default in one generation of the
// global variables.
type completeLogin struct {
	generation uint64 // 0 if each claim must read its defaults
	expires    time.Time
}

// copyPluginVariables is an assignment that makes a session copy the variables of plugins, which it
// otherwise does only when it first uses one of them. It turns a tracker on.
const copyPluginVariables = trackSchema + " = (@@innodb_table_locks >= 0)"

// restoreDefaults gives a new connection the session's defaults, and then calls the function. That
// function must run a SET that begins with the given assignments. It is called again if the
// defaults turn out to be missing.
func (s *Session) restoreDefaults(server server, set func(first string) error) (err error) {
	claim, isClaim := server.conn.(ClaimConn)
	switch {
	case !s.trackers.enabled:
		err = s.enableTrackers(server)
	case isClaim && s.shared != nil && s.collation != 0:
		return s.restoreSharedDefaults(claim, set)
	default:
		_, err = s.settings.defaults.restore(server)
	}
	if err != nil {
		return err
	}
	return set(enableTrackers)
}

func (s *Session) restoreSharedDefaults(claim ClaimConn, set func(first string) error) error {
	kind := claimKind{claim.Epoch(), s.loginKind(), s.settings.defaults}
	expected, _ := s.shared.completeLogin(kind)
	if expected != 0 {
		if err := set(enableTrackers + ", " + copyPluginVariables); err != nil {
			return err
		}
		if generation, err := claim.AskGeneration(); err != nil || generation == expected {
			return err
		}
		s.shared.recordCompleteLogin(kind, 0)
	}
	complete, err := s.settings.defaults.restore(server{claim, s.caps})
	if _, recorded := s.shared.completeLogin(kind); complete && expected == 0 && !recorded {
		err = s.shareCompleteLogin(claim, kind)
	}
	if err != nil {
		return err
	}
	return set(enableTrackers)
}

// shareCompleteLogin is called if a new connection lacks none of the session's defaults. With
// init_connect, the next one may.
func (s *Session) shareCompleteLogin(claim ClaimConn, kind claimKind) error {
	var generation uint64
	length, err := server{claim, s.caps}.values("LENGTH(@@init_connect)")
	if err == nil && length[0] == "0" {
		generation, err = claim.AskGeneration()
	}
	if err == nil {
		s.shared.recordCompleteLogin(kind, generation)
	}
	return err
}

// completeLogin returns what has recently been recorded for a kind of claim.
func (c *DefaultsCache) completeLogin(kind claimKind) (generation uint64, recorded bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.claims[kind]; time.Now().Before(known.expires) {
		return known.generation, true
	}
	return 0, false
}

func (c *DefaultsCache) recordCompleteLogin(kind claimKind, generation uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.claims == nil || len(c.claims) >= maxCachedDefaults {
		c.claims = map[claimKind]completeLogin{}
	}
	c.claims[kind] = completeLogin{generation, time.Now().Add(c.Lifetime)}
}
