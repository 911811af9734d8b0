package membership

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// KeysOptions configures Keys.
type KeysOptions struct {
	Self   paxos.NodeID
	Dir    string // the node's data directory
	Log    string // the node's log identity
	Key    *identity.Key
	Secret *identity.Secret
	// SecretFile is the file from which Secret is loaded.
	SecretFile string
	Group      Group
	Peers      *peers.Peers
	// Settings and Change read and change the settings in the log; see TokenOptions.
	Settings journal.WatchFunc
	Change   journal.ChangeFunc
	Logger   *slog.Logger
}

// Keys uses per-node keys to distinguish current members from former members. The cluster secret
// cannot distinguish them, because former members know it too. Keys is safe for concurrent use.
type Keys struct {
	o KeysOptions

	mu     sync.Mutex
	read   *journal.Settings // the settings from which the trust state was built
	trust  *trust
	change api.Problem // why the secret rotation is blocked

	storing sync.Mutex
	content string // the content that the trust file should have
	written bool   // the file has that content
}

// trustFileName is the file that caches the members' public keys, the IDs of former members, and
// the compromised secrets. After a restart, the node replays the replicated log from an earlier
// position, possibly from before a member was removed. Without the cache, the removed member could
// be admitted during the replay.
const trustFileName = "trust.json"

type trustFile struct {
	Format    int               `json:"format"` // file format version, currently 1
	Log       string            `json:"log"`    // identity of the log
	Settings  *journal.Settings `json:"settings"`
	Presented string            `json:"shows,omitempty"` // fingerprint of the cluster secret that the node last presented
}

// readTrust reads the trust file in a data directory. A missing or corrupt file yields an empty
// result.
func readTrust(dir string) (trustFile, error) {
	f, _, err := datadir.Load[trustFile](filepath.Join(dir, trustFileName))
	if err != nil && !errors.Is(err, datadir.ErrCorrupt) {
		return f, fmt.Errorf("read the keys of the members: %w", err)
	}
	if f.Format != 1 {
		f = trustFile{} // the content is rebuilt from the log
	}
	return f, nil
}

// NewKeys returns the node's view of the cluster's keys, initialized from the trust file.
func NewKeys(o KeysOptions) (*Keys, error) {
	k := &Keys{o: o, read: &journal.Settings{}}
	f, err := readTrust(o.Dir)
	if err != nil {
		return nil, err
	}
	if f.Log == o.Log && f.Settings != nil {
		k.read = f.Settings
	}
	k.trust = trustOf(k.read)
	return k, nil
}

// current returns the members' public keys and the list of compromised secrets, from the cluster
// settings in the replicated log. After a restart, the node reads the log again from an earlier
// position. Until the node has caught up with the values that are cached in trust.json, the method
// returns the cached values.
func (k *Keys) current() *trust {
	s, _ := k.o.Settings()
	k.mu.Lock()
	defer k.mu.Unlock()
	if s != k.read && s.At >= k.read.At {
		k.read, k.trust = s, trustOf(s)
	}
	return k.trust
}

// storeRetryInterval is the interval at which Follow checks that the trust file has been written.
const storeRetryInterval = 10 * time.Second

// Follow saves the members' keys and the compromised secrets from the replicated log in trust.json,
// for the next start. It invokes the callback whenever these values have changed, and runs until
// ctx ends.
func (k *Keys) Follow(ctx context.Context, changed func()) {
	for {
		_, more := k.o.Settings()
		if k.store() {
			changed()
		}
		select {
		case <-more:
		case <-time.After(storeRetryInterval):
		case <-ctx.Done():
			return
		}
	}
}

// store saves the members' keys and the compromised secrets in the trust file, and reports whether
// they have changed. If the write fails, the next call repeats it. Authentication can proceed while
// the file is being written.
func (k *Keys) store() bool {
	k.storing.Lock()
	defer k.storing.Unlock()
	k.current()
	text := k.text()
	changed := text != k.content
	if changed || !k.written {
		err := datadir.WriteFile(filepath.Join(k.o.Dir, trustFileName), []byte(text+"\n"))
		if err != nil && changed {
			k.o.Logger.Warn("member keys not stored", telemetry.KeyError, err, telemetry.KeyHint, "retried automatically")
		}
		k.content, k.written = text, err == nil
	}
	return changed
}

// text returns the content of the trust file.
func (k *Keys) text() string {
	k.mu.Lock()
	read := k.read // the settings are immutable, so they can be used without the lock
	k.mu.Unlock()
	s := &journal.Settings{Values: map[string]journal.Setting{}}
	for name, v := range read.Values {
		if isTrust(name) {
			s.Values[name] = journal.Setting{Value: v.Value, Instance: v.Instance}
			s.At = max(s.At, v.Instance) // later changes to other settings do not affect the file
		}
	}
	b, err := json.Marshal(trustFile{1, k.o.Log, s, k.o.Secret.Fingerprint()})
	if err != nil {
		panic(fmt.Sprintf("membership: encode keys: %v", err)) // unreachable: the file has only strings and numbers
	}
	return string(b)
}

