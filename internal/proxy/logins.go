package proxy

import (
	"errors"
	"net"
	"strings"
	"syscall"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/resolver"
)

// Cause is why a client cannot connect. Its text is a stable name for programs.
type Cause string

// The causes that lie with the cluster or its surroundings.
const (
	CauseNoRoute     Cause = "no_route"
	CauseNameLookup  Cause = "name_lookup_failed"
	CauseUnreachable Cause = "port_unreachable"
	CauseConnections Cause = "too_many_connections"
	CauseFiles       Cause = "too_many_files"
	CauseServer      Cause = "server_unavailable"
	CauseMemberTLS   Cause = "member_tls_failed"
)

// The causes that any client can bring about, even without an account.
const (
	CauseDenied       Cause = "access_denied"
	CauseTLSRequired  Cause = "tls_required"
	CauseTLSHandshake Cause = "tls_handshake"
	CauseLoginTimeout Cause = "login_timeout"
	CauseBadHandshake Cause = "bad_handshake"
)

// Causes lists all causes.
var Causes = [...]Cause{
	CauseNoRoute, CauseNameLookup, CauseUnreachable, CauseConnections, CauseFiles, CauseServer, CauseMemberTLS,
	CauseDenied, CauseTLSRequired, CauseTLSHandshake, CauseLoginTimeout, CauseBadHandshake,
}

// ByClient reports whether a client can bring the cause about. Such a cause says nothing about the node.
func (c Cause) ByClient() bool {
	return c == CauseDenied || c == CauseTLSRequired || c == CauseTLSHandshake || c == CauseLoginTimeout || c == CauseBadHandshake
}

var (
	errClientTLS = errors.New("start TLS with the client")
	errServerTLS = errors.New("start TLS with the server")
)

// causeOfEnding returns why the proxy has refused a session before its login. The caller holds mu.
func causeOfEnding(s *session, why ending) Cause {
	var response *wire.Error
	switch err := why.cause; {
	case err == nil:
		return causeOfResponse(why.failure)
	case why.failure.Code != 0: // see session.refuse
		return causeOfConnect(err, s.target)
	case errors.As(err, &response):
		return causeOfResponse(*response)
	case errors.Is(err, errClientTLS):
		return CauseTLSHandshake
	case errors.Is(err, errServerTLS):
		return CauseMemberTLS
	}
	return CauseBadHandshake
}

// causeOfConnect classifies an error in connecting to the target of a route.
func causeOfConnect(err error, target Route) Cause {
	var lookup *net.DNSError
	var network net.Error
	switch {
	case errors.Is(err, errServerFull):
		return CauseConnections
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		return CauseFiles
	case errors.As(err, &lookup), errors.Is(err, resolver.ErrPending):
		return CauseNameLookup
	case !errors.As(err, &network):
		return CauseNoRoute
	case target.isRemote():
		return CauseUnreachable
	}
	return CauseServer
}

// causeOfResponse classifies the error with which a server or a proxy has refused a login. An unknown
// error counts against the client, because it must not make the node unready.
func causeOfResponse(e wire.Error) Cause {
	switch e.Code {
	case wire.CodeTooManyConnections:
		if strings.Contains(e.Message, scarceFiles) {
			return CauseFiles
		}
		if strings.HasPrefix(e.Message, tooMany) {
			return CauseConnections
		}
		return CauseNoRoute
	case wire.CodeOutOfMemory, wire.CodeOutOfResources, wire.CodeCannotCreateThread, wire.CodeOfflineMode:
		return CauseServer
	case wire.CodeShutdown:
		return CauseNoRoute
	case wire.CodeSecureTransportRequired:
		return CauseTLSRequired
	case wire.CodeBadHandshake:
		if strings.HasSuffix(e.Message, loginTimedOut) {
			return CauseLoginTimeout
		}
		return CauseBadHandshake
	}
	return CauseDenied
}
