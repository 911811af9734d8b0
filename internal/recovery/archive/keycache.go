package archive

import (
	"bytes"
	"errors"
	"hash/crc32"
	"strings"
	"sync"

	"filippo.io/age"
)

// ErrKeyNotCached means that the KeyCache lacks the encryption key of an object, for example
// because another process wrote the object.
var ErrKeyNotCached = errors.New("it can be decrypted only with the secret key, or by the process that wrote it")

// maxCachedKeys limits the size of a KeyCache. Objects written while the cache is full cannot be
// read back without the secret key.
const maxCachedKeys = 200_000

// KeyCache lets a process read back the objects that it has written, without the secret key. Each
// object is encrypted with its own random key, which the cache keeps in memory only. KeyCache is
// safe for concurrent use.
//
// A key is dropped when its object is deleted, or when a new full backup supersedes the object. The
// cached keys thus decrypt only the newest full backup and the log after it, and expose no more
// data than the member already stores.
type KeyCache struct {
	mu   sync.Mutex
	keys map[string]objectKey // the keys, indexed by the name of an object or of a backup's data; the key is zero if the object is not encrypted
}

// NewKeyCache returns an empty cache.
func NewKeyCache() *KeyCache { return &KeyCache{keys: map[string]objectKey{}} }

// Keys returns Keys that decrypt the objects whose keys are cached.
func (m *KeyCache) Keys() Keys { return Keys{keyCache: m} }

func (m *KeyCache) put(name string, key objectKey) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.keys) < maxCachedKeys {
		m.keys[name] = key
	}
}

func (m *KeyCache) remove(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.keys, name)
}

func (m *KeyCache) find(name string) (key objectKey, known bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	key, known = m.keys[name]
	return key, known
}

// Clear drops all keys.
func (m *KeyCache) Clear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.keys)
}

// removeBefore drops all cached encryption keys, except those of the given full backup and of the
// log objects that follow that backup.
func (m *KeyCache) removeBefore(c FullBackup) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for name := range m.keys {
		folder, rest, _ := strings.Cut(name, "/")
		s, span := parseSpan(Object{Name: rest})
		if (folder == logFolder && span && s.Last >= c.Next) || (folder != logFolder && rest == c.name()) {
			continue
		}
		delete(m.keys, name)
	}
}

// SetKeyCache makes the archive record the encryption key of each object that it writes in m,
// instead of in a private cache.
func (a *Archive) SetKeyCache(m *KeyCache) { a.keyCache = m }

// HasCopy reports whether the key of a full backup's data is cached.
func (m *KeyCache) HasCopy(c FullBackup) bool {
	_, known := m.find(dataFolder + "/" + c.name())
	return known
}

// HasLog reports whether the key of a log object is cached.
func (m *KeyCache) HasLog(s Span) bool {
	_, known := m.find(logFolder + "/" + s.name())
	return known
}

// cachingRecipients returns the public keys with which to encrypt the named object. They are
// wrapped so that the encryption also stores the object's random file key in the KeyCache.
func (a *Archive) cachingRecipients(name string, to Recipients) Recipients {
	if len(to.list) == 0 {
		a.keyCache.put(name, objectKey{})
		return to
	}
	first := &cachingRecipient{Recipient: to.list[0], onKey: func(key objectKey) { a.keyCache.put(name, key) }}
	return Recipients{append([]age.Recipient{first}, to.list[1:]...)}
}

// cachingRecipient wraps an age recipient in order to learn the key with which an object is
// encrypted. It passes that key to a callback, and does not affect the encrypted output.
type cachingRecipient struct {
	age.Recipient
	onKey func(objectKey)
}

// WrapWithLabels implements age.RecipientWithLabels.
func (n *cachingRecipient) WrapWithLabels(key []byte) (s []*age.Stanza, labels []string, err error) {
	if r, ok := n.Recipient.(age.RecipientWithLabels); ok {
		s, labels, err = r.WrapWithLabels(key)
	} else {
		s, err = n.Wrap(key)
	}
	if err == nil {
		args, body := stanzaSums(s)
		n.onKey(objectKey{bytes.Clone(key), args, body})
	}
	return s, labels, err
}

// forObject returns the keys that decrypt the named object.
func (k Keys) forObject(name string) (Keys, error) {
	if k.keyCache == nil {
		return k, nil
	}
	key, known := k.keyCache.find(name)
	if !known {
		return k, ErrKeyNotCached
	}
	return Keys{list: []age.Identity{key}}, nil
}

// objectKey is the file key of a single object.
type objectKey struct {
	key        []byte
	args, body uint32 // the stanzaSums of the header that was written with this key
}

// stanzaSums returns checksums of the two random parts of an age header's first stanza.
func stanzaSums(s []*age.Stanza) (args, body uint32) {
	if len(s) == 0 {
		return 0, 0
	}
	return crc32.ChecksumIEEE([]byte(strings.Join(s[0].Args, " "))), crc32.ChecksumIEEE(s[0].Body)
}

// Unwrap implements age.Identity. If both parts of the stanza have changed, another process has
// sealed the object again. If only one has, the header is damaged, which its MAC detects.
func (k objectKey) Unwrap(s []*age.Stanza) ([]byte, error) {
	if args, body := stanzaSums(s); args != k.args && body != k.body {
		return nil, ErrKeyNotCached
	}
	return bytes.Clone(k.key), nil
}
