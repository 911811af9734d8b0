package lockout

import (
	"maps"
	"time"
)

const (
	// cleanWhileConnected is how long a node that receives all reports relies on its last check. The limit covers a
	// report that was lost without a disconnect, and a server that had not applied an ALTER USER yet.
	cleanWhileConnected = time.Minute
	// cleanWhileDisconnected applies instead if a member has been disconnected since. It limits the checks at a high rate
	// of logins.
	cleanWhileDisconnected = time.Second
)

// cleanSince holds the time at which this node last made sure that no member has failed logins for a key.
type cleanSince[K comparable] map[K]time.Time

func (c cleanSince[K]) dropOutdated(now time.Time) {
	maps.DeleteFunc(c, func(_ K, since time.Time) bool { return now.Sub(since) >= cleanWhileConnected })
}

// isCurrent reports whether the node would know of any failed login after the given time, which is zero if there has
// been no check. The function connected reports whether all members have been connected since then.
func isCurrent(since, now time.Time, connected func(since time.Time) bool) bool {
	age := now.Sub(since)
	return age < cleanWhileDisconnected || (age < cleanWhileConnected && connected(since))
}
