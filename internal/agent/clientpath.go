package agent

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/clientpath"
	"github.com/phxsql/phxsql/internal/cluster/failover/virtualip"
)

// newClientPath builds the component that tests whether new clients can connect through this node.
func newClientPath(a *Agent) *clientpath.Monitor {
	o := clientpath.Options{
		Self: a.cfg.Node.ID, Boot: a.boot, Proxy: a.proxy, Logger: a.component("proxy"),
		Ports: []clientpath.Port{
			{Name: clientpath.PortRW, Local: localAddress(a.listeners.rw), Advertised: a.advertised.RW},
			{Name: clientpath.PortRO, Local: localAddress(a.listeners.ro), Advertised: a.advertised.RO},
		},
		Active: func() bool {
			_, member := a.group.Leader().Members.Find(a.cfg.Node.ID)
			return member && !a.withdrawn()
		},
		HasMaster: func() bool { return a.peers.Master() != 0 },
		Others:    a.membersInContact, Changed: a.peers.AnnounceNow,
		AnswersProbes: func(addr string) bool {
			_, an := a.peers.MemberAt(addr)
			return an != nil && an.Member.Clients != nil
		},
		Certificates: a.certificates,
	}
	if a.listeners.split != nil {
		o.Ports = append(o.Ports, clientpath.Port{Name: clientpath.PortSplit, Local: localAddress(a.listeners.split), Advertised: a.advertised.Split})
	}
	if !a.witness() {
		o.LogIn, o.ServerPID = a.db.Greets, a.db.PID
	}
	return clientpath.New(o)
}

// localAddress returns the address at which this process reaches one of its listeners.
func localAddress(l net.Listener) string {
	addr := l.Addr().(*net.TCPAddr).AddrPort()
	if addr.Addr().IsUnspecified() { // Go listens on both IPv4 and IPv6
		addr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), addr.Port())
	}
	return addr.String()
}

// membersInContact returns the status of the other members that are connected to this node.
func (a *Agent) membersInContact() (list []api.MemberStatus) {
	for _, m := range a.group.Leader().Members.List {
		if an, alive := a.peers.Alive(m.ID); alive && m.ID != a.cfg.Node.ID && a.peers.Reaches(m.ID) && !an.Member.Service.Withdrawn() {
			list = append(list, an.Member)
		}
	}
	return list
}

// certificates lists the certificates that this node presents or trusts.
func (a *Agent) certificates(context.Context) []api.Certificate {
	list := clientpath.Describe(a.frontend.ports.InUse(), time.Now())
	if expires := a.creds.Expires(); !expires.IsZero() {
		list = append(list, api.Certificate{Use: clientpath.UseNode, Expires: expires.UTC(), Automatic: true})
	}
	return list
}

// addClientPath adds to this node's status whether new clients can connect.
func (a *Agent) addClientPath(m *api.MemberStatus) {
	v := a.clientPath.Verdict()
	m.Clients, m.Certificates = &v.Status, v.Certificates
	m.Problems = append(m.Problems, v.Problems...)
	m.Notices = append(m.Notices, v.Notices...)
}

// virtualIPHealth describes how well this node serves the clients of the virtual IP.
func (a *Agent) virtualIPHealth() virtualip.Health {
	v := a.clientPath.Verdict()
	address, _ := a.settings.Now().Proxy.VirtualAddress() // validated when the configuration was loaded
	return virtualip.Health{Confirmed: v.Confirmed, Suspected: v.Suspected, Crowded: v.Crowded(func() int { return a.proxy.SessionsAt(address) })}
}
