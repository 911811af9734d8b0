package peers

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/transport"
)

// A node's last announcement is considered outdated once all connections to the node have been
// lost. Otherwise a master that was killed would still appear to be the master when its new process
// reconnects.
func TestPeerStatusIsStaleAfterAllConnectionsAreLost(t *testing.T) {
	announced := time.Now()
	before, after := announced.Add(-time.Second), announced.Add(time.Second)
	for _, c := range []struct {
		link transport.PeerStatus
		want bool
	}{
		{transport.PeerStatus{Since: before}, false},
		{transport.PeerStatus{Connected: true, Since: after}, false},
		{transport.PeerStatus{Connected: true, Since: after, Accepted: true, AcceptedSince: after}, false},
		{transport.PeerStatus{Connected: true, Since: before, Accepted: true, AcceptedSince: after}, true},
		{transport.PeerStatus{Since: after, Accepted: true, AcceptedSince: before}, true},
	} {
		if got := lastedSince(c.link, announced); got != c.want {
			t.Errorf("%+v: %v", c.link, got)
		}
	}
}
