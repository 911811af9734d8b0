package membership

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Who holds the cluster's secret can make a certificate for any node. That is enough as long as
// only members hold it. With the first one that leaves, the log says which secrets a former member
// knows, and with those a node has to prove who it is by its own key, which stands in the log too.
//
// That begins when the log has the keys of all members: those of an older release have none, and an
// upgrade must lock nobody out.

// Settings that no file can have, and that older releases pass over.
const (
	// NodeKey is in front of the id of a node. The value is its identity.PublicKey.
	NodeKey = "member.key."
	// SpoiltKey holds the secrets that former members know: a spoilt.
	SpoiltKey = "members.known_secrets"
)

// maxSpoilt is how many secrets are remembered, the newest.
const maxSpoilt = 100

// spoilt are the secrets that former members know.
type spoilt struct {
	Secrets []string       `json:"secrets"` // their fingerprints, the oldest first
	Former  []paxos.NodeID `json:"former"`  // the members that are taken into account, ascending
}

func spoiltOf(s *journal.Settings) spoilt {
	var r spoilt
	if json.Unmarshal([]byte(s.Values[SpoiltKey].Value), &r) != nil {
		return spoilt{} // none yet
	}
	return r
}

// isTrust reports whether a setting is one that trust is made of.
func isTrust(name string) bool {
	return name == SpoiltKey || name == RetiredKey || strings.HasPrefix(name, NodeKey)
}

// leave adds to a change what it means that members are former ones, who know these secrets.
func (t *trust) leave(now *journal.Settings, set map[string]string, ms paxos.Members, former ids, secrets []string) error {
	r := spoiltOf(now)
	news := false
	for _, m := range ms.List {
		if t.keys[m.ID] == "" && set[NodeKey+fmt.Sprint(m.ID)] == "" && !former[m.ID] {
			return nil // not yet: see above
		}
	}
	for id := range former {
		news = news || !slices.Contains(r.Former, id)
	}
	if !news {
		return nil
	}
	r.Former = slices.Sorted(maps.Keys(former))
	for _, s := range secrets {
		if !slices.Contains(r.Secrets, s) {
			r.Secrets = append(r.Secrets, s)
		}
	}
	r.Secrets = r.Secrets[max(0, len(r.Secrets)-maxSpoilt):]
	b, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode known secrets: %w", err)
	}
	set[SpoiltKey] = string(b)
	return nil
}

// trust is by what nodes are believed to be who they say. It is never changed.
type trust struct {
	keys   map[paxos.NodeID]identity.PublicKey
	former ids
	spoilt []string
}

func trustOf(s *journal.Settings) *trust {
	t := &trust{keys: map[paxos.NodeID]identity.PublicKey{}, former: retired(s), spoilt: spoiltOf(s).Secrets}
	for name, v := range s.Values {
		text, ok := strings.CutPrefix(name, NodeKey)
		id, err := strconv.ParseUint(text, 10, 64)
		if key := identity.PublicKey(v.Value); ok && err == nil && key.Valid() {
			t.keys[paxos.NodeID(id)] = key
		}
	}
	return t
}

// proves reports whether a proof is that of a node which may be in the cluster.
func (t *trust) proves(id paxos.NodeID, by identity.Proof) bool {
	key, known := t.keys[id]
	return !known || key.Proves(by) || !t.isSpoilt(by.Secret)
}

func (t *trust) isSpoilt(secret string) bool { return slices.Contains(t.spoilt, secret) }

// mayAsk reports whether a proof is that of a member, or of a node that may become one. A node that
// was let in by a token has a key here before it is a member.
func (t *trust) mayAsk(ms paxos.Members, id paxos.NodeID, by identity.Proof) bool {
	_, member := ms.Find(id)
	key, known := t.keys[id]
	switch {
	case !t.isSpoilt(by.Secret):
		return true
	case !known:
		return member
	}
	return key.Proves(by) && (member || !t.former[id])
}

// missing is the change that brings the log up to date: with the keys that members say are theirs,
// and the members that have left.
func (t *trust) missing(now *journal.Settings, ms paxos.Members, said map[paxos.NodeID]identity.PublicKey, secrets []string) (entry.Change, error) {
	c := entry.Change{Set: map[string]string{}}
	for id, key := range said {
		t.learn(c.Set, id, key)
	}
	return c, t.leave(now, c.Set, ms, t.former, secrets)
}

// learn adds the key of a node to a change, unless it is known or the node, of an older release, has
// none.
func (t *trust) learn(set map[string]string, id paxos.NodeID, key identity.PublicKey) {
	if key.Valid() && t.keys[id] != key {
		set[NodeKey+fmt.Sprint(id)] = string(key)
	}
}
