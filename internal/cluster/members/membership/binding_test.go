package membership

import (
	"errors"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

func TestDataDirectoryIsRejectedAtDifferentAddress(t *testing.T) {
	one := paxos.Members{Cluster: "X", List: []paxos.Member{{ID: 1, Addr: "db1:3308"}}}
	two := paxos.Members{Cluster: "X", List: []paxos.Member{{ID: 1, Addr: "db1:3308"}, {ID: 2, Addr: "db2:3308"}}}
	for name, c := range map[string]struct {
		bound     Binding
		members   paxos.Members
		peer      string
		automatic bool
		refused   bool
	}{
		"the same address":           {Binding{Peer: "db1:3308"}, two, "db1:3308", true, false},
		"a copy":                     {Binding{Peer: "db1:3308"}, two, "copy1:3308", false, true},
		"a copy of a single member":  {Binding{Peer: "db1:3308"}, one, "copy1:3308", false, true},
		"a copy on the same host":    {Binding{Peer: "db1:3308"}, two, "db1:4308", false, true},
		"a single member's port":     {Binding{Peer: "db1:3308"}, one, "db1:4308", false, false},
		"the name in the membership": {Binding{Peer: "10.0.0.1:3308"}, two, "db1:3308", false, false},
		"no cluster yet":             {Binding{Peer: "db1:3308"}, paxos.Members{}, "db9:3308", false, false},
		"moved":                      {Binding{Peer: "db9:3308", Moves: 1}, two, "db9:3308", true, false},
		"moved, at the old address":  {Binding{Peer: "db9:3308", Moves: 1}, two, "db1:3308", true, true},
		"earlier release":            {Binding{}, two, "10.0.0.1:3308", false, false},
		"earlier release, automatic": {Binding{}, two, "db1:3308", true, false},
		"copy of an earlier release": {Binding{}, two, "copy1:3308", true, true},
	} {
		dir := t.TempDir()
		if c.bound.Peer != "" {
			if err := c.bound.Write(dir); err != nil {
				t.Fatal(err)
			}
		}
		_, err := Bind(dir, c.members, 1, c.peer, c.automatic)
		want := c.peer
		if c.refused {
			want = c.bound.Peer
		}
		if b, _ := ReadBinding(dir); (err != nil) != c.refused || b.Peer != want {
			t.Errorf("%s: bound to %q: %v", name, b.Peer, err)
		}
	}
}

func TestUsingAnotherMembersDiskGivesHintAboutSwappedDisks(t *testing.T) {
	ms := paxos.Members{Cluster: "X", List: []paxos.Member{{ID: 1, Addr: "db1:3308"}, {ID: 2, Addr: "db2:3308"}}}
	if _, err := Bind(t.TempDir(), ms, 1, "db2:3308", true); err == nil || !strings.Contains(hint.Of(err), "swapped: attach this one to db1") {
		t.Errorf("%v; hint: %s", err, hint.Of(err))
	}
}

func TestOldDiskOfMovedMemberIsRejected(t *testing.T) {
	m := paxos.Member{ID: 1, Addr: "new:3308", Moves: 1}
	for h, refused := range map[transport.Hello]bool{
		{Peer: "new:3308", Moves: 1}:   false,
		{Peer: "newer:3308", Moves: 2}: false,
		{}:                             false, // a node of an earlier release sends no address
		{Peer: "old:3308"}:             true,
		{Peer: "other:3308", Moves: 1}: true,
	} {
		if err := checkAddress(m, h); errors.Is(err, transport.ErrDuplicateNode) != refused {
			t.Errorf("%+v: %v", h, err)
		}
	}
}
