package proxy

import (
	"errors"
	"net"
	"strings"
	"syscall"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/resolver"
)

// Cause is why a client does not get in. Its text is a stable name for programs.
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
	const (
		codeOutOfMemory    = 1037 // ER_OUTOFMEMORY
		codeOutOfResources = 1041 // ER_OUT_OF_RESOURCES
		codeNoThread       = 1135 // ER_CANT_CREATE_THREAD
		codeOffline        = 3032 // ER_SERVER_OFFLINE_MODE
		codeInsecure       = 3159 // ER_SECURE_TRANSPORT_REQUIRED
	)
	switch e.Code {
	case codeTooMany:
		if strings.Contains(e.Message, "file descriptors") { // see refuseForFiles
			return CauseFiles
		}
		if strings.HasPrefix(e.Message, tooMany) {
			return CauseConnections
		}
		return CauseNoRoute
	case codeOutOfMemory, codeOutOfResources, codeNoThread, codeOffline:
		return CauseServer
	case codeShutdown:
		return CauseNoRoute
	case codeInsecure:
		return CauseTLSRequired
	case codeBadHop:
		if strings.HasSuffix(e.Message, "timed out") {
			return CauseLoginTimeout
		}
		return CauseBadHandshake
	}
	return CauseDenied
}
