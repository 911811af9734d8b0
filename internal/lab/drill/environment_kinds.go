package drill

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/internal/lab/outage"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// EnvironmentKind is a kind of fault in the environment of a cluster.
type EnvironmentKind struct {
	Name, Family, Description string
	// OnRequest excludes the kind from the defaults: it runs only when requested by name or family.
	OnRequest bool
	// cause is a regular expression that matches a problem, as "name: reason", if it names this fault.
	cause string
	// inject injects a fault and describes it.
	inject func(context.Context, *scene) (string, error)
}

// The problems that name each cause.
const (
	namesCause       = `^(name_unresolved|name_lookup_failed|address_unreachable):`
	portsCause       = `^(port_unreachable|port_blocked|address_unreachable):`
	peerPortCause    = `^(unreachable|cut_off):` // in addition to portsCause
	connectionsCause = `^too_many_connections:`
	descriptorsCause = `^too_many_files:`
	certificateCause = `^certificate_expired:`
	clockCause       = `^(clock_differs|clocks_disagree):`
)

// noFault is a period without a fault, in which no problem may be reported.
var noFault = EnvironmentKind{Name: "none", inject: func(context.Context, *scene) (string, error) { return "no fault", nil }}

// EnvironmentKinds are all kinds of faults of the environment.
var EnvironmentKinds = []EnvironmentKind{
	nameFault("dns-slow", "both name servers respond after 2 to 8 s", func(s *scene, zones []netlab.Zone) {
		for i := range zones {
			zones[i].Delay = timeBetween(s.rng, 2*time.Second, 8*time.Second)
		}
	}),
	nameFault("dns-first-dead", "the first name server does not respond", func(_ *scene, zones []netlab.Zone) { zones[0].Silent = true }),
	nameFault("dns-dead", "no name server responds", func(_ *scene, zones []netlab.Zone) {
		zones[0].Silent, zones[1].Silent = true, true
	}),
	nameFault("dns-refusing", "the name servers fail, or deny that the names exist", func(s *scene, zones []netlab.Zone) {
		zones[0] = netlab.Zone{Failing: s.rng.IntN(2) == 0}
		zones[1] = zones[0]
	}),
	nameFault("dns-wrong", "the names lead to other members, or to an unused address", func(s *scene, zones []netlab.Zone) {
		unused := s.rng.IntN(2) == 0
		for _, n := range s.Nodes {
			host := s.other(n).ID
			if unused {
				host = absentHost
			}
			zones[0].Hosts[netlab.HostName(n.ID)] = netip.MustParseAddr(s.net.ClientAddr(host))
		}
		zones[1] = zones[0]
	}),
	{Name: "port-peer", Family: "port", Description: "the peer port is blocked between two members", cause: portsCause, inject: blockPeerPort},
	{Name: "port-master", Family: "port", Description: "the holder cannot reach the master's read-write port", cause: portsCause, inject: blockMasterPort},
	{Name: "port-any", Family: "port", Description: "one member cannot reach one port of another", cause: portsCause, inject: blockAnyPort},
	{Name: "port-closed", Family: "port", Description: "a port of one node is blocked for all other parties", cause: portsCause, inject: closePort},
	{
		Name: "port-client", Family: "port", Description: "a node's read-write port is blocked for the client alone (only on request: no member can detect it)",
		OnRequest: true, cause: portsCause, inject: blockClient,
	},
	{Name: "connections-engine", Family: "limit", Description: "clients use up engine.max_connections", cause: connectionsCause, inject: exhaustEngine},
	{Name: "connections-proxy", Family: "limit", Description: "clients use up proxy.max_connections", cause: connectionsCause, inject: exhaustProxy},
	{Name: "descriptors", Family: "limit", Description: "clients use up the file descriptors of an agent", cause: descriptorsCause, inject: exhaustDescriptors},
	{
		Name: "certificate-expired", Family: "certificate", Description: "the certificate in proxy.tls_cert expires",
		cause: certificateCause, inject: expireCertificates,
	},
	{Name: "clock-jump", Family: "clock", Description: "the wall clock of an agent jumps by up to 400 days", cause: clockCause, inject: jumpWallClock},
}

// FindEnvironmentKinds returns the kinds with the given names or families, or the default kinds if
// names is empty.
func FindEnvironmentKinds(names []string) ([]EnvironmentKind, error) {
	var known []string
	var kinds []EnvironmentKind
	for _, k := range EnvironmentKinds {
		known = append(known, k.Name)
		if (len(names) == 0 && !k.OnRequest) || slices.Contains(names, k.Name) || slices.Contains(names, k.Family) {
			kinds = append(kinds, k)
		}
	}
	for _, name := range names {
		if !slices.ContainsFunc(kinds, func(k EnvironmentKind) bool { return k.Name == name || k.Family == name }) {
			return nil, hint.Add(fmt.Errorf("choose fault %q: unknown fault", name), "the faults are "+strings.Join(known, ", "))
		}
	}
	return kinds, nil
}

