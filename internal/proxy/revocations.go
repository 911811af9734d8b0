package proxy

import (
	"context"
	"time"
)

// Revocations tracks the REVOKE statements that the local server has committed and that take effect
// only with the agent's help. It reads them from the binary log, so they are also detected in
// stored programs and in opaque sessions.
type Revocations interface {
	// Pending reports whether a connection has executed such a statement. It is called for each
	// chunk of a response, and must be cheap.
	Pending(connection uint32) bool
	// Complete waits until the connection's REVOKE statements have taken effect.
	Complete(ctx context.Context, connection uint32) error
}

// revocationTimeout is how long a response waits for Revocations.
const revocationTimeout = 10 * time.Second

// awaitRevocations holds a response back until the session's REVOKE statements have taken effect. If
// they do not, it ends the session and reports false.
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
