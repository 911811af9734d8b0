package identity

import (
	"crypto/ed25519"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
)

// Access is a token for the admin API. Like a join token it names the cluster by the public key
// of its authority, so that it is shown to nobody else. It lets no node into the cluster.
type Access struct {
	Secret    string // letters and digits
	Authority ed25519.PublicKey
}

// accessPrefix is in front of every such token.
const accessPrefix = "phxsql-access-"

// ErrNoAccess says that a text is no token for the admin API.
var ErrNoAccess = errors.New("this is not a token for the admin API")

// String returns the token as it is shown: it fits into an HTTP header.
func (a Access) String() string {
	return accessPrefix + a.Secret + "." + base64.RawURLEncoding.EncodeToString(a.Authority)
}

// ParseAccess reads a token.
func ParseAccess(text string) (Access, error) {
	body, ok := strings.CutPrefix(strings.TrimSpace(text), accessPrefix)
	secret, key, _ := strings.Cut(body, ".")
	authority, err := base64.RawURLEncoding.DecodeString(key)
	if !ok || len(text) > maxToken || secret == "" || err != nil || len(authority) != ed25519.PublicKeySize {
		return Access{}, fmt.Errorf("read token: %w", ErrNoAccess)
	}
	return Access{secret, authority}, nil
}

// ClientConfig is for who shows the token: only nodes of its cluster get to see it.
func (a Access) ClientConfig() *tls.Config { return Token{Authority: a.Authority}.ClientConfig() }
