// Package authcache keeps encrypted passwords in memory, so that the proxy can authenticate a
// client to any server of the cluster.
package authcache

import (
	"bytes"
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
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
	users   map[string]*cachedUser
	limit   int                 // see Evict
	removed map[string]removals // by user name
	version Version
	changes []change // oldest first
	swept   Version  // see Sweep

	unreviewed, missing userSet

	changed    notify.Broadcast // signaled when the records change
	missed     notify.Wakeup
	unverified notify.Wakeup
}

type cachedUser struct {
	records []Record // newest first; the list is replaced, and never modified
	version Version
	used    time.Time // the latest login that this node knows of
}

// Record holds one encrypted password for a user name.
type Record struct {
	User     string    `json:"user"`
	Verifier []byte    `json:"verifier"`
	Sealed   []byte    `json:"sealed"`
	Learned  time.Time `json:"learned"` // used only to order the records
	// Hashes holds the sorted fingerprints of the accounts' hashes that the password matches. A record without
	// any is kept until Expires. Earlier releases set neither field.
	Hashes  []string  `json:"hashes,omitempty"`
	Expires time.Time `json:"expires,omitzero"`

	password []byte // set from a login until the next review
}

const (
	// maxPasswordsPerUser limits the records of a user name, which can have several passwords: one for each host, or two
	// for a host whose password is being rotated. At the limit, the oldest is removed.
	maxPasswordsPerUser = 8
	// maxMissing limits the user names that TakeMissed returns. Others are asked for at their next login.
	maxMissing = 100
)

// New returns an empty cache.
func New() *Cache {
	return &Cache{
		users: map[string]*cachedUser{}, limit: maxUsers, removed: map[string]removals{},
		unreviewed: userSet{}, missing: userSet{}, missed: notify.NewWakeup(), unverified: notify.NewWakeup(),
	}
}

// Miss records that an accepted session's password is not in the cache. Another member may have it.
func (p *Cache) Miss(user string) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.miss(user)
}

func (p *Cache) miss(user string) {
	if len(p.missing) < maxMissing {
		p.missing[user] = struct{}{}
	}
	p.missed.Send()
}

// TakeMissed returns the arguments of Miss since the last call.
func (p *Cache) TakeMissed() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.missing.take(maxMissing)
}

// Missed returns a channel that receives a value after Miss.
func (p *Cache) Missed() <-chan struct{} { return p.missed }

// Learn stores a password that is known to be valid.
func (p *Cache) Learn(user string, password []byte) {
	if p == nil || len(password) == 0 {
		return
	}
	r, ok := NewRecord(user, password)
	if !ok {
		return
	}
	r.Learned = time.Now().UTC().Truncate(time.Millisecond)
	r.Expires = r.Learned.Add(newLifetime)
	r.password = bytes.Clone(password)
	p.Merge([]Record{r})
}

// NewRecord returns a record that belongs to no cache. It returns false if the password is too long, or cannot be
// encrypted.
func NewRecord(user string, password []byte) (Record, bool) {
	if len(password) > credential.MaxPassword {
		return Record{}, false
	}
	hash := sha256.Sum256(password)
	verifier := sha256.Sum256(hash[:])
	sealed, err := seal(user, hash[:], password)
	return Record{User: user, Verifier: verifier[:], Sealed: sealed}, err == nil
}

// Find returns the cached password that matches a client's response to a nonce.
func (p *Cache) Find(user string, nonce, answer []byte) ([]byte, bool) {
	r, password := p.Lookup(user, nonce, answer)
	return password, r != nil
}

