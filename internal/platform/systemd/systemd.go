// Package systemd reports the state of a starting or stopping node to systemd; see sd_notify(3).
package systemd

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const notifySocket = "NOTIFY_SOCKET"

// Socket is the path of systemd's notification socket. It is empty if systemd expects no
// notifications.
type Socket string

// Find returns systemd's notification socket, and removes NOTIFY_SOCKET from the environment.
// Otherwise mysqld would inherit that variable and send its own notifications.
func Find() Socket {
	s := Socket(os.Getenv(notifySocket))
	_ = os.Unsetenv(notifySocket) // ignore the error, which occurs only for a malformed variable name
	return s
}

// Notify sends a state, such as "READY=1", to systemd. If sending fails, Notify logs the error.
func (s Socket) Notify(log *slog.Logger, state string) {
	if s == "" {
		return
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: string(s), Net: "unixgram"})
	if err == nil {
		_, err = c.Write([]byte(state))
		_ = c.Close() // the error can be ignored, because the datagram has already been sent whole or not at all
	}
	if err != nil {
		log.Warn("systemd notification failed", telemetry.KeyError, err)
	}
}

const (
	// A starting node checks its progress every startPoll. If it has read at least startProgress
	// more bytes, it asks systemd to extend the start timeout by startExtension.
	startPoll      = 5 * time.Second
	startProgress  = 1 << 20
	startExtension = 90 * time.Second
)

// ExtendStart keeps extending systemd's start timeout while the node is reading its replicated log,
// until ctx ends. If the node stops making progress, its start still times out. The callback read
// returns the number of bytes that the process has read so far.
func ExtendStart(ctx context.Context, read func() uint64, notify func(state string)) {
	for before := read(); retry.Sleep(ctx, startPoll) == nil; {
		if now := read(); now >= before+startProgress {
			notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", startExtension.Microseconds()))
			before = now
		}
	}
}

// ExtendStop keeps extending systemd's stop timeout until ctx ends. The caller must end ctx when the node stops
// making progress.
func ExtendStop(ctx context.Context, notify func(state string)) {
	for retry.Sleep(ctx, startPoll) == nil {
		notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", startExtension.Microseconds()))
	}
}

// Environ returns the environment for re-executing this program. It includes the variable that
// names systemd's notification socket.
func (s Socket) Environ() []string {
	if s == "" {
		return os.Environ()
	}
	return append(os.Environ(), notifySocket+"="+string(s))
}
