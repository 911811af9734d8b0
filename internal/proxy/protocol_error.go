package proxy

import (
	"errors"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// reportProtocolError is called with the error that ends a session. If the proxy has not understood
// the server, it logs and counts the error, because that is a bug in the proxy. The caller holds mu.
func (s *session) reportProtocolError(err error) {
	if !errors.Is(err, protocol.ErrProtocol) {
		return
	}
	s.port.stats.protocolErrors.Add(1)
	s.port.proxy.log.Error("session closed because the server's response was not understood; report this as a bug",
		"port", s.port.name, "client", s.address(s.socket).String(), "err", err)
}
