package hostaddr

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/netlab"
)

// network is a test network of three machines, each connected through its interface "ethp". The
// address of machine N ends in N.
type network struct {
	*testing.T
	lab    *netlab.Lab
	prefix string
}

func eachFamily(t *testing.T, test func(network)) {
	testenv.NotShort(t)
	if os.Geteuid() != 0 {
		t.Skip("network namespaces need root")
	}
	lab, err := netlab.New(3)
	if err != nil {
		t.Fatal(err)
	}
	defer lab.Close()
	t.Run("IPv4", func(t *testing.T) { test(network{t, lab, strings.TrimSuffix(lab.PeerAddr(1), "1")}) })
	t.Run("IPv6", func(t *testing.T) {
		n := network{t, lab, "fd00:1::"}
		for i := 1; i <= 3; i++ {
			n.on(i, func() error {
				if err := os.WriteFile("/proc/sys/net/ipv6/conf/ethp/disable_ipv6", []byte("0"), 0); err != nil {
					t.Skip("the kernel has no IPv6: ", err)
				}
				return n.configure(i, 64)
			})
		}
		test(n)
	})
}

func (n network) ip(host int) netip.Addr { return netip.MustParseAddr(fmt.Sprint(n.prefix, host)) }

func (n network) on(machine int, f func() error) {
	n.Helper()
	if err := n.lab.Within(machine, f); err != nil {
		n.Fatalf("machine %d: %v", machine, err)
	}
}

// eventually repeats a check on a machine until it succeeds.
func (n network) eventually(machine int, what string, check func() error) {
	n.Helper()
	testenv.EventuallyNil(n, what, func() error { return n.lab.Within(machine, check) })
}

// configure adds a permanent address in the current namespace.
func (n network) configure(host, bits int) error {
	link, err := netlink.LinkByName("ethp")
	if err != nil {
		return err
	}
	ip := n.ip(host)
	return netlink.AddrAdd(link, &netlink.Addr{IPNet: &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(bits, ip.BitLen())}, Flags: unix.IFA_F_NODAD})
}

func (n network) find(machine, host int) (a Address) {
	n.Helper()
	n.eventually(machine, "the interface is up", func() (err error) {
		a, err = Find(n.ip(host))
		return err
	})
	return a
}

func probeFinds(a Address, want []byte) func() error {
	return func() error {
		if got, err := a.Probe(); err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("the probe found %q, want %q: %v", got, net.HardwareAddr(want), err)
		}
		return nil
	}
}

func TestVirtualIPMovesBetweenMachines(t *testing.T) {
	eachFamily(t, func(n network) {
		first, second := n.find(1, 100), n.find(2, 100)
		var l net.Listener
		n.on(1, func() (err error) {
			l, err = Listen(n.Context(), netip.AddrPortFrom(n.ip(100), 0))
			return err
		})
		defer l.Close()
		n.on(1, func() error { return first.Add(MaxLifetime) })
		if n.find(1, 100) != first {
			n.Error("a restarted process does not recognize the address")
		}
		n.eventually(2, "the holder responds", probeFinds(second, first.mac[:]))
		n.on(1, probeFinds(first, nil))
		n.on(1, func() error {
			c, err := net.Dial("udp", netip.AddrPortFrom(n.ip(101), 9).String())
			if err != nil {
				return err
			}
			defer c.Close()
			if toAddr(c.LocalAddr().(*net.UDPAddr).IP) == n.ip(100) || first.InUse() {
				return errors.New("the address is in use, or is the source of outgoing packets")
			}
			return nil
		})
		n.on(3, func() error {
			c, err := net.Dial("tcp", l.Addr().String())
			if err == nil {
				n.Cleanup(func() { c.Close() })
			}
			return err
		})
		n.eventually(1, "the address is in use", func() error {
			if !first.InUse() {
				return errors.New("the connection was not found")
			}
			return first.Add(time.Second)
		})
		n.eventually(2, "the kernel removes the address", probeFinds(second, nil))

		n.on(2, func() error { return second.Add(MaxLifetime) })
		testenv.EventuallyNil(n, "the client learns the new holder", func() error {
			n.on(2, second.Announce)
			var list []netlink.Neigh
			err := n.lab.Within(3, func() (err error) {
				list, err = netlink.NeighList(0, family(second.ip))
				return err
			})
			if !slices.ContainsFunc(list, func(e netlink.Neigh) bool {
				return toAddr(e.IP) == second.ip && slices.Equal(e.HardwareAddr, second.mac[:])
			}) {
				return fmt.Errorf("its neighbors are %v: %v", list, err)
			}
			return nil
		})
		n.on(2, second.Remove)
		n.on(2, second.Remove)
		n.on(1, probeFinds(first, nil))
	})
}

