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

// said are the keys that members announce.
func said(t *testing.T, list ...paxos.NodeID) map[paxos.NodeID]identity.PublicKey {
	t.Helper()
	by := map[paxos.NodeID]identity.PublicKey{}
	for _, id := range list {
		by[id] = keyOf(t, id)
	}
	return by
}

// by is a proof with the key of a node and a secret.
func by(id paxos.NodeID, secret string) identity.Proof {
	return identity.Proof{Key: signKey(id), Secret: secret}
}

// bring writes down what is missing, and says whether anything was.
func (s *settingsOf) bring(t *testing.T, ms paxos.Members, keys map[paxos.NodeID]identity.PublicKey, secrets ...string) bool {
	t.Helper()
	c, err := trustOf(&s.Settings).missing(&s.Settings, ms, keys, secrets)
	s.take(t, c, err)
	return len(c.Set) > 0
}

// What the cluster's secret and a node's own key are worth, in the life of a cluster. Node 3 leaves,
// with its folder.
func TestWhoIsBelieved(t *testing.T) {
	var s settingsOf
	members := paxos.Members{Cluster: "A", List: []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	type believed struct{ peer, asks bool }
	check := func(when, who string, as paxos.NodeID, proof identity.Proof, want believed) {
		t.Helper()
		now := trustOf(&s.Settings)
		if got := (believed{now.proves(as, proof), now.mayAsk(members, as, proof)}); got != want {
			t.Errorf("%s, %s as node %d: %+v, want %+v", when, who, as, got, want)
		}
	}
	yes, no := believed{true, true}, believed{}

	if !s.bring(t, members, said(t, 1, 2, 3), "old") || s.bring(t, members, said(t, 1, 2, 3), "old") {
		t.Error("the keys are not written down once")
	}
	for as := paxos.NodeID(1); as < 6; as++ {
		check("before anybody has left", "who has the secret", as, by(9, "old"), yes)
	}

	members.List = members.List[:2]
	c := entry.Change{Set: map[string]string{RetiredKey: "3"}}
	s.take(t, c, trustOf(&s.Settings).leave(&s.Settings, c.Set, members, ids{3: true}, []string{"old"}))
	check("after node 3 has left", "a member", 1, by(1, "old"), yes)
	check("after node 3 has left", "it", 3, by(3, "old"), believed{peer: true}) // its id is refused before
	for as := paxos.NodeID(1); as < 3; as++ {
		check("after node 3 has left", "it", as, by(3, "old"), no)
		check("after node 3 has left", "who has the secret", as, by(9, "old"), no)
	}
	check("after node 3 has left", "it", 4, by(3, "old"), believed{peer: true}) // the same
	s.bring(t, members, said(t, 4), "old")
	check("after node 3 has left", "a machine with a token", 4, by(4, "old"), yes)
	check("after node 3 has left", "it", 4, by(3, "old"), no)

	for as := paxos.NodeID(1); as < 6; as++ {
		check("after the secret has changed", "who has the new one", as, by(9, "new"), yes)
	}
	check("after the secret has changed", "node 3", 1, by(3, "old"), no)
}

// A cluster of an earlier release: its members have no keys, some have left already, and it is
// upgraded node by node. Nobody is locked out at any moment.
func TestAnUpgradeLocksNobodyOut(t *testing.T) {
	var s settingsOf
	s.take(t, entry.Change{Set: map[string]string{RetiredKey: "4,7"}}, nil)
	members := paxos.Members{List: []paxos.Member{{ID: 1}, {ID: 2}, {ID: 3}}}
	for done := paxos.NodeID(0); done <= 3; done++ {
		var keyed []paxos.NodeID
		for id := paxos.NodeID(1); id <= done; id++ {
			keyed = append(keyed, id)
		}
		if done > 0 {
			s.bring(t, members, said(t, keyed...), "old")
		}
		now := trustOf(&s.Settings)
		for _, m := range members.List {
			proof := by(m.ID+20, "old") // a key of the moment
			if m.ID <= done {
				proof = by(m.ID, "old")
			}
			if !now.proves(m.ID, proof) || !now.mayAsk(members, m.ID, proof) {
				t.Errorf("with %d nodes upgraded, node %d is locked out", done, m.ID)
			}
			former := by(4, "old")
			if taken := now.proves(m.ID, former) || now.mayAsk(members, m.ID, former); taken != (done < 3) {
				t.Errorf("with %d nodes upgraded, a former member is taken for node %d: %v", done, m.ID, taken)
			}
		}
	}
	if got := spoiltOf(&s.Settings); !slices.Equal(got.Secrets, []string{"old"}) || !slices.Equal(got.Former, []paxos.NodeID{4, 7}) {
		t.Errorf("%+v", got)
	}
	if s.bring(t, members, nil, "new") {
		t.Error("the new secret is spoilt by those who left before it")
	}
}
