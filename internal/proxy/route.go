package proxy

import "fmt"

// RouteKind is the kind of target that new sessions are routed to.
type RouteKind uint8

// The kinds of routes.
const (
	RouteNone     RouteKind = iota // no target at present
	RouteLocal                     // to the local server
	RouteRemote                    // to the same port of another member
	RouteExternal                  // to a server outside the cluster; see Source
)

// Route is the target of a port's new sessions.
type Route struct {
	Kind   RouteKind
	Addr   string // host:port of the target, for RouteRemote and RouteExternal; see Outside
	Reason string // why there is no target, for RouteNone
}

// Local returns the route to the local server, which the master's node uses.
func Local() Route { return Route{Kind: RouteLocal} }

// Remote returns the route to another member's port. For the read-write port, that member is the master.
func Remote(addr string) Route { return Route{Kind: RouteRemote, Addr: addr} }

// ToSource returns the route for use while the cluster replicates from an external server. It needs
// Options.Source, and its sessions do not migrate. If addr is a comma-separated list, the first
// address that responds is used.
func ToSource(addr string) Route { return Route{Kind: RouteExternal, Addr: addr} }

// isRemote reports whether the target is another member or an external server.
func (r Route) isRemote() bool { return r.Kind == RouteRemote || r.Kind == RouteExternal }

// None returns the route for use while no master is known.
func None(reason string) Route { return Route{Kind: RouteNone, Reason: reason} }

// String describes the route for log messages.
func (r Route) String() string {
	switch r.Kind {
	case RouteLocal:
		return "local"
	case RouteRemote:
		return "remote " + r.Addr
	case RouteExternal:
		return "outside " + r.Addr
	}
	return fmt.Sprintf("none (%s)", r.Reason)
}

// sameTarget reports whether both routes have the same target server.
func (r Route) sameTarget(o Route) bool { return r.Kind == o.Kind && r.Addr == o.Addr }