// Lookup is like Find, but also returns the record, or nil.
func (p *Cache) Lookup(user string, nonce, answer []byte) (*Record, []byte) {
	if p == nil {
		return nil, nil
	}
	p.mu.Lock()
	records := p.recordsOf(user)
	if records != nil {
		p.users[user].used = time.Now()
	}
	p.mu.Unlock()
	for _, r := range records {
		password, ok := r.Open(nonce, answer)
		if !ok {
			continue
		}
		if len(r.Hashes) == 0 && r.password == nil {
			r.password = bytes.Clone(password)
			p.Merge([]Record{r})
		}
		r.password = nil
		return &r, password
	}
	return nil, nil
}

// Open returns the password, if a client's response to a nonce proves it.
//
// After an authentication switch, some versions of PyMySQL take the NUL that follows the nonce for a
// part of it. Such a response proves the password too.
func (r Record) Open(nonce, answer []byte) ([]byte, bool) {
	if len(answer) != sha256.Size || len(nonce) != wire.NonceSize {
		return nil, false
	}
	for _, suffix := range [][]byte{nil, {0}} {
		mask := sha256.Sum256(slices.Concat(r.Verifier, nonce, suffix))
		hash := make([]byte, sha256.Size)
		subtle.XORBytes(hash, answer, mask[:])
		if verifier := sha256.Sum256(hash); subtle.ConstantTimeCompare(verifier[:], r.Verifier) == 1 {
			password, err := unseal(r.User, hash, r.Sealed)
			return password, err == nil
		}
	}
	return nil, false
}

// Merge adds records from other members, and reports whether that has changed the cache.
func (p *Cache) Merge(records []Record) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range records {
		r, ok := p.withoutRemoved(r)
		known := p.recordsOf(r.User)
		if !ok || len(r.Verifier) != sha256.Size || len(r.Sealed) > 2*credential.MaxPassword {
			continue
		}
		if list := merged(known, r); r.password != nil || !slices.EqualFunc(known, list, sameRecord) {
			changed = p.set(r.User, list) || changed
			p.unreviewed[r.User] = struct{}{}
		}
		if r.password != nil {
			p.unverified.Send()
		}
	}
	return changed
}

// merged returns a copy of a user's records that includes r, unless r is older than all that are retained.
func merged(known []Record, r Record) []Record {
	list := slices.Clone(known)
	i := indexOf(list, r)
	if i < 0 {
		list = append(list, r)
		slices.SortFunc(list, newestFirst)
		return list[:min(len(list), maxPasswordsPerUser)]
	}
	hashes := slices.Concat(list[i].Hashes, r.Hashes)
	slices.Sort(hashes)
	list[i].Hashes = slices.Compact(hashes)
	if r.password != nil {
		list[i].password = r.password
	}
	return list
}

// recordsOf returns a list that must not be modified. The caller holds mu.
func (p *Cache) recordsOf(user string) []Record {
	if u := p.users[user]; u != nil {
		return u.records
	}
	return nil
}

// set replaces a user's records, and reports whether their shared form has changed. The caller holds mu.
func (p *Cache) set(user string, records []Record) (changed bool) {
	u := cmp.Or(p.users[user], &cachedUser{})
	changed = !slices.EqualFunc(u.records, records, sameRecord)
	u.records = records
	if !changed {
		return false
	}
	if len(records) == 0 {
		delete(p.users, user)
		delete(p.unreviewed, user)
	} else {
		p.users[user] = u
		p.noteChange(user, u)
		if records[0].Learned.After(u.used) {
			u.used = records[0].Learned
		}
	}
	p.changed.Send()
	return true
}

func indexOf(list []Record, r Record) int {
	return slices.IndexFunc(list, func(k Record) bool { return bytes.Equal(k.Verifier, r.Verifier) })
}

func sameRecord(a, b Record) bool {
	return bytes.Equal(a.Verifier, b.Verifier) && slices.Equal(a.Hashes, b.Hashes) && a.Expires.Equal(b.Expires)
}

func newestFirst(a, b Record) int {
	if c := b.Learned.Compare(a.Learned); c != 0 {
		return c
	}
	return bytes.Compare(a.Verifier, b.Verifier)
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
