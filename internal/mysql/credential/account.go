// Package credential predicts how a MySQL server decides a login: which account a client's address
// selects, and whether a password matches that account's hashes. It does no I/O.
package credential

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Account holds the columns of mysql.user that decide a login.
type Account struct {
	Host      string `json:"host"`
	Anonymous bool   `json:"anonymous,omitempty"`
	Plugin    string `json:"plugin"`
	// Hashes holds the account's password hash (authentication_string), and the previous hash if
	// RETAIN CURRENT PASSWORD has kept it.
	Hashes [][]byte `json:"hashes"`
	// Lockable is set if the account has FAILED_LOGIN_ATTEMPTS.
	Lockable bool `json:"lockable,omitempty"`
	// Local is set for an account at localhost that is open to loopback clients; see
	// rewrite.ClosedAtLocalhost.
	Local bool `json:"local,omitempty"`
	// Locked is set if the account has ACCOUNT LOCK.
	Locked bool `json:"locked,omitempty"`
	// User, Tracking and SSLType are not sent to other members.
	User     string   `json:"-"`
	Tracking Tracking `json:"-"`
	// SSLType is the kind of the account's REQUIRE clause: "", "ANY", "X509" or "SPECIFIED".
	SSLType string `json:"-"`
}

// AdmitsTransport reports whether a connection has the TLS and the client certificate that the account's REQUIRE
// clause can demand. It does not compare a required subject, issuer or cipher.
func (a Account) AdmitsTransport(secure, hasCertificate bool) bool {
	switch a.SSLType {
	case "":
		return true
	case "ANY":
		return secure
	}
	return secure && hasCertificate
}

// MaxPassword is the maximum length of a password in bytes, as in caching_sha2_password.
const MaxPassword = 256

// Name returns the account's name.
func (a Account) Name() Name { return Name{User: a.User, Host: a.Host} }

// HasPassword reports whether a password matches one of the account's hashes.
func (a Account) HasPassword(password string) bool {
	return len(password) <= MaxPassword && slices.ContainsFunc(a.Hashes, func(hash []byte) bool { return Matches(a.Plugin, string(hash), password) })
}

// Select returns the account that the server uses for a client's address. It returns several
// accounts if they are equally specific.
func Select(accounts []Account, address string) (selected []Account) {
	for _, a := range accounts {
		switch {
		case !HostMatches(address, a.Host):
		case len(selected) == 0 || a.specificity() > selected[0].specificity():
			selected = []Account{a}
		case a.specificity() == selected[0].specificity():
			selected = append(selected, a)
		}
	}
	return selected
}

// SelectsLocalhost reports whether a client with a loopback address gets the account at localhost.
// As in MySQL, that account ranks below those with an address or a network, and above those with a
// pattern. Unlike in MySQL, a locked one does not hide other accounts, so that locking it restores
// the behavior of earlier releases.
func SelectsLocalhost(accounts []Account, address string) bool {
	i := slices.IndexFunc(accounts, func(a Account) bool { return a.Local })
	if i < 0 {
		return false
	}
	others := Select(accounts, address)
	return len(others) == 0 || (!accounts[i].Locked && others[0].specificity() < 2*netmaskRank)
}

// The ranks of the kinds of host. The length of a network's prefix, at most 128, is added to its
// rank.
const (
	netmaskRank = 300 // above the length of any host
	prefixRank  = 500
	literalRank = 700
)

// specificity returns a rank for the account's host. Among the accounts that match a client, the
// server chooses the one with the highest rank. From highest to lowest, the order is: a literal
// host, a CIDR prefix, an address with a netmask, a pattern, and the empty host. Of two networks of
// the same kind, the smaller one ranks higher. Of two patterns, the one with more characters before
// its first wildcard ranks higher, so 10.1.% ranks above 10.%. For the same host, an anonymous
// account ranks below a named one.
func (a Account) specificity() int {
	rank := literalRank
	switch _, mask, masked := strings.Cut(a.Host, "/"); {
	case masked && strings.Contains(mask, "."):
		rank = netmaskRank + network(a.Host).Bits()
	case masked:
		rank = prefixRank + network(a.Host).Bits()
	case a.Host == "", strings.ContainsAny(a.Host, "%_"):
		rank = strings.IndexAny(a.Host, "%_")
	}
	if a.Anonymous {
		return 2 * rank
	}
	return 2*rank + 1
}

// NativeDigest verifies a client's mysql_native_password scramble against the account's hashes. If
// the scramble matches, NativeDigest returns SHA1(password) and true. The digest is empty for an
// empty password.
func (a Account) NativeDigest(nonce, scramble []byte) ([]byte, bool) {
	if a.Plugin != wire.NativePassword {
		return nil, false
	}
	for _, text := range a.Hashes {
		if len(text) == 0 && len(wire.TrimNUL(scramble)) == 0 {
			return []byte{}, true
		}
		if hash, err := hex.DecodeString(strings.TrimPrefix(string(text), "*")); err == nil {
			if digest, ok := wire.RecoverNativeDigest(hash, nonce, scramble); ok {
				return digest, true
			}
		}
	}
	return nil, false
}

// Verifier verifies passwords. It caches the results, because hashing a password takes
// milliseconds. The zero value is ready for use. It is safe for concurrent use.
type Verifier struct {
	mu      sync.Mutex
	results map[[sha256.Size]byte]bool
}

// maxResults limits the number of results that a Verifier caches. At the limit, the cache is
// emptied.
const maxResults = 4096

// MayAttempt reports whether the caller should try to log in to a caching_sha2_password or sha256_password
// account with the given password. It returns true if the password matches one of the account's hashes. A
// hash in an unknown format cannot be verified. For such a hash, MayAttempt returns true only if
// failed logins cannot lock the account.
func (v *Verifier) MayAttempt(a Account, password string) bool {
	return slices.ContainsFunc(a.Hashes, func(hash []byte) bool {
		if a.Plugin == wire.SHA256Password {
			return v.matches(a.Plugin, string(hash), password)
		}
		if len(hash) > 0 && !strings.HasPrefix(string(hash), "$A$") && !strings.HasPrefix(string(hash), "$B$") {
			return !a.Lockable
		}
		return v.matches(wire.CachingSHA2, string(hash), password)
	})
}

// Forget empties the cache, whose keys are derived from passwords.
func (v *Verifier) Forget() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.results = nil
}

func (v *Verifier) matches(plugin, hash, password string) bool {
	key := sha256.Sum256([]byte(plugin + "\x00" + hash + "\x00" + password))
	v.mu.Lock()
	defer v.mu.Unlock()
	result, known := v.results[key]
	if !known {
		if v.results == nil || len(v.results) == maxResults {
			v.results = map[[sha256.Size]byte]bool{}
		}
		result = Matches(plugin, hash, password)
		v.results[key] = result
	}
	return result
}
