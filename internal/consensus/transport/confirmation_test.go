package transport

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

func startUnconfirmed(t *testing.T, id paxos.NodeID) *node {
	opt := options(t, id)
	opt.Self = func() Hello { return Hello{Cluster: "X"} }
	opt.Admit = func(Hello) error { return nil }
	n := start(t, opt)
	n.RequireConfirmation()
	return n
}

func TestCloneDoesNotReplaceStoppedMember(t *testing.T) {
	one, two := startUnconfirmed(t, 1), startUnconfirmed(t, 2)
	connect(t, one, two) // members that start together confirm each other

	clone := startUnconfirmed(t, 2)
	clone.SetPeers([]Peer{one.peer()})
	waitRefusal(t, one, "duplicate_node")
	two.Close()
	waitPeer(t, clone, 1, func(s PeerStatus) bool { return strings.Contains(s.LastError, errUnconfirmed.Error()) })
	if peerStatus(one, 2).Accepted {
		t.Error("the clone is admitted")
	}

	connect(t, one, clone) // the member's address now leads to the new machine
}
