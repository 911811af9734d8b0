package clientaddr

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// Addresses records the real client address for each connection that this program opens to the
// server. It serves one server process at a time, and is safe for concurrent use.
type Addresses struct {
	server netip.AddrPort
	// replaced holds the connections for which the server's TCP socket has been replaced with a
	// Unix socket. It maps the inode of the Unix socket to the *clientConn. The map is needed if a
	// signal makes the kernel restart the server's getpeername call after the replacement. The
	// restarted call refers to the Unix socket, but must return the same client address.
	replaced sync.Map

	mu       sync.Mutex
	clients  map[netip.AddrPort]*clientConn // by the local address of this program's connection
	dialing  int                            // number of dials in progress; their connections are not in the clients map yet
	dialDone notify.Broadcast               // sent when a dial finishes
	err      error                          // the result of Err
	starts   uint64                         // number of server starts
}

// errNotRunning is the result of Err while no server is running.
var errNotRunning = errors.New("the server is not running")

// New chooses an unused loopback address for the server.
func New() (*Addresses, error) {
	b := make([]byte, 3)
	if _, err := rand.Read(b); err != nil {
		return nil, fmt.Errorf("choose an address for the server: %w", err)
	}
	ip := netip.AddrFrom4([4]byte{127, 16 + b[0]%200, b[1], 1 + b[2]%250})
	ln, err := net.Listen("tcp", netip.AddrPortFrom(ip, 0).String())
	if err != nil {
		return nil, fmt.Errorf("choose an address for the server: %w", err)
	}
	defer ln.Close() //nolint:errcheck // the server binds the address later
	return &Addresses{
		server:  ln.Addr().(*net.TCPAddr).AddrPort(),
		clients: map[netip.AddrPort]*clientConn{}, err: errNotRunning,
	}, nil
}

// Server returns the address on which the server must listen.
func (a *Addresses) Server() netip.AddrPort { return a.server }

// Err returns the reason why Dial cannot work now, or nil.
func (a *Addresses) Err() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.err
}

// Fault returns an error if this system cannot pass client addresses to the server. It returns nil
// if passing addresses works, or has not been tried yet.
func (a *Addresses) Fault() error {
	if err := a.Err(); !errors.Is(err, errNotRunning) {
		return err
	}
	return nil
}

// begin resets the state for a new server process. It returns a function that sets the error that
// Addresses.Err reports. After the next call of begin, the returned function has no effect. A
// goroutine left over from an earlier server process therefore cannot overwrite the new state.
func (a *Addresses) begin() (set func(error)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.starts++
	a.err = errNotRunning
	start := a.starts
	return func(err error) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.starts == start {
			a.err = err
		}
	}
}

// Dial connects to the server on behalf of a client, and lets the given loops watch the connection. It waits
// until the server has called getpeername for the connection. The wait also ends if the server sends data
// first, such as a "too many connections" error.
func (a *Addresses) Dial(ctx context.Context, client netip.AddrPort, loops *socket.Loops) (c net.Conn, err error) {
	v := &clientConn{address: client, replacement: -1}
	if err = a.Err(); err == nil {
		err = a.register(v, loops)
	}
	if err == nil {
		c, err = a.awaitServer(ctx, v, loops)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to the local server: %w", err)
	}
	return c, nil
}

// register begins the TCP connection of v, and makes it known to the method client.
func (a *Addresses) register(v *clientConn, loops *socket.Loops) error {
	a.mu.Lock()
	a.dialing++
	a.mu.Unlock()
	err := v.connect(a.server, loops)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dialing--
	a.dialDone.Send()
	if err == nil {
		a.clients[v.localAddr()] = v
	}
	return err
}

// client looks up a connection that this program has opened to the server. The argument is the
// connection's local address in this program. The server may call getpeername before Dial has
// registered the connection, so the lookup waits for any Dial in progress. If no Dial is in
// progress, an unknown connection belongs to another process.
func (a *Addresses) client(own netip.AddrPort) (v *clientConn, ok bool) {
	for {
		a.mu.Lock()
		v, ok = a.clients[own]
		dialDone, dialing := a.dialDone.Wait(), a.dialing
		a.mu.Unlock()
		if ok || dialing == 0 {
			return v, ok
		}
		<-dialDone
	}
}

// Wrap changes cmd to start the server with getpeername intercepted. The caller must call the
// returned function after the command has started or failed to start.
func (a *Addresses) Wrap(cmd *exec.Cmd) (started func()) {
	set := a.begin()
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		set(fmt.Errorf("create a socket pair: %w", err))
		cmd.Args = append(cmd.Args, "--skip-networking")
		return func() {}
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "launcher"), os.NewFile(uintptr(pair[1]), "launcher")
	if err := wrap(cmd, theirs); err != nil {
		set(err)
		cmd.Args = append(cmd.Args, "--skip-networking")
		_, _ = ours.Close(), theirs.Close()
		return func() {}
	}
	return func() {
		_ = theirs.Close()
		if cmd.Process == nil {
			_ = ours.Close()
			return
		}
		go a.serve(ours, cmd.Process.Pid, set)
	}
}
