package credential

import (
	"bytes"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha1" // required by mysql_native_password
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	saltLength = 20
	rounds     = 5000
)

// Matches reports whether a password matches a hash in one of these formats:
//
//	mysql_native_password  * | SHA-1 of SHA-1 in hexadecimal
//	sha256_password        $5$ | salt, 20 bytes | $ | digest
//	caching_sha2_password  $A$ | rounds / 1000, 3 hexadecimal digits | $ | salt, 20 bytes | digest
//	the same with PBKDF2   $B$ | rounds / 1000, 3 hexadecimal digits | $ | salt, 20 bytes | key in base64
func Matches(plugin, hash, password string) bool {
	switch {
	case hash == "" || password == "":
		return hash == password
	case plugin == wire.NativePassword:
		first := sha1.Sum([]byte(password))                                    // see above
		return strings.EqualFold(hash, fmt.Sprintf("*%X", sha1.Sum(first[:]))) // see above
	case plugin == wire.SHA256Password && len(hash) > 4+saltLength:
		return hash[4+saltLength:] == shaCrypt(password, hash[3:3+saltLength], rounds)
	case plugin == wire.CachingSHA2 && len(hash) > 7+saltLength:
		thousands, err := strconv.ParseUint(hash[3:6], 16, 12)
		digest := shaCrypt
		if strings.HasPrefix(hash, "$B$") {
			digest = pbkdf2Key
		}
		return err == nil && hash[7+saltLength:] == digest(password, hash[7:7+saltLength], 1000*int(thousands))
	}
	return false
}

// pbkdf2Key implements caching_sha2_password_storage_format = PBKDF2_SHA512.
func pbkdf2Key(password, salt string, rounds int) string {
	key, _ := pbkdf2.Key(sha512.New, password, []byte(salt), rounds, sha512.Size) // the lengths are valid
	return base64.StdEncoding.EncodeToString(key)
}

// Hash returns a caching_sha2_password hash of a nonempty password, with a random salt.
func Hash(password string) string {
	salt := rand.Text()[:saltLength]
	return "$A$005$" + salt + shaCrypt(password, salt, rounds)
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
