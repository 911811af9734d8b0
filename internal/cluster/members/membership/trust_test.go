package membership

import (
	"crypto/ed25519"
	"encoding/base64"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// keyOf is the key of a node in these tests.
func keyOf(t *testing.T, id paxos.NodeID) identity.PublicKey {
	t.Helper()
	b := append(signKey(id), make([]byte, 32)...)
	b[len(b)-1] = byte(id)
	k := identity.PublicKey(base64.RawURLEncoding.EncodeToString(b))
	if !k.Valid() {
		t.Fatalf("%q is no key", k)
	}
	return k
}

func signKey(id paxos.NodeID) ed25519.PublicKey {
	return append(make(ed25519.PublicKey, 0, 64), ed25519.NewKeyFromSeed(append(make([]byte, 31), byte(id))).Public().(ed25519.PublicKey)...)
}

// announcedKeys returns the keys that the given members announce.
func announcedKeys(t *testing.T, list ...paxos.NodeID) map[paxos.NodeID]identity.PublicKey {
	t.Helper()
	by := map[paxos.NodeID]identity.PublicKey{}
	for _, id := range list {
		by[id] = keyOf(t, id)
	}
	return by
}

// proofOf returns a proof with a node's key and a secret.
func proofOf(id paxos.NodeID, secret string) identity.Proof {
	return identity.Proof{Key: signKey(id), Secret: secret}
}

// recordMissing applies the change from trust.missing, and reports whether it was nonempty.
func (s *testSettings) recordMissing(t *testing.T, ms paxos.Members, keys map[paxos.NodeID]identity.PublicKey, secrets ...string) bool {
	t.Helper()
	c, err := trustOf(&s.Settings).missing(&s.Settings, ms, keys, secrets)
	s.apply(t, c, err)
	return len(c.Set) > 0
}

// At each stage in the life of a cluster, only the expected combinations of cluster secret and node
// key are accepted. During the test, node 3 is removed, but keeps its data directory.
func TestRemovedMemberCannotImpersonateCurrentMember(t *testing.T) {
	var s testSettings
	members := paxos.Members{Cluster: "A", List: []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	type accepted struct{ peer, client bool }
	check := func(when, who string, as paxos.NodeID, proof identity.Proof, want accepted) {
		t.Helper()
		now := trustOf(&s.Settings)
		if got := (accepted{now.proves(as, proof), now.mayUseAPI(members, as, proof)}); got != want {
			t.Errorf("%s, %s as node %d: %+v, want %+v", when, who, as, got, want)
		}
	}
	yes, no := accepted{true, true}, accepted{}

	if !s.recordMissing(t, members, announcedKeys(t, 1, 2, 3), "old") || s.recordMissing(t, members, announcedKeys(t, 1, 2, 3), "old") {
		t.Error("the keys were not recorded exactly once")
	}
	for as := paxos.NodeID(1); as < 6; as++ {
		check("before anybody has left", "who has the secret", as, proofOf(9, "old"), yes)
	}

	members.List = members.List[:2]
	c := entry.Change{Set: map[string]string{string(RetiredKey): "3"}}
	marked := trustOf(&s.Settings).markCompromised(&s.Settings, &c, members, idSet{3: true}, []string{"old"})
	s.apply(t, c, marked)
	check("after node 3 has left", "a member", 1, proofOf(1, "old"), yes)
	check("after node 3 has left", "it", 3, proofOf(3, "old"), accepted{peer: true}) // accepted here, but an earlier check rejects the non-member's ID
	for as := paxos.NodeID(1); as < 3; as++ {
		check("after node 3 has left", "it", as, proofOf(3, "old"), no)
		check("after node 3 has left", "who has the secret", as, proofOf(9, "old"), no)
	}
	check("after node 3 has left", "it", 4, proofOf(3, "old"), accepted{peer: true}) // an earlier check rejects this ID too
	s.recordMissing(t, members, announcedKeys(t, 4), "old")
	check("after node 3 has left", "a machine with a token", 4, proofOf(4, "old"), yes)
	check("after node 3 has left", "it", 4, proofOf(3, "old"), no)

	for as := paxos.NodeID(1); as < 6; as++ {
		check("after the secret has changed", "who has the new one", as, proofOf(9, "new"), yes)
	}
	check("after the secret has changed", "node 3", 1, proofOf(3, "old"), no)
}

// A cluster of an earlier release is upgraded node by node. It has former members, and no node keys
// yet. No member is locked out at any point.
func TestRollingUpgradeLocksOutNoMember(t *testing.T) {
	var s testSettings
	s.apply(t, entry.Change{Set: map[string]string{string(RetiredKey): "4,7"}}, nil)
	members := paxos.Members{List: []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	for done := paxos.NodeID(0); done <= 3; done++ {
		var keyed []paxos.NodeID
		for id := paxos.NodeID(1); id <= done; id++ {
			keyed = append(keyed, id)
		}
		if done > 0 {
			s.recordMissing(t, members, announcedKeys(t, keyed...), "old")
		}
		now := trustOf(&s.Settings)
		for _, m := range members.List {
			proof := proofOf(m.ID+20, "old") // an ephemeral key
			if m.ID <= done {
				proof = proofOf(m.ID, "old")
			}
			if !now.proves(m.ID, proof) || !now.mayUseAPI(members, m.ID, proof) {
				t.Errorf("with %d nodes upgraded, node %d is locked out", done, m.ID)
			}
			former := proofOf(4, "old")
			if taken := now.proves(m.ID, former) || now.mayUseAPI(members, m.ID, former); taken != (done < 3) {
				t.Errorf("with %d nodes upgraded, a former member is taken for node %d: %v", done, m.ID, taken)
			}
		}
	}
	if got := CompromisedKey.Get(&s.Settings); !slices.Equal(got.Secrets, []string{"old"}) || !slices.Equal(got.Former, []paxos.NodeID{4, 7}) {
		t.Errorf("%+v", got)
	}
	if s.recordMissing(t, members, nil, "new") {
		t.Error("the new secret is marked compromised by members that left before it existed")
	}
}
