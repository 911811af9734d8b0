package membership

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Any holder of the cluster secret can create a certificate for any node. That is safe as long as
// only members hold the secret. Once a member is removed, the log marks the secrets that the member
// knows as compromised. A node that presents a compromised secret must also authenticate with its
// own key, which is registered in the log.
//
// Secrets are marked as compromised only once the log has the keys of all members. Marking one
// earlier could lock out a member whose key is not registered yet.

// These settings cannot be set in a configuration file.
const (
	// NodeKey is the key prefix for node keys. The node ID follows it, and the value is an
	// identity.PublicKey.
	NodeKey journal.Prefix[string] = "member.key."
	// CompromisedKey holds the secrets that former members know.
	CompromisedKey journal.Key[compromisedSecrets] = "members.known_secrets"
)

// maxCompromised limits the number of recorded secrets. The newest are kept.
const maxCompromised = 100

// compromisedSecrets lists the secrets that former members know.
type compromisedSecrets struct {
	Secrets []string       `json:"secrets"` // fingerprints of the secrets, oldest first
	Former  []paxos.NodeID `json:"former"`  // the former members whose secrets have been recorded, in ascending order
}

func nodeKeyName(id paxos.NodeID) string { return string(NodeKey.Key(fmt.Sprint(id))) }

// isTrust reports whether a setting is one of those by which nodes are authenticated, such as a
// member's key or the list of compromised secrets.
func isTrust(name string) bool {
	return name == string(CompromisedKey) || name == string(RetiredKey) || NodeKey.Matches(name)
}

// markCompromised extends the settings change c, so that it records the given cluster secrets as
// known to former members. It leaves c unchanged if a current member has no registered key yet.
func (t *trust) markCompromised(now *journal.Settings, c *entry.Change, ms paxos.Members, former idSet, secrets []string) error {
	r := CompromisedKey.Get(now)
	for _, m := range ms.List {
		if t.keys[m.ID] == "" && c.Set[nodeKeyName(m.ID)] == "" && !former[m.ID] {
			return nil // wait until all members have a key; see the top of this file
		}
	}
	r.Former = slices.Sorted(maps.Keys(former))
	for _, s := range secrets {
		if !slices.Contains(r.Secrets, s) {
			r.Secrets = append(r.Secrets, s)
		}
	}
	r.Secrets = r.Secrets[max(0, len(r.Secrets)-maxCompromised):]
	return CompromisedKey.Set(c, r)
}

// trust holds the data for authenticating nodes: their public keys, the IDs of former members, and
// the compromised secrets. It is immutable.
type trust struct {
	keys        map[paxos.NodeID]identity.PublicKey
	former      idSet
	compromised []string
}

func trustOf(s *journal.Settings) *trust {
	t := &trust{keys: map[paxos.NodeID]identity.PublicKey{}, former: retired(s), compromised: CompromisedKey.Get(s).Secrets}
	for text, value := range NodeKey.All(s) {
		id, err := strconv.ParseUint(text, 10, 64)
		if key := identity.PublicKey(value); err == nil && key.Valid() {
			t.keys[paxos.NodeID(id)] = key
		}
	}
	return t
}

// proves reports whether a peer's credentials authenticate it as node id. A cluster secret is
// normally sufficient. If that secret is compromised and the node has a registered key, the peer
// must also have used that key.
func (t *trust) proves(id paxos.NodeID, by identity.Proof) bool {
	key, known := t.keys[id]
	return !known || key.Proves(by) || !t.isCompromised(by.Secret)
}

func (t *trust) isCompromised(secret string) bool { return slices.Contains(t.compromised, secret) }

// mayUseAPI reports whether the credentials of an admin API client identify a member, or a node
// that is joining. A joining node can be identified before it is a member, because its key is
// registered when it redeems its join token.
func (t *trust) mayUseAPI(ms paxos.Members, id paxos.NodeID, by identity.Proof) bool {
	_, member := ms.Find(id)
	key, known := t.keys[id]
	switch {
	case !t.isCompromised(by.Secret):
		return true
	case !known:
		return member
	}
	return key.Proves(by) && (member || !t.former[id])
}

// missing returns a settings change that adds what the replicated log still lacks: the public keys
// that members have announced, and the fingerprints of the secrets that former members know.
func (t *trust) missing(now *journal.Settings, ms paxos.Members, announced map[paxos.NodeID]identity.PublicKey, secrets []string) (entry.Change, error) {
	var c entry.Change
	for id, key := range announced {
		t.register(&c, id, key)
	}
	recorded := CompromisedKey.Get(now).Former
	for id := range t.former {
		if !slices.Contains(recorded, id) {
			err := t.markCompromised(now, &c, ms, t.former, secrets)
			return c, err
		}
	}
	return c, nil
}

// register adds a node's key to the settings change c. It does nothing if the key is already
// registered, or if the node has not announced a key.
func (t *trust) register(c *entry.Change, id paxos.NodeID, key identity.PublicKey) {
	if key.Valid() && t.keys[id] != key {
		c.Assign(nodeKeyName(id), string(key))
	}
}
