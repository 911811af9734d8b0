package identity

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

// Access is an admin API token. Like a join token, it contains the public key of the cluster's CA,
// so that a client can verify the cluster before it sends the token. An Access token cannot be used
// to join a node.
type Access struct {
	Secret    string // letters and digits
	Authority ed25519.PublicKey
}

// accessPrefix starts every admin API token.
const accessPrefix = "phxsql-access-"

// ErrNoAccess means that a string is not an admin API token.
var ErrNoAccess = errors.New("this is not a token for the admin API")

// String returns the encoded token, which is valid in an HTTP header.
func (a Access) String() string {
	return accessPrefix + a.Secret + "." + base64.RawURLEncoding.EncodeToString(a.Authority)
}

// ParseAccess parses an admin API token.
func ParseAccess(text string) (Access, error) {
	body, ok := strings.CutPrefix(strings.TrimSpace(text), accessPrefix)
	secret, key, _ := strings.Cut(body, ".")
	authority, err := base64.RawURLEncoding.DecodeString(key)
	if !ok || len(text) > maxToken || secret == "" || err != nil || len(authority) != ed25519.PublicKeySize {
		return Access{}, fmt.Errorf("read token: %w", ErrNoAccess)
	}
	return Access{secret, authority}, nil
}

// ClientConfig returns a TLS configuration that accepts only nodes of the token's cluster.
func (a Access) ClientConfig() *tls.Config { return Token{Authority: a.Authority}.ClientConfig() }
