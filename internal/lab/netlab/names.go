package netlab

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"
)

// nameServerAddrs are the addresses of each node's two name servers, in its own namespace.
var nameServerAddrs = [2]string{"127.0.0.53", "127.0.0.54"}

// resolverFiles replace the files of the same names in /etc for the processes of a node.
var resolverFiles = map[string]string{
	"resolv.conf":   "nameserver " + nameServerAddrs[0] + "\nnameserver " + nameServerAddrs[1] + "\n",
	"hosts":         "127.0.0.1 localhost\n",
	"nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
}

// Names gives the nodes of a lab host names, which resolve to their addresses in the client
// network. Each node has two name servers of its own, so that they can fail for that node alone.
type Names struct {
	lab     *Lab
	dir     string // holds resolverFiles
	servers map[int][]*NameServer
}

// HostName returns the host name of a node.
func HostName(node int) string { return fmt.Sprintf("db%d.drill.test", node) }

// ServeNames starts the name servers, and writes the resolver's files to dir. The caller must call
// Close.
func (lab *Lab) ServeNames(dir string) (*Names, error) {
	for name, text := range resolverFiles {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return nil, fmt.Errorf("configure resolver: %w", err)
		}
	}
	n := &Names{lab: lab, dir: dir, servers: map[int][]*NameServer{}}
	for i := range lab.nodes {
		if err := lab.Within(i+1, func() error { return n.listen(i + 1) }); err != nil {
			n.Close()
			return nil, fmt.Errorf("start name servers of node %d: %w", i+1, err)
		}
	}
	return n, nil
}

func (n *Names) listen(node int) error {
	for _, ip := range nameServerAddrs {
		conn, err := net.ListenPacket("udp4", ip+":53")
		if err != nil {
			return err
		}
		s := &NameServer{conn: conn}
		s.Set(n.Zone())
		n.servers[node] = append(n.servers[node], s)
		go s.serve()
	}
	return nil
}

// Zone returns a new zone with the correct addresses of all nodes.
func (n *Names) Zone() Zone {
	z := Zone{Hosts: map[string]netip.Addr{}}
	for i := range n.lab.nodes {
		z.Hosts[HostName(i+1)] = netip.MustParseAddr(n.lab.ClientAddr(i + 1))
	}
	return z
}

// Servers returns a node's name servers, in the order in which it asks them.
func (n *Names) Servers(node int) []*NameServer { return n.servers[node] }

// Heal makes all name servers respond correctly.
func (n *Names) Heal() {
	for _, servers := range n.servers {
		for _, s := range servers {
			s.Set(n.Zone())
		}
	}
}

// Close stops the name servers.
func (n *Names) Close() {
	for _, servers := range n.servers {
		for _, s := range servers {
			_ = s.conn.Close()
		}
	}
}

// Within is like Lab.Within, and a process that the function starts also uses the node's name
// servers. The calling thread moves to a private mount namespace for good, so it stays locked and
// ends with its goroutine. Call Within only on a goroutine that does nothing else.
func (n *Names) Within(node int, start func() error) error {
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("detach mount namespace: %w", err)
	}
	for name := range resolverFiles {
		err := unix.Mount(filepath.Join(n.dir, name), filepath.Join("/etc", name), "", unix.MS_BIND, "")
		if err != nil && (name == "resolv.conf" || !errors.Is(err, unix.ENOENT)) {
			return fmt.Errorf("replace /etc/%s for node %d: %w", name, node, err)
		}
	}
	return n.lab.Within(node, start)
}
