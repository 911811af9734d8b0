package apiserver

import (
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// The rate limit for logging refused TLS handshakes.
const (
	handshakeWarnInterval = time.Minute // minimum interval between warnings about one client
	handshakeClients      = 64          // maximum number of tracked clients; at this limit, all clients are forgotten
)

// handshakeLog receives the error log of net/http. It logs a warning if either side of a TLS
// handshake refuses the other's certificate. The usual causes are a client of another cluster, and
// a wrong clock. Everything else, such as a client that disconnects, is logged at debug level.
type handshakeLog struct {
	log *slog.Logger

	mu         sync.Mutex
	lastWarned map[string]time.Time // time of the last warning, by client host
}

// handshakePrefix begins net/http's message about a failed handshake.
const handshakePrefix = "http: TLS handshake error from "

// Write logs one message from net/http.
func (h *handshakeLog) Write(b []byte) (int, error) {
	text := strings.TrimSpace(string(b))
	client, why, ok := strings.Cut(strings.TrimPrefix(text, handshakePrefix), ": ")
	if !ok || !strings.HasPrefix(text, handshakePrefix) || !strings.Contains(why, "certificate") || !h.shouldWarn(client, time.Now()) {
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
