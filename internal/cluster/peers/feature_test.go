package peers

import (
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

var testFeature = DeclareFeature("test")

// directLink delivers the announcements of node 1 to another node.
type directLink struct {
	silent
	to *Peers
}

func (l directLink) SendApp(_ paxos.NodeID, payload []byte) error {
	l.to.HandleApp(1, payload)
	return nil
}

func TestDeclaredFeatureIsAnnounced(t *testing.T) {
	members := memberList{{ID: 1}, {ID: 2}}
	o := Options{
		Self: 2, Boot: "upgraded", Transport: silent{}, Group: members, Changed: func() {},
		Recorded: sharedLog{}.recorded,
		Cluster:  func() string { return "c" },
		Known:    func() []paxos.Member { return members },
		Describe: func() (Announcement, bool) { return Announcement{}, true },
	}
	receiver := New(o)
	needed := Capability{Name: "tests", Feature: testFeature}
	for _, lacking := range []string{`{"cluster":"c","seq":1}`, `{"cluster":"c","seq":2,"features":["other"]}`} {
		receiver.HandleApp(1, []byte(lacking))
		if receiver.Require(needed) == nil {
			t.Errorf("%s counts as support", lacking)
		}
	}
	o.Self, o.Transport = 1, directLink{to: receiver}
	New(o).announceOnce()
	if err := receiver.Require(needed); err != nil {
		t.Error(err)
	}
}
