package netlab

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Client is the number of the process that created the lab. Like a node's number, it is accepted by
// ClientAddr and in a Block.
const Client = 254

// Blocked packets are routed by the table blockTable to the gateway blockGateway, whose hardware
// address is blackholeMAC. Unlike a route of the type blackhole, this returns no error to the sender.
const (
	blockTable   = 100
	blockGateway = 250
)

// Block describes a firewall rule in the client network. It silently drops the packets of new and
// established TCP connections from one party to one port of a node.
type Block struct {
	From int // a node, or Client
	To   int
	Port uint16
}

// BlockPort adds a block, which lasts until UnblockPorts or Heal is called. The network of the
// calling process is never changed, so a block of Client drops only the node's responses.
func (lab *Lab) BlockPort(b Block) error {
	lab.blocked = true
	port := netlink.NewRulePortRange(b.Port, b.Port)
	responses := lab.blockRule(b.From)
	responses.Sport = port
	err := lab.addBlockRule(b.To, responses)
	if err == nil && b.From != Client {
		requests := lab.blockRule(b.To)
		requests.Dport = port
		err = lab.addBlockRule(b.From, requests)
	}
	if err != nil {
		return fmt.Errorf("block port %d of node %d: %w", b.Port, b.To, err)
	}
	return nil
}

// blockRule returns a routing rule that drops the TCP packets to a party.
func (lab *Lab) blockRule(to int) *netlink.Rule {
	r := netlink.NewRule()
	r.Table = blockTable
	r.IPProto = unix.IPPROTO_TCP
	r.Dst = netlink.NewIPNet(net.ParseIP(lab.ClientAddr(to)).To4())
	return r
}

func (lab *Lab) addBlockRule(node int, r *netlink.Rule) error {
	return lab.configure(node, func(h *netlink.Handle, link netlink.Link) error {
		index, gateway := link.Attrs().Index, net.ParseIP(lab.ClientAddr(blockGateway))
		return errors.Join(
			h.NeighSet(&netlink.Neigh{LinkIndex: index, Family: unix.AF_INET, IP: gateway, State: netlink.NUD_PERMANENT, HardwareAddr: blackholeMAC}),
			h.RouteReplace(&netlink.Route{LinkIndex: index, Table: blockTable, Gw: gateway}),
			h.RuleAdd(r))
	})
}

// UnblockPorts removes all blocks.
func (lab *Lab) UnblockPorts() error {
	if !lab.blocked {
		return nil // other faults also work on a kernel without routing rules
	}
	for i := range lab.nodes {
		err := lab.configure(i+1, func(h *netlink.Handle, _ netlink.Link) error {
			rules, err := h.RuleListFiltered(unix.AF_INET, &netlink.Rule{Table: blockTable}, netlink.RT_FILTER_TABLE)
			for _, r := range rules {
				err = errors.Join(err, h.RuleDel(&r))
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("unblock ports of node %d: %w", i+1, err)
		}
	}
	return nil
}

// HasAddress reports whether a node has an IPv4 address on its link to the client network.
func (lab *Lab) HasAddress(node int, ip string) (found bool, err error) {
	err = lab.configure(node, func(h *netlink.Handle, link netlink.Link) error {
		list, err := h.AddrList(link, unix.AF_INET)
		found = slices.ContainsFunc(list, func(a netlink.Addr) bool { return a.IP.String() == ip })
		return err
	})
	return found, err
}

// configure calls do with a node's network configuration and its link to the client network.
func (lab *Lab) configure(node int, do func(*netlink.Handle, netlink.Link) error) error {
	h, err := netlink.NewHandleAt(lab.nodes[node-1], unix.NETLINK_ROUTE)
	if err != nil {
		return fmt.Errorf("enter network of node %d: %w", node, err)
	}
	defer h.Close()
	link, err := h.LinkByName("ethc")
	if err != nil {
		return fmt.Errorf("find link of node %d: %w", node, err)
	}
	return do(h, link)
}
