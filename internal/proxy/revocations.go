package proxy

import (
	"context"
	"time"
)

// Revocations tracks committed REVOKE statements that take effect on the local server only after
// the agent has completed them. Revocations finds these statements in the binary log, so it also
// detects a REVOKE in a stored program or in an opaque session (TLS passthrough).
type Revocations interface {
	// Pending reports whether a connection has executed a REVOKE statement that the agent must
	// still complete. It is called for each chunk of a response, and must be cheap.
	Pending(connection uint32) bool
	// Complete waits until the connection's REVOKE statements have taken effect.
	Complete(ctx context.Context, connection uint32) error
}

// revocationTimeout is how long a response waits for Revocations.
const revocationTimeout = 10 * time.Second

// awaitRevocations holds a response back until the session's REVOKE statements have taken effect.
// If the wait fails or times out, awaitRevocations ends the session and returns false.
func (s *session) awaitRevocations() bool {
	r := s.port.proxy.opt.Revocations
	if r == nil {
		return true
	}
	s.mu.Lock()
	connection := s.handshake.Greeting.Connection
	s.mu.Unlock()
	if !r.Pending(connection) {
		return true
	}
	s.serverReader.leave()
	ctx, cancel := s.context(revocationTimeout)
	defer cancel()
	err := r.Complete(ctx, connection)
	if err != nil {
		s.finish(ending{kind: endCut, failure: outcomeUnknown("a REVOKE may have left privileges; see SHOW GRANTS: " + err.Error())})
	}
	return err == nil
}
