package acl

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/credential"
)

const (
	nativePassword = "mysql_native_password"
	sha2Password   = "caching_sha2_password"
	sha256Password = "sha256_password"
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
	return credential.Matches(c.Plugin, c.Hash, password) || (c.Secondary != "" && credential.Matches(c.Plugin, c.Secondary, password))
}

// hashPassword returns caching_sha2_password credentials for a password. The hash is computed here
// rather than by the server, so that the password stays out of the replicated log and all members
// store the same salt.
func hashPassword(password string) Credentials {
	if password == "" {
		return Credentials{Plugin: sha2Password}
	}
	return Credentials{Plugin: sha2Password, Hash: credential.Hash(password)}
}
