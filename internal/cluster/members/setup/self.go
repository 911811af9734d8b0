package setup

import (
	"net"
	"os"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// localNames returns the host names and addresses that can identify this machine in a member list.
func localNames() map[string]bool {
	names := map[string]bool{}
	if h, err := os.Hostname(); err == nil {
		names[strings.ToLower(h)] = true
		short, _, _ := strings.Cut(h, ".")
		names[strings.ToLower(short)] = true
	}
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return names
	}
	for _, a := range addrs {
		if ip, ok := a.(*net.IPNet); ok && !ip.IP.IsLoopback() {
			names[ip.IP.String()] = true
		}
	}
	return names
}

// findSelfAmong returns the ID of the member whose host is among the given names. It returns 0
// unless exactly one member matches.
func findSelfAmong(members []api.InitMember, names map[string]bool) paxos.NodeID {
	var found paxos.NodeID
	for _, m := range members {
		host, _, err := net.SplitHostPort(m.Peer)
		if err != nil {
			continue
		}
		host = strings.ToLower(host)
		short, _, _ := strings.Cut(host, ".")
		if !names[host] && (net.ParseIP(host) != nil || !names[short]) {
			continue
		}
		if found != 0 {
			return 0
		}
		found = m.ID
	}
	return found
}
