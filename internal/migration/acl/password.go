package acl

import (
	"bytes"
	"crypto/rand"
	"crypto/sha1" //nolint:gosec // required by mysql_native_password
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	nativePassword = "mysql_native_password"
	sha2Password   = "caching_sha2_password"
	sha256Password = "sha256_password"

	saltLength = 20
	rounds     = 5000
)

// noPassword holds credentials that no password matches. MySQL's own reserved accounts have the
// same hash.
var noPassword = Credentials{Plugin: sha2Password, Hash: "$A$005$THISISACOMBINATIONOFINVALIDSALTANDPASSWORDTHATMUSTNEVERBRBEUSED"}

// verifiable reports whether the credentials contain a password hash, against which a password can
// be verified.
func (c Credentials) verifiable() bool {
	return slices.Contains([]string{nativePassword, sha2Password, sha256Password}, c.Plugin)
}

// accepts reports whether a password matches the primary or the secondary hash.
func (c Credentials) accepts(password string) bool {
	return matches(c.Plugin, c.Hash, password) || c.Secondary != "" && matches(c.Plugin, c.Secondary, password)
}

// matches reports whether a password matches a hash in one of these formats:
//
//	mysql_native_password  * | SHA-1 of SHA-1 in hexadecimal
//	sha256_password        $5$ | salt, 20 bytes | $ | digest
//	caching_sha2_password  $A$ | rounds / 1000, 3 hexadecimal digits | $ | salt, 20 bytes | digest
func matches(plugin, hash, password string) bool {
	switch {
	case hash == "" || password == "":
		return hash == password
	case plugin == nativePassword:
		first := sha1.Sum([]byte(password))                                    //nolint:gosec // see above
		return strings.EqualFold(hash, fmt.Sprintf("*%X", sha1.Sum(first[:]))) //nolint:gosec // see above
	case plugin == sha256Password && len(hash) > 4+saltLength:
		return hash[4+saltLength:] == shaCrypt(password, hash[3:3+saltLength], rounds)
	case plugin == sha2Password && len(hash) > 7+saltLength:
		thousands, err := strconv.ParseUint(hash[3:6], 16, 12)
		return err == nil && hash[7+saltLength:] == shaCrypt(password, hash[7:7+saltLength], 1000*int(thousands))
	}
	return false
}

// hashPassword returns caching_sha2_password credentials for a password. The hash is computed here
// rather than by the server, so that the password stays out of the replicated log and all members
// store the same salt.
func hashPassword(password string) Credentials {
	if password == "" {
		return Credentials{Plugin: sha2Password}
	}
	salt := rand.Text()[:saltLength]
	return Credentials{Plugin: sha2Password, Hash: "$A$005$" + salt + shaCrypt(password, salt, rounds)}
}

// shaCrypt is the digest of the SHA-256 scheme of crypt(3), but with a salt of any length.
func shaCrypt(password, salt string, rounds int) string {
	sum := func(parts ...[]byte) []byte {
		h := sha256.New()
		for _, p := range parts {
			_, _ = h.Write(p) // never fails
		}
		return h.Sum(nil)
	}
	stretch := func(b []byte, n int) []byte { return bytes.Repeat(b, n/len(b)+1)[:n] }
	p, s := []byte(password), []byte(salt)
	alternate := sum(p, s, p)
	parts := [][]byte{p, s, stretch(alternate, len(p))}
	for n := len(p); n > 0; n >>= 1 {
		parts = append(parts, [][]byte{p, alternate}[n&1])
	}
	digest := sum(parts...)
	p, s = stretch(sum(bytes.Repeat(p, len(p))), len(p)), stretch(sum(bytes.Repeat(s, 16+int(digest[0]))), len(s))
	for i := range rounds {
		ends := [][]byte{digest, p}
		digest = sum(ends[i&1], s[:len(s)*min(i%3, 1)], p[:len(p)*min(i%7, 1)], ends[1-i&1])
	}
	return encodeDigest(digest)
}

// encodeDigest encodes a digest as crypt(3) does: it takes the bytes in that scheme's order, and
// writes six bits per character, lowest bits first.
func encodeDigest(d []byte) string {
	const alphabet = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	var out []byte
	put := func(high, middle, low byte, digits int) {
		for v := int(high)<<16 | int(middle)<<8 | int(low); digits > 0; digits, v = digits-1, v>>6 {
			out = append(out, alphabet[v&63])
		}
	}
	for i := range 10 {
		first := i * 21 % 30
		put(d[first], d[(first+10)%30], d[(first+20)%30], 4)
	}
	put(0, d[31], d[30], 3)
	return string(out)
}
