// Package listener stops and resumes the acceptance of TCP connections, without failing a connection that
// its client already regards as established. Closing a listener would reset those in its queue.
package listener

import (
	"context"
	"errors"
	"fmt"
	"math"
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

// dropSYN is a socket filter that drops requests for a connection. A TCP socket's filter sees the TCP
// header, whose byte 13 has the flags.
var dropSYN = []unix.SockFilter{
	{Code: unix.BPF_LD | unix.BPF_B | unix.BPF_ABS, K: 13},
	{Code: unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K, K: 0x02, Jf: 1},
	{Code: unix.BPF_RET | unix.BPF_K, K: 0},
	{Code: unix.BPF_RET | unix.BPF_K, K: math.MaxUint32},
}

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

func (m *member) set(mode Mode) error {
	if mode == m.mode {
		return nil
	}
	err := m.control(func(fd int) error {
		switch mode {
		case Refuse: // the socket stays bound to its port
			return unix.Shutdown(fd, unix.SHUT_RD)
		case Delay:
			filter := &unix.SockFprog{Len: uint16(len(dropSYN)), Filter: &dropSYN[0]}
			if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter); err != nil {
				return err
			}
		default:
			_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) // fails if there is no filter
		}
		return unix.Listen(fd, math.MaxInt32) // the kernel lowers the backlog to its limit
	})
	if err != nil {
		return fmt.Errorf("change listener %s: %w", m.Addr(), err)
	}
	m.mode = mode
	return nil
}

// hasQueue reports whether established connections wait to be accepted.
func (m *member) hasQueue() bool {
	var info *unix.TCPInfo
	err := m.control(func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	return err == nil && info.Unacked > 0 // for a listener, this field is the length of the queue
}

func (m *member) control(f func(fd int) error) error {
	raw, err := m.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = raw.Control(func(fd uintptr) { failure = f(int(fd)) })
	return errors.Join(err, failure)
}