// Admit rejects a node that has a member's ID but cannot prove that it is that member. Nodes that
// are not members yet are not checked here. They may connect only by invitation, and their
// registered key may be outdated, from an earlier attempt to join.
func (k *Keys) Admit(h transport.Hello) error {
	_, member := k.o.Group.Leader().Members.Find(h.Node)
	if !member || h.TLS == nil || k.current().proves(h.Node, identity.ProofOf(h.TLS)) {
		return nil
	}
	return fmt.Errorf("node %d does not have its registered key, and a former member knows the cluster secret: %w", h.Node, transport.ErrWrongKey)
}

// VerifyClient rejects the certificate of a CLI command or node that no longer belongs to the
// cluster.
func (k *Keys) VerifyClient(cs *tls.ConnectionState) error {
	id, err := identity.NodeOf(cs)
	by := identity.ProofOf(cs)
	if err == nil && ((id == k.o.Self && k.o.Key.Public().Proves(by)) || k.current().mayUseAPI(k.o.Group.Leader().Members, id, by)) {
		return nil
	}
	return api.Unauthenticated("former_secret", fmt.Sprintf("a former member knows the cluster secret, and node %d has not presented a member's key", id),
		"run this command on a member as a user who can read its data directory, or use a token: "+
			"'phxsql token create' on a member creates tokens for new machines and for users")
}

// keyCheckInterval is the interval at which the leader checks for keys that are missing from the
// log.
const keyCheckInterval = time.Second

// RunRegistration records the keys of all members in the log while this node is the leader.
// It also revokes the tokens of former secrets. It runs until ctx ends.
func (k *Keys) RunRegistration(ctx context.Context) {
	for range retry.Every(ctx, keyCheckInterval) {
		v := k.o.Group.Leader()
		if !v.Ready || v.Members.Blank() {
			continue
		}
		announced := map[paxos.NodeID]identity.PublicKey{k.o.Self: k.o.Key.Public()}
		for _, m := range v.Members.List {
			if a, alive := k.o.Peers.Alive(m.ID); alive && m.ID != k.o.Self {
				announced[m.ID] = a.Key
			}
		}
		missing := func(now *journal.Settings) (entry.Change, error) {
			c, err := trustOf(now).missing(now, v.Members, announced, k.acceptedSecrets())
			if err != nil {
				return c, err
			}
			return followSecrets(now, c, k.acceptedSecrets(), time.Now().UTC().Truncate(time.Second))
		}
		now, _ := k.o.Settings()
		c, err := missing(now)
		if err == nil && len(c.Set) > 0 {
			_, err = k.o.Change(ctx, missing)
		}
		if err != nil && ctx.Err() == nil {
			k.o.Logger.Debug("member keys not recorded yet", telemetry.KeyError, err)
		}
	}
}

// register records the key of a joining node in the log.
func (k *Keys) register(ctx context.Context, id paxos.NodeID, key identity.PublicKey) error {
	_, err := k.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		var c entry.Change
		trustOf(now).register(&c, id, key)
		return c, nil
	})
	return err
}

// acceptedSecrets returns the fingerprints of all secrets that members are known to accept. During
// a rotation, some members may already have the new secret.
func (k *Keys) acceptedSecrets() []string {
	list := k.Secrets()
	for _, m := range k.o.Group.Leader().Members.List {
		if a, _, ok := k.o.Peers.Get(m.ID, time.Now()); ok {
			list = append(list, a.Member.Secrets...)
		}
	}
	return list
}

// Secrets returns the fingerprints of the secrets that this node uses; see api.MemberStatus.
func (k *Keys) Secrets() []string { return fingerprintsOf(k.o.Secret).list() }

// SigningKeyFor returns the key with which this node proves its membership to the given member. The
// key is normally derived from the cluster secret. If a former member knows that secret, the key is
// instead derived from this node's private key and the other member's public key. The label names
// the key's purpose.
func (k *Keys) SigningKeyFor(id paxos.NodeID, label string) []byte {
	t := k.current()
	if t.isCompromised(k.o.Secret.Fingerprint()) {
		if shared, err := k.o.Key.Shared(t.keys[id], label); err == nil {
			return shared
		}
	}
	return k.o.Secret.Derive(label)
}

// VerificationKeysOf returns the keys with which the given node may prove its membership to this
// node; see SigningKeyFor. One key is derived from this node's private key and the other node's
// public key. A further key is derived from each cluster secret that this node accepts. Secrets
// that a former member knows are left out, unless the other node is a member that has no registered
// public key.
func (k *Keys) VerificationKeysOf(id paxos.NodeID, label string) [][]byte {
	t := k.current()
	key, known := t.keys[id]
	_, member := k.o.Group.Leader().Members.Find(id)
	var list [][]byte
	for _, s := range []*identity.Secret{k.o.Secret, k.o.Secret.Second()} {
		if s != nil && (!t.isCompromised(s.Fingerprint()) || (member && !known)) {
			list = append(list, s.Derive(label))
		}
	}
	if member && known {
		if shared, err := k.o.Key.Shared(key, label); err == nil {
			list = append(list, shared)
		}
	}
	return slices.Clip(list)
}
