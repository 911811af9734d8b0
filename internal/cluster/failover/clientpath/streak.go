package clientpath

import (
	"time"

	"github.com/phxsql/phxsql/internal/proxy"
)

const (
	// faultGrace is how long tests must fail before the fault counts. It exceeds the time limit of one
	// test, so that a pause of this process is not a fault.
	faultGrace = 3 * time.Second
	// routeGrace applies instead while a port has no route, which is normal during a switchover.
	routeGrace = 8 * time.Second
)

// streak is the latest series of failed tests. It is zero if the latest test has succeeded.
type streak struct {
	fault *proxy.PathFault // the result of the latest test
	since time.Time        // when the first test began
	// confirmed is set if the tests have failed for long enough.
	confirmed bool
}

// after returns the streak after another test, which ran from began until ended.
func (s streak) after(f *proxy.PathFault, began, ended time.Time) streak {
	next := streak{fault: f, since: s.since}
	switch {
	case f == nil:
		return streak{}
	case s.fault == nil || s.waiting() != next.waiting():
		next.since = began
	case next.waiting():
		next.confirmed = ended.Sub(s.since) >= routeGrace
	default:
		next.confirmed = ended.Sub(s.since) >= faultGrace
	}
	return next
}

// waiting reports whether the port has no route.
func (s streak) waiting() bool { return s.fault != nil && s.fault.Cause == proxy.CauseNoRoute }

// refuted reports whether a client's successful login, during the probe or since the previous one, shows
// that the fault is not real. On an overloaded machine, a test can time out although clients, which wait
// longer, connect. A fault of the server comes from a test that began before the probe.
func refuted(f *proxy.PathFault, loginDuring, loginSince bool) bool {
	return f != nil && ((f.Cause == proxy.CauseUnreachable && loginDuring) || (f.Cause == proxy.CauseServer && loginSince))
}
