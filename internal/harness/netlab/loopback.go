package netlab

import (
	"fmt"
	"net"
	"os"
	"sync"
)

// Loopback is this process's own address on the loopback interface. All programs' connections
// come from 127.0.0.1: one of them could get the port of a server there while it is stopped, and
// keep it from coming back. On an address that nobody connects from, ports are free that were.
func Loopback() string {
	pid := os.Getpid()
	return fmt.Sprintf("127.%d.%d.%d", 1+pid>>16&0x3f, pid>>8&0xff, pid&0xff)
}

// given are the ports that FreePorts has returned.
var given struct {
	sync.Mutex
	ports map[int]bool
}

// FreePorts finds ports of an address that nobody listens on. It returns none twice: who asked
// before may not listen yet.
func FreePorts(host string, n int) ([]int, error) {
	given.Lock()
	defer given.Unlock()
	if given.ports == nil {
		given.ports = map[int]bool{}
	}
	var ports []int
	for len(ports) < n {
		l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		if err != nil {
			return nil, fmt.Errorf("find free port: %w", err)
		}
		defer l.Close() // after all were found: the kernel offers another one each time
		if port := l.Addr().(*net.TCPAddr).Port; !given.ports[port] {
			given.ports[port] = true
			ports = append(ports, port)
		}
	}
	return ports, nil
}
