package membership

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// While people exchange the files of the nodes, in any order and at any pace, no two nodes that are
// up are ever left without a secret in common, and in the end the old one opens nothing.
func TestTheSecretChangesWhileAllNodesRun(t *testing.T) {
	base := testenv.Seed(t, 0)
	for seed := base; seed < base+2000; seed++ {
		r := rand.New(rand.NewPCG(seed, 1))
		nodes := 2 + r.IntN(4)
		now, files := make([]secretNames, nodes), make([]secretNames, nodes)
		for i := range nodes {
			now[i], files[i] = secretNames{shows: "old"}, secretNames{shows: "old"}
		}
		heard := make([][]secretNames, nodes) // what each knows of the others may be old
		for i := range nodes {
			heard[i] = slices.Clone(now)
		}
		step := func(i int) {
			others := map[paxos.NodeID][]string{}
			for j, n := range heard[i] {
				if j != i {
					others[paxos.NodeID(j+1)] = n.list()
				}
			}
			if to, err := next(now[i], files[i], others); err == nil {
				now[i] = to
			}
			for a := range nodes {
				for b := range nodes {
					if shown := now[a].shows; shown != now[b].shows && shown != now[b].also {
						t.Fatalf("seed %d: node %d shows %s, node %d goes by %+v", seed, a+1, shown, b+1, now[b])
					}
				}
			}
		}
		// People put both at once, or the new one first besides the old one.
		ways := [][]secretNames{{{"new", "old"}, {"new", ""}}, {{"old", "new"}, {"new", "old"}, {"new", ""}}}[r.IntN(2)]
		for _, want := range ways {
			for _, i := range r.Perm(nodes) {
				files[i] = want
				for range r.IntN(12) {
					a, b := r.IntN(nodes), r.IntN(nodes)
					heard[a][b] = now[b]
					step(r.IntN(nodes))
				}
			}
			for i := range nodes { // people are not so fast that a node misses the files
				step(i)
			}
		}
		for range 4 {
			for i := range nodes {
				heard[i] = slices.Clone(now)
				step(i)
			}
		}
		for i, n := range now {
			if n != (secretNames{shows: "new"}) {
				t.Fatalf("seed %d: node %d goes by %+v in the end", seed, i+1, n)
			}
		}
	}
}

// What could part a node from the others is not done: it says what is missing.
func TestTheSecretWaits(t *testing.T) {
	for name, c := range map[string]struct {
		now, files secretNames
		others     []string
		problem    string
	}{
		"nothing to do":                      {secretNames{"old", ""}, secretNames{"old", ""}, []string{"old"}, ""},
		"another secret alone":               {secretNames{"old", ""}, secretNames{"new", ""}, []string{"old", "new"}, "other_secret"},
		"others do not take it":              {secretNames{"old", "new"}, secretNames{"new", "old"}, []string{"old"}, "secret_changes"},
		"others show the old one":            {secretNames{"new", "old"}, secretNames{"new", ""}, []string{"old", "new"}, "secret_changes"},
		"others are of an older release":     {secretNames{"old", "new"}, secretNames{"new", "old"}, nil, "secret_changes"},
		"the next change before the last is": {secretNames{"new", "old"}, secretNames{"newer", "new"}, []string{"old", "new"}, "secret_changes"},
	} {
		_, err := next(c.now, c.files, map[paxos.NodeID][]string{2: c.others})
		if got := refusedBy(err).Name; got != c.problem {
			t.Errorf("%s: %q, want %q", name, got, c.problem)
		}
	}
}
