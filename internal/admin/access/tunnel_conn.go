package access

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
)

// Dial connects to an address from the host on which Open has logged in. ssh does not confirm the
// connection, so a failure appears as a dial error of the first Read or Write.
func (t *Tunnel) Dial(_ context.Context, _, addr string) (net.Conn, error) {
	l := t.current.Load()
	if l == nil {
		return nil, net.ErrClosed
	}
	near, far, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("create a socket for ssh: %w", err)
	}
	defer far.Close() //nolint:errcheck // ssh has its own copy
	// The proxy command prevents another login if the control socket is gone.
	cmd := exec.Command("ssh", "-F", os.DevNull, "-o", "ProxyCommand=false", "-S", l.socket, "-W", addr, "--", l.destination)
	cmd.Stdin = far
	cmd.Stdout = far
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, near.Close())
	}
	go cmd.Wait() //nolint:errcheck // the end of the connection reports a failure
	return &forwarded{Conn: near, process: cmd.Process, destination: l.destination}, nil
}

// socketPair returns two connected sockets that other child processes do not inherit.
func socketPair() (net.Conn, *os.File, error) {
	syscall.ForkLock.RLock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, err
	}
	near := os.NewFile(uintptr(fds[0]), "ssh")
	defer near.Close() //nolint:errcheck // the connection has its own copy
	far := os.NewFile(uintptr(fds[1]), "ssh")
	conn, err := net.FileConn(near)
	if err != nil {
		return nil, nil, errors.Join(err, far.Close())
	}
	return conn, far, nil
}

// forwarded is a connection through ssh.
type forwarded struct {
	net.Conn
	process     *os.Process
	destination string
	established atomic.Bool // the peer has sent data
}

func (c *forwarded) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.established.Store(true)
	}
	return n, c.explain(err)
}

func (c *forwarded) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, c.explain(err)
}

// explain converts an error before the peer's first byte to a dial error. With TLS, no request has
// been sent at that time.
func (c *forwarded) explain(err error) error {
	if err == nil || c.established.Load() {
		return err
	}
	return &net.OpError{Op: "dial", Net: "through " + c.destination, Err: errors.New("the node is down, or sshd does not allow TCP forwarding")}
}

func (c *forwarded) Close() error {
	_ = c.process.Kill() // fails if ssh has exited
	return c.Conn.Close()
}
