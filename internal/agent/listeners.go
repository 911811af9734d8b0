package agent

import (
	"errors"
	"fmt"
	"net"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// listeners are the ports of a node. The splitting port is nil unless it is configured.
type listeners struct{ rw, ro, split, peer, admin net.Listener }

// open opens all ports. The caller must call close even if open fails.
func (l *listeners) open(c *config.Config) (err error) {
	for _, port := range []struct {
		listener *net.Listener
		addr     string
	}{{&l.rw, c.Listen.RW}, {&l.ro, c.Listen.RO}, {&l.split, c.Listen.Split}, {&l.peer, c.Listen.Peer}, {&l.admin, c.Listen.Admin}} {
		if port.listener == &l.split && port.addr == "" {
			continue
		}
		if *port.listener, err = net.Listen("tcp", port.addr); err != nil {
			if why, next := config.PortFault(port.addr); why != "" {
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
