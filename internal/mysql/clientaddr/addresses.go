//go:build linux

package clientaddr

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"sync"

	"golang.org/x/sys/unix"
)

// Addresses records the real client address for each connection that this program opens to the
// server. It serves one server process at a time, and is safe for concurrent use.
type Addresses struct {
	server netip.AddrPort

	mu sync.Mutex
	// listener is the address at which the running server accepts connections; see server.replaceListener.
	listener unix.Sockaddr
	clients  map[string]netip.AddrPort // by the name of this program's end of the connection; see nameOf
	err      error                     // the result of Err
	starts   uint64                    // number of server starts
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
		clients: map[string]netip.AddrPort{}, err: errNotRunning,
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
	a.listener = &unix.SockaddrInet4{Addr: a.server.Addr().As4(), Port: int(a.server.Port())}
	start := a.starts
	return func(err error) {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.starts == start {
			a.err = err
		}
	}
}

// Wrap changes cmd to start the server with its system calls intercepted. The caller must call the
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
