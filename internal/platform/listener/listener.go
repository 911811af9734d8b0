// Package listener stops and resumes the acceptance of TCP connections, without failing a connection that
// its client already regards as established. Closing a listener would reset those in its queue.
package listener

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Mode is what happens to a new connection.
type Mode uint8

const (
	// Accept establishes the connection.
	Accept Mode = iota
	// Delay ignores the request. The client's kernel repeats it, for the first time after a second.
	Delay
	// Refuse makes the attempt fail at once, as if nothing listened on the port.
	Refuse
)

const (
	// handshakeTime is how long Settle allows for the last packet of a TCP handshake.
	handshakeTime = 30 * time.Millisecond
	// queueTimeout is how long Settle waits for queued connections to be accepted.
	queueTimeout = time.Second
	// resumePoll is how often Accept checks whether a refusing listener has been resumed or closed.
	resumePoll = 10 * time.Millisecond
)

// Group is a set of listeners with one Mode. The zero value is empty and accepts connections. It is safe
// for concurrent use.
type Group struct {
	mu      sync.Mutex
	mode    Mode
	members []*member
}

// Add returns a listener that follows the group's mode until it is closed. The argument must be a TCP
// listener with a fixed port and without Multipath TCP. After an error, it is closed.
func (g *Group) Add(l net.Listener) (net.Listener, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := &member{TCPListener: l.(*net.TCPListener), group: g}
	if err := m.set(g.mode); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	g.members = append(g.members, m)
	return m, nil
}

// Set changes the mode of all listeners. To lose no connection, set Delay and call Settle before setting
// Refuse.
func (g *Group) Set(mode Mode) (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mode = mode
	for _, m := range g.members {
		err = errors.Join(err, m.set(mode))
	}
	return err
}

// Settle waits until the connections that began before the mode Delay have been accepted.
func (g *Group) Settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	for queued := true; queued && retry.Sleep(ctx, handshakeTime) == nil; {
		g.mu.Lock()
		queued = slices.ContainsFunc(g.members, (*member).hasQueue)
		g.mu.Unlock()
	}
}

type member struct {
	*net.TCPListener
	group *Group
	mode  Mode // guarded by the group's mu
}

// Accept blocks while the listener refuses connections.
func (m *member) Accept() (net.Conn, error) {
	for {
		c, err := m.TCPListener.Accept()
		if !errors.Is(err, unix.EINVAL) {
			return c, err
		}
		time.Sleep(resumePoll)
	}
}

// Close also removes the listener from its group.
func (m *member) Close() error {
	g := m.group
	g.mu.Lock()
	defer g.mu.Unlock()
	g.members = slices.DeleteFunc(g.members, func(other *member) bool { return other == m })
	return m.TCPListener.Close()
}
