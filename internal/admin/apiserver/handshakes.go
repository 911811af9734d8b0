package apiserver

import (
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The rate limit for logging refused TLS handshakes.
const (
	handshakeWarnInterval = time.Minute // minimum interval between warnings about one client
	handshakeClients      = 64          // maximum number of tracked clients; at this limit, all clients are forgotten
	handshakeBrowsers     = 1024        // maximum number of tracked connections of browsers, likewise
)

// handshakeLog receives the error log of net/http. It logs a warning if either side of a TLS
// handshake refuses the other's certificate. The usual causes are a client of another cluster, and
// a wrong clock. Everything else, such as a client that disconnects or a browser that does not trust
// the node's certificate, is logged at debug level.
type handshakeLog struct {
	log *slog.Logger

	mu         sync.Mutex
	lastWarned map[string]time.Time // time of the last warning, by client host
	browsers   map[string]bool      // the addresses of recent connections of browsers and similar programs
}

// observe returns a copy of cfg that tells h which connections come from browsers. They offer
// HTTP/2, which PhxSQL's own clients never do.
func (h *handshakeLog) observe(cfg *tls.Config) *tls.Config {
	observed := cfg.Clone()
	observed.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		h.setBrowser(hello.Conn.RemoteAddr().String(), slices.Contains(hello.SupportedProtos, "h2"))
		if cfg.GetConfigForClient == nil {
			return nil, nil
		}
		return cfg.GetConfigForClient(hello)
	}
	return observed
}

func (h *handshakeLog) setBrowser(client string, browser bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !browser {
		delete(h.browsers, client)
		return
	}
	if len(h.browsers) >= handshakeBrowsers || h.browsers == nil {
		h.browsers = map[string]bool{}
	}
	h.browsers[client] = true
}

// isDistrust reports whether a handshake has failed because a program other than PhxSQL does not
// trust the node's certificate. PhxSQL's clients never send the alerts "unknown certificate" and
// "unknown certificate authority".
func (h *handshakeLog) isDistrust(client, why string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	alert, remote := strings.CutPrefix(why, "remote error: tls: ")
	return remote && (h.browsers[client] || strings.HasPrefix(alert, "unknown certificate"))
}

// handshakePrefix begins net/http's message about a failed handshake.
const handshakePrefix = "http: TLS handshake error from "

// Write logs one message from net/http.
func (h *handshakeLog) Write(b []byte) (int, error) {
	text := strings.TrimSpace(string(b))
	client, why, ok := strings.Cut(strings.TrimPrefix(text, handshakePrefix), ": ")
	refused := ok && strings.HasPrefix(text, handshakePrefix) && strings.Contains(why, "certificate")
	if !refused || h.isDistrust(client, why) || !h.shouldWarn(client, time.Now()) {
		h.log.Debug("connection failed", telemetry.KeyReason, text)
		return len(b), nil
	}
	hint := "that machine has the secret or token of another cluster; clients other than PhxSQL must not verify this certificate"
	if strings.Contains(why, "expired") {
		hint = "check the clocks of both machines"
	}
	h.log.Warn("connection refused", telemetry.KeyClient, client, telemetry.KeyReason, why, telemetry.KeyHint, hint)
	return len(b), nil
}

// shouldWarn limits the warnings about each client host to one per handshakeWarnInterval. It
// reports whether a warning is due, and if so, records the time of that warning.
func (h *handshakeLog) shouldWarn(client string, now time.Time) bool {
	host, _, err := net.SplitHostPort(client)
	if err != nil {
		host = client
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if at, ok := h.lastWarned[host]; ok && now.Sub(at) < handshakeWarnInterval {
		return false
	}
	if len(h.lastWarned) >= handshakeClients || h.lastWarned == nil {
		h.lastWarned = map[string]time.Time{}
	}
	h.lastWarned[host] = now
	return true
}
