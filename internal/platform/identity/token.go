package identity

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

// Token is a single-use join token. It contains the public key of the cluster's CA, so that a
// client can verify the cluster before it sends the token.
type Token struct {
	Maker     uint64            `json:"n"` // ID of the node that created the token
	Secret    string            `json:"s"`
	Authority ed25519.PublicKey `json:"a"`
	// Role is the role for the joining node; empty means any. The role is not enforced as a
	// security measure, because whoever has the token could join in any role.
	Role string `json:"r,omitempty"`
}

// tokenPrefix starts every join token, so that users and secret scanners can recognize it.
const tokenPrefix = "phxsql-join-"

// maxToken is the maximum length of a token.
const maxToken = 1024

// ErrBadToken means that a string is not a join token.
var ErrBadToken = errors.New("this is not a join token")

// ErrOtherCluster means that the contacted node does not belong to the token's cluster.
var ErrOtherCluster = errors.New("this node does not belong to the token's cluster")

// String returns the encoded token.
func (t Token) String() string {
	b, err := json.Marshal(t)
	if err != nil {
		panic(fmt.Sprintf("identity: encode token: %v", err)) // cannot happen, because every field of a Token can be encoded as JSON
	}
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// ParseToken parses a join token.
func ParseToken(text string) (Token, error) {
	var t Token
	body, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	if !ok || len(text) > maxToken {
		return t, fmt.Errorf("read token: %w", ErrBadToken)
	}
	b, err := base64.RawURLEncoding.DecodeString(body)
	if err != nil || json.Unmarshal(b, &t) != nil || len(t.Authority) != ed25519.PublicKeySize || t.Secret == "" || t.Maker == 0 {
		return t, fmt.Errorf("read token: %w", ErrBadToken)
	}
	return t, nil
}

// AuthorityKey is the public key of the cluster's certificate authority.
func (s *Secret) AuthorityKey() ed25519.PublicKey {
	return ed25519.NewKeyFromSeed(s.expand(labelCA)).Public().(ed25519.PublicKey)
}

// HasAuthority reports whether the CA public key in a token belongs to this cluster. The key must
// be derived from the primary secret or, during a rotation, from the second secret.
func (s *Secret) HasAuthority(authority ed25519.PublicKey) bool {
	second := s.Second()
	return s.AuthorityKey().Equal(authority) || (second != nil && second.AuthorityKey().Equal(authority))
}

// ClientConfig returns the TLS configuration for a node that has only a token. It accepts only
// nodes of the token's cluster, and presents no client certificate.
func (t Token) ClientConfig() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// Skip the standard verification, which needs the CA's certificate. The token has only the
		// CA's key, so VerifyConnection verifies the server instead.
		InsecureSkipVerify: true,
		VerifyConnection: func(cs tls.ConnectionState) error {
			if len(cs.PeerCertificates) == 0 {
				return errors.New("verify server: it has no certificate")
			}
			leaf := cs.PeerCertificates[0]
			if leaf.SignatureAlgorithm != x509.PureEd25519 || !ed25519.Verify(t.Authority, leaf.RawTBSCertificate, leaf.Signature) {
				return fmt.Errorf("verify server: %q, certified by %q: %w", leaf.Subject.CommonName, leaf.Issuer.CommonName, ErrOtherCluster)
			}
			return validAt(leaf, time.Now())
		},
	}
}

// validAt checks that a certificate is valid at the given time.
func validAt(leaf *x509.Certificate, now time.Time) error {
	if now.Before(leaf.NotBefore) || now.After(leaf.NotAfter) {
		return fmt.Errorf("verify server: %w", x509.CertificateInvalidError{Cert: leaf, Reason: x509.Expired,
			Detail: fmt.Sprintf("it is valid from %s to %s, but the local time is %s",
				leaf.NotBefore.UTC().Format(time.RFC3339), leaf.NotAfter.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))})
	}
	return nil
}

// StoreSecret writes a received secret to a file that must not exist. The file has mode 0600, and
// is synced along with its directory.
func StoreSecret(path, text string) error {
	f, err := ReserveFile(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Store(text)
}

// HasSecret reports whether there is a secret file.
func HasSecret(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
