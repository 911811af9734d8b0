package agent

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/listener"
	"github.com/phxsql/phxsql/internal/platform/resolver"
)

// listeners are the ports of a node. The splitting port is nil unless it is configured.
type listeners struct {
	rw, ro, split, peer, admin net.Listener
	clients                    listener.Group // the client ports, also those on the virtual IP
}

// splitPort returns the number that tells the splitting port from the read-write port, or 0.
func (l *listeners) splitPort() uint16 {
	number := func(ln net.Listener) uint16 { return ln.Addr().(*net.TCPAddr).AddrPort().Port() }
	if l.split == nil || number(l.split) == number(l.rw) {
		return 0
	}
	return number(l.split)
}

// listenForClients opens a client port. It omits Go's default keepalive, which costs four system calls for each
// client. The proxy sets its own.
func (l *listeners) listenForClients(ctx context.Context, network, addr string) (net.Listener, error) {
	options := net.ListenConfig{KeepAlive: -1}
	options.SetMultipathTCP(false)
	port, err := options.Listen(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return l.clients.Add(port)
}

// open opens all ports. The caller must call close even if open fails.
func (l *listeners) open(ctx context.Context, c *config.Config, names *resolver.Resolver) (err error) {
	for _, port := range []struct {
		listener *net.Listener
		addr     string
		listen   func(ctx context.Context, network, addr string) (net.Listener, error)
	}{
		{&l.rw, c.Listen.RW, l.listenForClients},
		{&l.ro, c.Listen.RO, l.listenForClients},
		{&l.split, c.Listen.Split, l.listenForClients},
		{&l.peer, c.Listen.Peer, new(net.ListenConfig).Listen},
		{&l.admin, c.Listen.Admin, new(net.ListenConfig).Listen},
	} {
		if port.listener == &l.split && port.addr == "" {
			continue
		}
		addr := names.Local(ctx, port.addr)
		if *port.listener, err = port.listen(context.WithoutCancel(ctx), "tcp", addr); err != nil {
			if why, next := config.PortFault(addr); why != "" {
				return hint.Add(errors.New(why), next)
			}
			return fmt.Errorf("listen: %w", err)
		}
	}
	return nil
}

func (l *listeners) close() {
	for _, port := range []net.Listener{l.rw, l.ro, l.split, l.peer, l.admin} {
		if port != nil {
			_ = port.Close()
		}
	}
}