// nameFault returns a kind that changes the responses of the two name servers of some nodes.
func nameFault(name, description string, change func(s *scene, zones []netlab.Zone)) EnvironmentKind {
	inject := func(_ context.Context, s *scene) (string, error) {
		victims, text := s.victims()
		zones := []netlab.Zone{s.names.Zone(), s.names.Zone()}
		change(s, zones)
		for _, n := range victims {
			for i, server := range s.names.Servers(n.ID) {
				server.Set(zones[i])
			}
		}
		return description + ", for " + text, nil
	}
	return EnvironmentKind{Name: name, Family: "dns", Description: description, cause: namesCause, inject: inject}
}

// The default ports, which nodes use in their own namespaces.
const (
	splitPort = 3305
	rwPort    = 3306
	roPort    = 3307
	peerPort  = 3308
	adminPort = 3309
)

func pick[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// block blocks a port of a node for some parties, which are node IDs or netlab.Client.
func (s *scene) block(to *Node, port uint16, from ...int) (string, error) {
	if port == peerPort {
		s.causes = append(s.causes, outage.Cause{Span: outage.Span{End: math.MaxInt64}, Problem: regexp.MustCompile(peerPortCause)})
	}
	var parties []string
	for _, id := range from {
		if err := s.net.BlockPort(netlab.Block{From: id, To: to.ID, Port: port}); err != nil {
			return "", err
		}
		party := fmt.Sprint("node ", id)
		if id == netlab.Client {
			party = "the client"
		}
		parties = append(parties, party)
	}
	return fmt.Sprintf("port %d of node %d is blocked for %s", port, to.ID, strings.Join(parties, ", ")), nil
}

func blockPeerPort(_ context.Context, s *scene) (string, error) {
	a, _ := s.victim()
	b := shuffled(s.Cluster, a, s.rng)[0]
	_, err := s.block(a, peerPort, b.ID)
	if err == nil {
		_, err = s.block(b, peerPort, a.ID)
	}
	return fmt.Sprintf("port %d is blocked between nodes %d and %d", peerPort, a.ID, b.ID), err
}

func blockMasterPort(_ context.Context, s *scene) (string, error) {
	if s.holder == s.master {
		return s.block(s.master, rwPort, s.other(s.master).ID)
	}
	return s.block(s.master, rwPort, s.holder.ID)
}

func blockAnyPort(_ context.Context, s *scene) (string, error) {
	nodes := shuffled(s.Cluster, nil, s.rng)
	return s.block(nodes[0], pick[uint16](s.rng, rwPort, roPort, peerPort, adminPort), nodes[1].ID)
}

func closePort(_ context.Context, s *scene) (string, error) {
	n, _ := s.victim()
	parties := []int{netlab.Client}
	for _, other := range s.without([]*Node{n}) {
		parties = append(parties, other.ID)
	}
	return s.block(n, pick[uint16](s.rng, rwPort, rwPort, rwPort, roPort, peerPort, adminPort), parties...)
}

func blockClient(_ context.Context, s *scene) (string, error) {
	return s.block(pick(s.rng, s.Nodes...), rwPort, netlab.Client)
}

func expireCertificates(ctx context.Context, s *scene) (string, error) {
	victims, text := s.victims()
	renew := func(expires time.Time) error {
		return victims.each(func(n *Node) error { return s.authority.issue(n, expires) })
	}
	s.undo = append(s.undo, func(context.Context) error { return renew(time.Now().Add(longValidity)) })
	expires := time.Now().Add(2 * time.Second)
	err := renew(expires)
	wait(ctx, time.Until(expires))
	return "the certificate expires on " + text, err
}

func jumpWallClock(_ context.Context, s *scene) (string, error) {
	const day = 24 * time.Hour
	victims, text := s.victims()
	by := pick(s.rng, time.Minute, time.Hour, 30*day, 400*day)
	if s.rng.IntN(2) == 1 {
		by = -by
	}
	s.restarted = func(n *Node) error {
		if !slices.Contains(victims, n) {
			return nil
		}
		return n.ShiftWallClock(by)
	}
	s.undo = append(s.undo, func(context.Context) error {
		return victims.each(func(n *Node) error { return n.ShiftWallClock(0) })
	})
	return fmt.Sprintf("the clock jumps by %v on %s", by, text), victims.each(s.restarted)
}