// DHCPv6 gives a machine an address with a host prefix, and its network is only a route.
func TestNetworkIsTakenFromRoutesWithoutGateway(t *testing.T) {
	eachFamily(t, func(n network) {
		neighbor := n.ip(3)
		onLink, routed := netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.51.100.0/24")
		if neighbor.Is6() {
			onLink, routed = netip.MustParsePrefix("2001:db8:1::/64"), netip.MustParsePrefix("2001:db8:2::/64")
		}
		ip := onLink.Addr().Next()
		for machine := 1; machine <= 2; machine++ {
			n.find(machine, 100)
			n.on(machine, func() error {
				return errors.Join(addRoute(onLink, nil), addRoute(routed, neighbor.AsSlice()), addRoute(netip.PrefixFrom(ip, 0), nil))
			})
		}
		var holder, other Address
		n.on(1, func() (err error) {
			if holder, err = Find(ip); err != nil {
				return err
			}
			return holder.Add(MaxLifetime)
		})
		n.on(1, func() error {
			if again, err := Find(ip); again != holder {
				return fmt.Errorf("the holder does not find the address again: %v", err)
			}
			if _, err := Find(routed.Addr().Next()); !errors.Is(err, ErrNoNetwork) {
				return fmt.Errorf("an address behind a gateway: %v", err)
			}
			return nil
		})
		n.on(2, func() (err error) {
			other, err = Find(ip)
			return err
		})
		n.eventually(2, "the holder responds", probeFinds(other, holder.mac[:]))
	})
}

// addRoute adds a route in the current namespace.
func addRoute(to netip.Prefix, gateway net.IP) error {
	link, err := netlink.LinkByName("ethp")
	if err != nil {
		return err
	}
	dst := &net.IPNet{IP: to.Masked().Addr().AsSlice(), Mask: net.CIDRMask(to.Bits(), to.Addr().BitLen())}
	return netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Dst: dst, Gw: gateway, Priority: 2000})
}

func TestUnusableVirtualIPIsRefused(t *testing.T) {
	eachFamily(t, func(n network) {
		refuses := func(ip netip.Addr, text string) error {
			if _, err := Find(ip); err == nil || !strings.Contains(err.Error(), text) {
				return fmt.Errorf("%s: got %v, want %q", ip, err, text)
			}
			return nil
		}
		n.find(1, 100)
		n.on(1, func() error {
			if n.ip(1).Is4() {
				return errors.Join(refuses(n.ip(255), "reserved"), refuses(netip.MustParseAddr("192.0.2.1"), "outside"))
			}
			return refuses(netip.MustParseAddr("2001:db8::1"), "outside")
		})
		n.on(1, func() error {
			return errors.Join(n.configure(50, n.ip(50).BitLen()),
				refuses(n.ip(50), "already has"), refuses(n.ip(1), "already has"), refuses(n.ip(0), "reserved"))
		})
		if err := n.lab.SetPeerLink(1, false); err != nil {
			n.Fatal(err)
		}
		n.eventually(1, "the interface is down", func() error { return refuses(n.ip(100), "is down") })
		if err := n.lab.SetPeerLink(1, true); err != nil {
			n.Fatal(err)
		}
	})
}

func TestMissingNetAdminCapabilityIsReported(t *testing.T) {
	result := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread without capabilities ends
		var none [2]unix.CapUserData
		_ = unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0])
		result <- checkCapabilities()
	}()
	if err := <-result; err == nil || !strings.Contains(err.Error(), "CAP_NET_ADMIN") {
		t.Errorf("got %v", err)
	}
}

func TestMalformedARPAndNeighborPacketsAreParsedSafely(t *testing.T) {
	v4, v6 := Address{ip: netip.MustParseAddr("192.0.2.1")}, Address{ip: netip.MustParseAddr("2001:db8::1")}
	rapid.Check(t, func(t *rapid.T) {
		for ip, valid := range map[netip.Addr][]byte{v4.ip: v4.arpRequest(v4.ip), v6.ip: v6.neighborMessage(neighborAdvertisement, 0, targetLinkOption)} {
			packet := append(valid[:rapid.IntRange(0, len(valid)).Draw(t, "length")], rapid.SliceOf(rapid.Byte()).Draw(t, "rest")...)
			if owner := ownerOf(ip, packet); owner != nil && len(owner) != 6 {
				t.Fatalf("the owner is %v", owner)
			}
		}
	})
}
