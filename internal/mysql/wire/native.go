package wire

import (
	"crypto/sha1" // mysql_native_password is defined with SHA-1
	"crypto/subtle"
	"encoding/hex"
	"slices"
)

// NativePassword is the default authentication plugin of MySQL 5.7.
const NativePassword = "mysql_native_password"

// BridgedPassword lets a client log in with mysql_native_password although the server lacks that
// plugin. The account on the server then has a derived password instead of the client's password p.
// BridgedPassword returns the plugin's hash, SHA1(SHA1(p)), and the derived password, which is made
// from SHA1(p).
//
// At each login, RecoverBridgedPassword computes the derived password from the hash and the
// client's authentication response. The hash alone does not reveal the derived password.
func BridgedPassword(p string) (hash []byte, derived string) {
	once := sha1.Sum([]byte(p)) // see the import
	twice := sha1.Sum(once[:])  // see the import
	return twice[:], derivedPassword(once[:])
}

// RecoverBridgedPassword recovers the derived password of BridgedPassword from a client's scramble,
// which is SHA1(p) XOR SHA1(nonce, hash). If the scramble is wrong, the result is a wrong password.
func RecoverBridgedPassword(hash, nonce, scramble []byte) string {
	digest, _ := RecoverNativeDigest(hash, nonce, scramble)
	return derivedPassword(digest)
}

// RecoverNativeDigest recovers SHA1(p) from a client's scramble for a password p, given the
// account's hash SHA1(SHA1(p)). It reports whether the scramble is right.
func RecoverNativeDigest(hash, nonce, scramble []byte) (digest []byte, ok bool) {
	once := sha1.Sum(slices.Concat(nonce, hash)) // see the import
	subtle.XORBytes(once[:], once[:], scramble)
	twice := sha1.Sum(once[:]) // see the import
	return once[:], subtle.ConstantTimeCompare(twice[:], hash) == 1
}

// NativeScramble returns the mysql_native_password response to a nonce, given the digest SHA1(p) of
// a password p: SHA1(p) XOR SHA1(nonce, SHA1(SHA1(p))). An empty digest stands for an empty
// password.
func NativeScramble(digest, nonce []byte) []byte {
	if len(digest) == 0 {
		return nil
	}
	twice := sha1.Sum(digest)                       // see the import
	out := sha1.Sum(slices.Concat(nonce, twice[:])) // see the import
	subtle.XORBytes(out[:], out[:], digest)
	return out[:]
}

// derivedPassword encodes SHA1(p) as a password, where p is the client's password. The fixed prefix
// contains every character class that MySQL's validate_password component can require.
func derivedPassword(once []byte) string { return "Nb1-" + hex.EncodeToString(once) }
