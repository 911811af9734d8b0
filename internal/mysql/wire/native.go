package wire

import (
	"crypto/sha1" //nolint:gosec // mysql_native_password is defined with SHA-1
	"crypto/subtle"
	"encoding/hex"
	"slices"
)

// NativePassword is the default authentication plugin of MySQL 5.7.
const NativePassword = "mysql_native_password"

// BridgedPassword supports clients that log in with mysql_native_password to a server that lacks
// that plugin. Given the client's password p, it returns two values: the plugin's hash
// SHA1(SHA1(p)), and a password for the server's account, which is derived from SHA1(p). At login,
// RecoverBridgedPassword needs both the hash and the client's scramble to compute the derived
// password.
func BridgedPassword(p string) (hash []byte, derived string) {
	once := sha1.Sum([]byte(p)) //nolint:gosec // see the import
	twice := sha1.Sum(once[:])  //nolint:gosec // see the import
	return twice[:], derivedPassword(once[:])
}

// RecoverBridgedPassword recovers the derived password of BridgedPassword from a client's scramble,
// which is SHA1(p) XOR SHA1(nonce, hash). If the scramble is wrong, the result is a wrong password.
func RecoverBridgedPassword(hash, nonce, scramble []byte) string {
	once := sha1.Sum(slices.Concat(nonce, hash)) //nolint:gosec // see the import
	subtle.XORBytes(once[:], once[:], scramble)
	return derivedPassword(once[:])
}

// derivedPassword encodes SHA1(p) as a password, where p is the client's password. The fixed prefix
// contains every character class that MySQL's validate_password component can require.
func derivedPassword(once []byte) string { return "Nb1-" + hex.EncodeToString(once) }
