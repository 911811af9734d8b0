package membership

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// The operator may replace the secret files in any order and at any pace. Any two running nodes
// always share a secret, and at the end the old secret is no longer accepted.
func TestSecretRotationNeverDisconnectsRunningNodes(t *testing.T) {
	base := testenv.Seed(t, 0)
	for seed := base; seed < base+2000; seed++ {
		r := rand.New(rand.NewPCG(seed, 1))
		nodes := 2 + r.IntN(4)
		now, files := make([]fingerprints, nodes), make([]fingerprints, nodes)
		for i := range nodes {
			now[i], files[i] = fingerprints{presented: "old"}, fingerprints{presented: "old"}
		}
		heard := make([][]fingerprints, nodes) // the secrets that each node believes the other nodes to use; may be stale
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
			if to, err := nextRotationStep(now[i], files[i], others); err == nil {
				now[i] = to
			}
			for a := range nodes {
				for b := range nodes {
					if shown := now[a].presented; shown != now[b].presented && shown != now[b].secondary {
						t.Fatalf("seed %d: node %d presents %s, node %d uses %+v", seed, a+1, shown, b+1, now[b])
					}
				}
			}
		}
		// The operator has two ways to start a rotation: install the new secret as the primary and
		// the old one as the secondary, or first add the new secret as the secondary.
		ways := [][]fingerprints{{{"new", "old"}, {"new", ""}}, {{"old", "new"}, {"new", "old"}, {"new", ""}}}[r.IntN(2)]
		for _, want := range ways {
			for _, i := range r.Perm(nodes) {
				files[i] = want
				for range r.IntN(12) {
					a, b := r.IntN(nodes), r.IntN(nodes)
					heard[a][b] = now[b]
					step(r.IntN(nodes))
				}
			}
			for i := range nodes { // assume that every node sees each version of the files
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
			if n != (fingerprints{presented: "new"}) {
				t.Fatalf("seed %d: node %d ends with %+v", seed, i+1, n)
			}
		}
	}
}

// A step that could disconnect the node from its peers is postponed, and the reason is reported.
func TestSecretRotationWaitsForPeers(t *testing.T) {
	for name, c := range map[string]struct {
		now, files fingerprints
		others     []string
		problem    string
	}{
		"nothing to do":                      {fingerprints{"old", ""}, fingerprints{"old", ""}, []string{"old"}, ""},
		"another secret alone":               {fingerprints{"old", ""}, fingerprints{"new", ""}, []string{"old", "new"}, "other_secret"},
		"others do not take it":              {fingerprints{"old", "new"}, fingerprints{"new", "old"}, []string{"old"}, "secret_changes"},
		"others show the old one":            {fingerprints{"new", "old"}, fingerprints{"new", ""}, []string{"old", "new"}, "secret_changes"},
		"others are of an older release":     {fingerprints{"old", "new"}, fingerprints{"new", "old"}, nil, "secret_changes"},
		"the next change before the last is": {fingerprints{"new", "old"}, fingerprints{"newer", "new"}, []string{"old", "new"}, "secret_changes"},
	} {
		_, err := nextRotationStep(c.now, c.files, map[paxos.NodeID][]string{2: c.others})
		if got := refusedBy(err).Name; got != c.problem {
			t.Errorf("%s: %q, want %q", name, got, c.problem)
		}
	}
}
