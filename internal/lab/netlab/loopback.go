package netlab

import (
	"fmt"
	"net"
	"os"
	"sync"
)

// Loopback returns a loopback address that is unique to this process, so that a restarted server
// can always listen on its former port again. 127.0.0.1 cannot guarantee that, because it is the
// source address of outgoing loopback connections. While the server is down, the kernel could
// assign the server's port to such a connection.
func Loopback() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 1+pid>>16&0x3f, pid>>8&0xff, pid&0xff)
}

// allocated holds the ports that FreePorts has returned.
var allocated struct {
	sync.Mutex
	ports map[int]bool
}

// FreePorts returns n unused ports of an address. It never returns a port twice, because an earlier
// caller may not be listening yet.
func FreePorts(host string, n int) ([]int, error) {
	allocated.Lock()
	defer allocated.Unlock()
	if allocated.ports == nil {
		allocated.ports = map[int]bool{}
	}
	var ports []int
	for len(ports) < n {
		l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			return nil, fmt.Errorf("find free port: %w", err)
		}
		defer l.Close() // keep the listener open until the function returns, so that the kernel offers a different port each time
		if port := l.Addr().(*net.TCPAddr).Port; !allocated.ports[port] {
			allocated.ports[port] = true
			ports = append(ports, port)
		}
	}
	return ports, nil
}
