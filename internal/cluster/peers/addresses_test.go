package peers

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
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

func TestUnreachableAdvertisedAddressesAreReported(t *testing.T) {
	direct := transport.PeerStatus{ID: 2, Addr: "db2:3308", Connected: true, IP: "192.0.2.2"}
	indirect := direct
	indirect.Indirect = true
	for name, c := range map[string]struct {
		link               transport.PeerStatus
		rw, route, problem string
	}{
		"the same host":         {direct, "db2:3306", "db2:3306", ""},
		"another host":          {direct, "good:3306", "good:3306", ""},
		"an unreachable host":   {direct, "bad:3306", "bad:3306", "read-write address bad:3306"},
		"an unresolved name":    {indirect, "db2:3306", "192.0.2.2:3306", "read-write address db2:3306"},
		"an unreachable member": {transport.PeerStatus{ID: 2, Addr: "db2:3308", Accepted: true}, "db2:3306", "db2:3306", "peer address db2:3308"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Peers{Table: NewTable(), o: Options{Transport: oneLink{status: c.link}}}
			check := NewAddressCheck(p)
			check.dial = func(_ context.Context, _, addr string) (net.Conn, error) {
				if addr != "good:3306" {
					return nil, errors.New("no such host")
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
			if route, _ := p.RWAddr(2); route != c.route {
				t.Errorf("%s: sessions go to %s", name, route)
			}
		})
	}
}
