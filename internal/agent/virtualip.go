package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/failover/virtualip"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/hostaddr"
	"github.com/phxsql/phxsql/paxos"
)

// callVirtualIP asks a member for its vote on who holds the virtual IP.
var callVirtualIP = peers.Declare[virtualip.Request, virtualip.Response]("virtual_ip")

// disconnectTimeout limits the time for disconnecting the clients of the virtual IP, so that they
// cannot delay a move of the address for long.
const disconnectTimeout = 250 * time.Millisecond

// newVirtualIP builds the component that manages the cluster's virtual IP address.
func newVirtualIP(a *Agent) *virtualip.Keeper {
	k := virtualip.New(virtualip.Options{
		Self: a.cfg.Node.ID, Boot: a.boot, Listen: a.listenOn, Logger: a.log,
		Address: func() netip.Addr {
			if a.fork.Pending() {
				return netip.Addr{} // a fork still has the virtual IP setting of the cluster that it was copied from
			}
			address, _ := a.settings.Now().Proxy.VirtualAddress() // validated when the configuration was loaded
			return address
		},
		View: func() virtualip.View {
			lead, s := a.group.Leader(), a.loop.Last()
			return virtualip.View{
				Members: lead.Members, Leader: lead.Leader, Rank: a.rank, Reaches: a.peers.Reaches, Lease: a.settings.Now().Consensus.Lease.D(),
				Routed: s != nil && s.View.Route != decide.Route{}, Health: a.virtualIPHealth(), Stopping: a.withdrawn(),
			}
		},
		Call: func(ctx context.Context, to paxos.NodeID, r virtualip.Request) (res virtualip.Response, err error) {
			err = callVirtualIP.Call(ctx, a.peers, to, r, &res)
			return res, err
		},
		Find: func(address netip.Addr) (virtualip.Interface, error) { return hostaddr.Find(address) },
		Disconnect: func(address netip.Addr) {
			ctx, cancel := context.WithTimeout(context.Background(), disconnectTimeout)
			defer cancel()
			a.proxy.Disconnect(ctx, address, "this node has given up the virtual IP")
		},
		Acquired: func(address netip.Addr, previous paxos.NodeID) {
			a.events.Record(events.Event{Kind: events.VirtualIPAcquired, Peer: previous, Reason: address.String()})
		},
	})
	callVirtualIP.Handle(a.peers, k.Vote)
	return k
}

// checkVirtualIP returns an error if a change of the settings would set the virtual IP to the
// address of a member.
func (a *Agent) checkVirtualIP(ctx context.Context, set map[string]string) error {
	ip, err := netip.ParseAddr(set[config.VirtualIPKey])
	if err != nil {
		return nil //nolint:nilerr // the key is not being set, or the validation of its value reports the error
	}
	st, _ := a.Status(ctx) // never fails
	return virtualip.CheckUnused(ip, st.Members, a.resolver)
}

// clientPort is a port for MySQL clients, and the function that serves it.
type clientPort struct {
	listener net.Listener
	serve    func(net.Listener) error
}

func (a *Agent) clientPorts() []clientPort {
	ports := []clientPort{{a.listeners.rw, a.proxy.ServeRW}, {a.listeners.ro, a.proxy.ServeRO}}
	if a.listeners.split != nil {
		ports = append(ports, clientPort{a.listeners.split, a.proxy.ServeSplit})
	}
	return ports
}

// listenOn makes the client ports accept connections to an additional IP address, the virtual IP,
// and adds that address to the ports' TLS certificate. A port that listens on a loopback address
// stays private to this machine.
func (a *Agent) listenOn(ctx context.Context, address netip.Addr) (stop func(), err error) {
	var opened []net.Listener
	stop = func() {
		for _, l := range opened {
			_ = l.Close()
		}
		a.frontend.certify(netip.Addr{})
	}
	a.frontend.certify(address)
	for _, port := range a.clientPorts() {
		own := port.listener.Addr().(*net.TCPAddr).AddrPort()
		if own.Addr().IsLoopback() && port.listener == a.listeners.rw {
			stop()
			return nil, hint.Add(errors.New("listen.rw is a loopback address"), "let the port listen on all interfaces, or on the machine's address")
		}
		if own.Addr().IsUnspecified() || own.Addr().IsLoopback() {
			continue
		}
		l, err := hostaddr.Listen(ctx, netip.AddrPortFrom(address, own.Port()))
		if err == nil {
			l, err = a.listeners.clients.Add(l)
		}
		if err != nil {
			stop()
			return nil, fmt.Errorf("open client port: %w", err)
		}
		opened = append(opened, l)
		a.tasks.startCritical(func(context.Context) error { return port.serve(l) })
	}
	return stop, nil
}

// certify adds the virtual IP address to the certificate of the client ports. Passing the zero
// netip.Addr removes the virtual IP from the certificate.
func (d *frontend) certify(address netip.Addr) { d.ports.SetVirtualIP(address) }
