package proxy

import (
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/platform/panics"
)

// abandonedLockTimeout is how long a session's mu may stay locked after a panic.
const abandonedLockTimeout = 30 * time.Second

// confine calls a function that examines the client's statements. If that panics, confine ends the session, and
// returns errDetached. The caller does not hold mu.
func (s *session) confine(f func() error) error {
	err := panics.Confine(s.port.proxy.log, f)
	if !errors.Is(err, panics.ErrRecovered) {
		return err
	}
	// A lock that is never released would block drains and changes of master. A crash is the lesser harm.
	crash := time.AfterFunc(abandonedLockTimeout, func() { panic("proxy: a recovered panic has left its session locked") })
	defer crash.Stop()
	s.finish(endingAfterPanic())
	return errDetached
}

// confineLocked is like confine for a caller that holds mu, which f must not release. It returns false after a panic.
func (s *session) confineLocked(f func()) bool {
	err := panics.Confine(s.port.proxy.log, func() error {
		f()
		return nil
	})
	if err != nil {
		s.stop(endingAfterPanic())
	}
	return err == nil
}

// endingAfterPanic is not of the kind endCut, after which a forwarding member would repeat the command.
func endingAfterPanic() ending {
	return ending{kind: endClosed, failure: outcomeUnknown(panics.ErrRecovered.Error()), always: true}
}
