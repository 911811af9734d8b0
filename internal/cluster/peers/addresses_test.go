package peers

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/resolver"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// oneLink is a transport with a single peer.
type oneLink struct {
	Transport
	status transport.PeerStatus
}

func (l oneLink) Status() transport.Status {
	return transport.Status{Peers: []transport.PeerStatus{l.status}}
}

// lookUpTestName knows the names db2, good and bad, and has the wrong address for the name moved.
func lookUpTestName(_ context.Context, host string) ([]netip.Addr, error) {
	ip, err := netip.ParseAddr(map[string]string{"db2": "192.0.2.2", "good": "192.0.2.10", "bad": "192.0.2.66", "moved": "192.0.2.66"}[host])
	return []netip.Addr{ip}, err
}

func TestAdvertisedAddressesAreRoutedAndReported(t *testing.T) {
	link := func(host, ip string, indirect bool) transport.PeerStatus {
		return transport.PeerStatus{ID: 2, Addr: host + ":3308", Accepted: true, Connected: ip != "", IP: ip, Indirect: indirect}
	}
	direct := link("db2", "192.0.2.2", false)
	for name, c := range map[string]struct {
		link                       transport.PeerStatus
		rw, route, problem, lookup string
	}{
		"the same host":         {direct, "db2:3306", "192.0.2.2:3306", "", ""},
		"another host":          {direct, "good:3306", "192.0.2.10:3306", "", ""},
		"an unreachable host":   {direct, "bad:3306", "192.0.2.66:3306", "read-write address bad:3306", ""},
		"an unknown host":       {direct, "gone:3306", "", "", "problem name_unresolved"},
		"a wrong answer":        {link("moved", "192.0.2.2", true), "moved:3306", "192.0.2.2:3306", "read-write address moved:3306", ""},
		"a remembered address":  {link("gone", "192.0.2.2", true), "gone:3306", "192.0.2.2:3306", "", "notice name_lookup_failing"},
		"an unreachable member": {link("db2", "", false), "db2:3306", "", "peer address db2:3308", ""},
		"no address at all":     {link("gone", "", false), "gone:3306", "", "peer address gone:3308", "problem name_unresolved"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Peers{Table: NewTable(), o: Options{Transport: oneLink{status: c.link}, Resolver: resolver.New(resolver.Options{Lookup: lookUpTestName})}}
			check := NewAddressCheck(p)
			check.dial = func(_ context.Context, addrs ...string) (net.Conn, error) {
				if addrs[0] != "192.0.2.10:3306" {
					return nil, errors.New("connection refused")
				}
				conn, _ := net.Pipe()
				return conn, nil
			}
			go check.Run(t.Context())
			began, seq := time.Now(), uint64(0)
			for range retry.Every(t.Context(), time.Second) {
				seq++
				p.Put(2, Announcement{Boot: "b", Seq: seq, Member: api.MemberStatus{RWAddr: c.rw}}, time.Now())
				if time.Since(began) < addressGrace && len(check.Problems()) > 0 {
					t.Fatalf("%s: reported while a DNS cache can still be the cause", name)
				}
				if time.Since(began) > 2*addressGrace {
					break
				}
			}
			if ps := check.Problems(); (len(ps) > 0) != (c.problem != "") || (len(ps) > 0 && !strings.Contains(ps[0].Reason, c.problem)) {
				t.Errorf("%s: %+v", name, ps)
			}
			if route, err := p.ClientAddrs(c.rw); strings.Join(route, ",") != c.route || (err != nil) != (c.route == "") {
				t.Errorf("%s: sessions go to %s (%v)", name, route, err)
			}
			if got := describe(p.LookupProblems()); got != c.lookup {
				t.Errorf("%s: reported %q, want %q", name, got, c.lookup)
			}
		})
	}
}

// describe lists the kinds and names of problems and notices.
func describe(problems, notices []api.Problem) string {
	var words []string
	for _, p := range problems {
		words = append(words, "problem", p.Name)
	}
	for _, p := range notices {
		words = append(words, "notice", p.Name)
	}
	return strings.Join(words, " ")
}
