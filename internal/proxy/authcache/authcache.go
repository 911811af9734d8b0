// Package authcache stores encrypted passwords, so that the proxy can authenticate a client to any
// server of the cluster.
package authcache

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/notify"
)

// Cache lets clients log in to a server that has just become the master.
//
// After every start of the server, caching_sha2_password requires one full authentication for each
// account, in which the client sends the password itself. A client that neither uses TLS nor
// requests the server's public key cannot complete a full authentication, and is locked out. The
// proxies therefore store each password from its first full authentication, and send it to every
// server on the client's behalf.
//
// The proxy can decrypt a stored password only during the login of a client that knows the
// password. For a password p, a record holds
//
//	verifier = SHA256(SHA256(p))       the same value that the server caches in memory
//	sealed   = AES-GCM(SHA256(p), p)   with a key derived from SHA256(p)
//
// SHA256(p) can be recovered from the client's response to the login nonce if and only if the
// client knows the password:
//
//	answer = SHA256(p) XOR SHA256(verifier, nonce)
//
// Cache is safe for concurrent use.
type Cache struct {
	mu      sync.Mutex
	byUser  map[string][]Record // newest first
	changed notify.Broadcast    // signaled when a record is added
	missed  notify.Wakeup
}

// Record holds one encrypted password for a user name.
type Record struct {
	User     string    `json:"user"`
	Verifier []byte    `json:"verifier"`
	Sealed   []byte    `json:"sealed"`
	Learned  time.Time `json:"learned"` // used only to order the records
}

const (
	// maxPasswordUsers and maxPasswordsPerUser limit the size of the cache. One user name can have
	// several passwords: one for each host, or two for a host whose password is being rotated.
	maxPasswordUsers    = 10_000
	maxPasswordsPerUser = 8
	// MaxPassword is the maximum length of a password in bytes, as in caching_sha2_password.
	MaxPassword = 256
)

// New returns an empty cache.
func New() *Cache {
	return &Cache{byUser: map[string][]Record{}, missed: notify.NewWakeup()}
}

// Miss records that an accepted session's password is not in the cache. Another member may have it.
func (p *Cache) Miss() {
	if p != nil {
		p.missed.Send()
	}
}

// Missed returns a channel that receives a value after Miss.
func (p *Cache) Missed() <-chan struct{} { return p.missed }

// Learn stores a password that is known to be valid.
func (p *Cache) Learn(user string, password []byte) {
	if p == nil || len(password) == 0 || len(password) > MaxPassword {
		return
	}
	hash := sha256.Sum256(password)
	verifier := sha256.Sum256(hash[:])
	if p.has(user, verifier[:]) {
		return
	}
	sealed, err := seal(user, hash[:], password)
	if err != nil {
		return // the password is not cached; a later full authentication supplies it again
	}
	p.Merge([]Record{{User: user, Verifier: verifier[:], Sealed: sealed, Learned: time.Now().UTC().Truncate(time.Millisecond)}})
}

func (p *Cache) has(user string, verifier []byte) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.byUser[user], func(r Record) bool { return bytes.Equal(r.Verifier, verifier) })
}

// Find returns the cached password that matches a client's response to a nonce.
//
// After an authentication switch, some versions of PyMySQL take the NUL that follows the nonce for a
// part of it. Such a response proves the password too.
func (p *Cache) Find(user string, nonce, answer []byte) ([]byte, bool) {
	if p == nil || len(answer) != sha256.Size || len(nonce) != wire.NonceSize {
		return nil, false
	}
	if password, ok := p.find(user, nonce, answer); ok {
		return password, true
	}
	return p.find(user, append(bytes.Clone(nonce), 0), answer)
}

func (p *Cache) find(user string, nonce, answer []byte) ([]byte, bool) {
	p.mu.Lock()
	records := p.byUser[user]
	p.mu.Unlock()
	for _, r := range records {
		mask := sha256.Sum256(append(bytes.Clone(r.Verifier), nonce...))
		hash := make([]byte, sha256.Size)
		subtle.XORBytes(hash, answer, mask[:])
		if verifier := sha256.Sum256(hash); subtle.ConstantTimeCompare(verifier[:], r.Verifier) != 1 {
			continue
		}
		if password, err := unseal(user, hash, r.Sealed); err == nil {
			return password, true
		}
	}
	return nil, false
}

// Merge adds records from other members, and reports whether any of them is new.
func (p *Cache) Merge(records []Record) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	added := false
	for _, r := range records {
		known := p.byUser[r.User]
		if len(r.Verifier) != sha256.Size || len(r.Sealed) > 2*MaxPassword || (len(known) == 0 && len(p.byUser) >= maxPasswordUsers) ||
			slices.ContainsFunc(known, func(k Record) bool { return bytes.Equal(k.Verifier, r.Verifier) }) {
			continue
		}
		list := append(slices.Clone(known), r)
		slices.SortFunc(list, newestFirst)
		if len(list) > maxPasswordsPerUser {
			list = list[:maxPasswordsPerUser]
		}
		if !slices.ContainsFunc(list, func(k Record) bool { return bytes.Equal(k.Verifier, r.Verifier) }) {
			continue // the record is older than all retained records
		}
		p.byUser[r.User], added = list, true
	}
	if added {
		p.changed.Send()
	}
	return added
}

func newestFirst(a, b Record) int {
	if c := b.Learned.Compare(a.Learned); c != 0 {
		return c
	}
	return bytes.Compare(a.Verifier, b.Verifier)
}

// Changed returns a channel that is closed when a record is added.
func (p *Cache) Changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.changed.Wait()
}

// Records returns all records in a fixed order, and a channel that is closed when they change.
func (p *Cache) Records() ([]Record, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []Record
	for _, list := range p.byUser {
		all = append(all, list...)
	}
	slices.SortFunc(all, func(a, b Record) int {
		if a.User != b.User {
			return bytes.Compare([]byte(a.User), []byte(b.User))
		}
		return newestFirst(a, b)
	})
	return all, p.changed.Wait()
}

func sealer(hash []byte) (cipher.AEAD, error) {
	m := hmac.New(sha256.New, hash)
	m.Write([]byte("phxsql sealed password 1"))
	block, err := aes.NewCipher(m.Sum(nil))
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block) // the nonce precedes the ciphertext
}

func seal(user string, hash, password []byte) ([]byte, error) {
	a, err := sealer(hash)
	if err != nil {
		return nil, err
	}
	return a.Seal(nil, nil, password, []byte(user)), nil
}

func unseal(user string, hash, sealed []byte) ([]byte, error) {
	a, err := sealer(hash)
	if err != nil {
		return nil, err
	}
	return a.Open(nil, nil, sealed, []byte(user))
}
