package membership

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/hint"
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
		"a pod with a stale address":  {Binding{Peer: other, Machine: "this"}, "X", "this", false},
		"a clone":                     {Binding{Peer: other, Machine: "db1"}, "X", "db1", true},
		"a clone without any cluster": {Binding{Peer: other, Machine: "db1"}, "", "", false},
	} {
		dir := t.TempDir()
		if err := c.bound.Write(dir); err != nil {
			t.Fatal(err)
		}
		err := c.bound.BindMachine(t.Context(), dir, c.cluster, "this")
		if b, _ := ReadBinding(dir); (err != nil) != c.refused || b.Machine != c.recorded || b.Peer != c.bound.Peer {
			t.Errorf("%s: %+v: %v", name, b, err)
		}
		if c.refused && !strings.Contains(hint.Of(err), "fork --cluster X") {
			t.Errorf("%s: hint: %s", name, hint.Of(err))
		}
	}
}
