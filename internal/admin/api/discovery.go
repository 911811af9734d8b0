package api

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/url"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	discoveryPath = "/v1/discovery"
	hostsPath     = "/v1/members/set"
)

// Discovery is what a node with bootstrap.members tells the other nodes.
type Discovery struct {
	// Host is the node's own name among the members.
	Host string `json:"host"`
	// Boot is generated at each start.
	Boot string `json:"boot"`
	// Hosts are the intended members.
	Hosts []string `json:"hosts"`
	// Known are the hosts of the members that the node knows of, whether or not they are in Hosts.
	Known []string `json:"known,omitempty"`
	// Former is a cluster that this empty host was a member of, and Trace is the file that records
	// this.
	Former string `json:"former,omitempty"`
	Trace  string `json:"trace,omitempty"`
	// Empty is set while the node has no ID, and no trace of any cluster.
	Empty bool `json:"empty,omitempty"`
	// ID is 0 until the node has chosen one. Log is the identity of its log.
	ID  paxos.NodeID `json:"id,omitempty"`
	Log string       `json:"log,omitempty"`
	// Cluster is the cluster that the node belongs to or is joining.
	Cluster string `json:"cluster,omitempty"`
	// Joining is set until the node has its final role.
	Joining bool `json:"joining,omitempty"`
	// Moved is set if the node's data directory was moved to this host.
	Moved bool `json:"moved,omitempty"`
	// Leader is present only on a leader that holds the lease.
	Leader *Membership `json:"leader,omitempty"`
}

// Membership lists the present and former members of a cluster.
type Membership struct {
	Members []HostMember   `json:"members"`
	Retired []paxos.NodeID `json:"retired,omitempty"`
	// Registered are the IDs of all nodes whose key was ever recorded.
	Registered []paxos.NodeID `json:"registered,omitempty"`
}

// HostMember is a member in a Membership.
type HostMember struct {
	ID    paxos.NodeID `json:"id"`
	Host  string       `json:"host"`
	Log   string       `json:"log"`
	Voter bool         `json:"voter"`
}

// HostsRequest sets the intended members of a cluster.
type HostsRequest struct {
	Hosts []string `json:"hosts"`
}

func (r *HostsRequest) check() error { return nil }
func (r *HostsRequest) logAttrs() []any {
	return []any{telemetry.KeyMembers, strings.Join(r.Hosts, ",")}
}

// Discoverer is a node that can manage its membership by itself.
type Discoverer interface {
	Discovery() (Discovery, error)
	// SetHosts returns when the list is committed. The membership follows in the background.
	SetHosts(ctx context.Context, req HostsRequest) (HostsRequest, error)
}

func (s *Server) discoveryRoutes(route func(method, path string, h http.HandlerFunc)) {
	if n, ok := s.o.Node.(Discoverer); ok {
		route("GET", discoveryPath, discoveryHandler(func([]string) (Discovery, error) { return n.Discovery() }))
		route("POST", hostsPath, post(s, "member list change requested", tokenTimeout, n.SetHosts))
	}
}

// discoveryHandler requires the cluster secret, but no member's key: a node with a new disk has none.
func discoveryHandler(report func(known []string) (Discovery, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
			writeError(w, r, Unauthenticated("unauthenticated", "this route requires a cluster certificate", "it is used only by nodes"))
			return
		}
		if d, err := report(r.URL.Query()["known"]); err != nil {
			writeError(w, r, toError(err))
		} else {
			writeJSON(w, r, http.StatusOK, d)
		}
	}
}

// NewBootstrapServer returns the server of a node that has no ID yet. It answers probes and
// discovery, and refuses all other requests with the problem that waiting returns. report receives
// the hosts that were passed to Discover.
func NewBootstrapServer(t func() *tls.Config, log *slog.Logger, report func(known []string) Discovery, waiting func() Problem) *Server {
	s := &Server{o: ServerOptions{TLS: t}, log: log, mux: http.NewServeMux(), bodyTimeout: bodyLimit}
	s.mux.HandleFunc("GET /livez", live)
	s.mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, r *http.Request) {
		writeJSON(w, r, http.StatusOK, Health{OK: true, State: StateBlank})
	})
	s.mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) { writeProbe(w, r, waiting().Name) })
	s.mux.HandleFunc("GET "+discoveryPath, discoveryHandler(func(known []string) (Discovery, error) { return report(known), nil }))
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		p := waiting()
		if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 {
			p.Reason, p.Hint = "this node does not belong to a cluster yet", "see its log"
		}
		writeError(w, r, Unavailable(p.Name, p.Reason, p.Hint))
	})
	return s
}

// Discover asks a node for its report. A member names the hosts of its cluster, so that a node with an
// empty disk learns of them.
func Discover(ctx context.Context, c *Client, known []string) (Discovery, error) {
	var d Discovery
	err := c.do(ctx, "GET", discoveryPath, url.Values{"known": known}, nil, &d)
	return d, err
}

// SetHosts sets the intended members.
func SetHosts(ctx context.Context, c *Client, hosts []string) error {
	return c.do(ctx, "POST", hostsPath, nil, HostsRequest{hosts}, new(HostsRequest))
}

// CheckAccount validates the name and password of a cluster's first account.
func CheckAccount(user, password string) error {
	return (&InitRequest{User: user, Password: password}).checkUser()
}
