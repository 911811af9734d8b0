package peers

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/consensus/transport"
)

// A node's last announcement no longer counts once all connections to it have been lost. Otherwise
// a master that was killed and has reconnected would still be shown as the master.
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
