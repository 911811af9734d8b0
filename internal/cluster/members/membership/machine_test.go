package membership

import (
	"net"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

func TestClonedMachineIsRefused(t *testing.T) {
	const own, other = "127.0.0.1:3308", "203.0.113.7:3308"
	for name, c := range map[string]struct {
		bound    Binding
		cluster  string
		recorded string
		refused  bool
	}{
		"the first start":             {Binding{Peer: own}, "", "this", false},
		"an earlier release":          {Binding{Peer: own}, "X", "this", false},
		"behind NAT":                  {Binding{Peer: other}, "X", "", false},
		"a renamed machine":           {Binding{Peer: own, Machine: "db1"}, "X", "this", false},
		"a clone with the same name":  {Binding{Peer: other, Machine: "this"}, "X", "this", true},
		"a restart":                   {Binding{Peer: own, Machine: "this"}, "X", "this", false},
		"a clone":                     {Binding{Peer: other, Machine: "db1"}, "X", "db1", true},
		"a clone without any cluster": {Binding{Peer: other, Machine: "db1"}, "", "", false},
	} {
		dir := t.TempDir()
		if err := c.bound.Write(dir); err != nil {
			t.Fatal(err)
		}
		err := c.bound.BindMachine(t.Context(), dir, paxos.Members{Cluster: c.cluster}, "this")
		if b, _ := ReadBinding(dir); (err != nil) != c.refused || b.Machine != c.recorded || b.Peer != c.bound.Peer {
			t.Errorf("%s: %+v: %v", name, b, err)
		}
		if c.refused && !strings.Contains(hint.Of(err), "fork --cluster X") {
			t.Errorf("%s: hint: %s", name, hint.Of(err))
		}
	}
}

func TestNeedsConfirmation(t *testing.T) {
	for _, c := range []struct {
		members int
		listen  string
		want    bool
	}{{3, "::", true}, {2, "203.0.113.7", true}, {3, "127.0.0.2", false}, {1, "::", false}, {0, "::", false}} {
		ms := paxos.Members{List: make([]paxos.Member, c.members)}
		if got := NeedsConfirmation(ms, &net.TCPAddr{IP: net.ParseIP(c.listen)}); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
