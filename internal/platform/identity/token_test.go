package identity

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestParseJoinToken(t *testing.T) {
	want := Token{Maker: 3, Secret: "s", Authority: testSecret(t, 'a').AuthorityKey()}
	got, err := ParseToken(want.String() + "\n")
	if err != nil || got.Maker != 3 || got.Secret != "s" || !got.Authority.Equal(want.Authority) {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, text := range []string{"", "x", tokenPrefix, tokenPrefix + "e30", want.String()[:40], strings.Repeat("x", 2000)} {
		if _, err := ParseToken(text); !errors.Is(err, ErrBadToken) {
			t.Errorf("%.20q: %v", text, err)
		}
	}
}

// Admin API tokens and join tokens are not interchangeable.
func TestParseAccessToken(t *testing.T) {
	want := Access{Secret: "S3CRET", Authority: testSecret(t, 'a').AuthorityKey()}
	got, err := ParseAccess(want.String() + "\n")
	if err != nil || got.Secret != want.Secret || !got.Authority.Equal(want.Authority) {
		t.Errorf("got %+v, %v", got, err)
	}
	join := Token{Maker: 3, Secret: "s", Authority: want.Authority}
	for _, text := range []string{
		"", "x", accessPrefix, accessPrefix + "S", want.String()[:40], want.String() + "x", join.String(), strings.Repeat("x", 2000),
	} {
		if _, err := ParseAccess(text); !errors.Is(err, ErrNoAccess) {
			t.Errorf("%.20q: %v", text, err)
		}
	}
	if _, err := ParseToken(want.String()); !errors.Is(err, ErrBadToken) {
		t.Errorf("a machine may join with it: %v", err)
	}
}

// A client sends its token only to nodes of the token's cluster.
func TestTokenIsSentOnlyToIssuingCluster(t *testing.T) {
	token := Token{Maker: 1, Secret: "s", Authority: testSecret(t, 'a').AuthorityKey()}
	verify := func(fill byte) error {
		leaf := testCredentials(t, fill, 2).cert.Leaf
		return token.ClientConfig().VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{leaf}})
	}
	if err := verify('a'); err != nil {
		t.Errorf("its own cluster: %v", err)
	}
	if err := verify('b'); !errors.Is(err, ErrOtherCluster) {
		t.Errorf("another cluster: %v", err)
	}
	if token.ClientConfig().VerifyConnection(tls.ConnectionState{}) == nil {
		t.Error("a server without a certificate is accepted")
	}
	old := credentialsWith(t, 2, CertOptions{Now: func() time.Time { return time.Now().Add(-365 * 24 * time.Hour) }}).cert.Leaf
	var invalid x509.CertificateInvalidError
	err := token.ClientConfig().VerifyConnection(tls.ConnectionState{PeerCertificates: []*x509.Certificate{old}})
	if !errors.As(err, &invalid) || invalid.Reason != x509.Expired {
		t.Errorf("a certificate of last year: %v", err)
	}
}

// LoadSecret reads the secret that StoreSecret has written. StoreSecret must never overwrite an
// existing secret file.
func TestStoredSecretCanBeLoaded(t *testing.T) {
	dir := t.TempDir()
	a, b := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	made, err := CreateSecret(a)
	if err != nil {
		t.Fatal(err)
	}
	text := strings.Repeat("x", MinSecret)
	if err := StoreSecret(b, text); err != nil {
		t.Fatal(err)
	}
	if s, err := LoadSecret(b); err != nil || s.Fingerprint() == made.Fingerprint() || s.Fingerprint() != testSecret(t, 'x').Fingerprint() {
		t.Errorf("the stored secret is another one: %v", err)
	}
	if err := StoreSecret(a, text); err == nil {
		t.Error("a secret was overwritten")
	}
	if _, err := ReserveFile(a); err == nil {
		t.Error("reserved the path of an existing secret")
	}
	d := filepath.Join(dir, "new", "d")
	p, err := ReserveFile(d)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Store(text); err != nil {
		t.Fatal(err)
	}
	p.Close()
	if s, err := LoadSecret(d); err != nil || s.Fingerprint() != testSecret(t, 'x').Fingerprint() {
		t.Errorf("the received secret is another one: %v", err)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "new", "*")); len(left) != 1 {
		t.Errorf("leftover files: %v", left)
	}
	if _, err := ReserveFile(filepath.Join(a, "e")); err == nil {
		t.Error("reserved a path below a regular file")
	}
	if err := StoreSecret(filepath.Join(dir, "c"), "short"); !errors.Is(err, ErrSecretSize) {
		t.Errorf("a short secret: %v", err)
	}
}
