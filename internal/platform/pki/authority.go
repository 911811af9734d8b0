package pki

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"time"
)

const (
	// lifetime is the validity period of issued certificates. Some clients reject longer periods. A
	// certificate is renewed after two thirds of its lifetime.
	lifetime = 397 * 24 * time.Hour
	// backdate is subtracted from a certificate's issue time to give the start of its validity. A
	// client thus accepts the certificate even if the client's clock is behind by this much.
	backdate = 24 * time.Hour
	// rsaBits is the size of RSA keys, as in the certificates that mysqld generates.
	rsaBits = 2048
)

// The CA certificates have a fixed validity period. Every node therefore generates byte-identical
// CA certificates, regardless of when it does so.
var (
	authorityFrom  = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	authorityUntil = time.Date(2119, 12, 31, 23, 59, 59, 0, time.UTC)
)

// authority is a certificate authority. Its key uses P-256, which all client TLS libraries support.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	pool *x509.CertPool
}

// newAuthority derives a CA from a secret seed.
func newAuthority(name string, seed []byte) (*authority, error) {
	key, err := keyFrom(seed)
	if err != nil {
		return nil, err
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name},
		NotBefore: authorityFrom, NotAfter: authorityUntil,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign, BasicConstraintsValid: true, IsCA: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), deterministicSigner{key})
	if err != nil {
		return nil, fmt.Errorf("create certificate authority: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("create certificate authority: %w", err)
	}
	a := &authority{cert: cert, key: key, pool: x509.NewCertPool()}
	a.pool.AddCert(cert)
	return a, nil
}

// keyFrom derives a private key from the SHA-256 hash of a seed. About one hash in 2^32 is not a
// valid key. In that case, keyFrom hashes the result again.
func keyFrom(seed []byte) (*ecdsa.PrivateKey, error) {
	for range 8 {
		sum := sha256.Sum256(seed)
		seed = sum[:]
		if key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), seed); err == nil {
			return key, nil
		}
	}
	return nil, errors.New("derive the key of the certificate authority: the seed yields no valid key")
}

// deterministicSigner produces deterministic ECDSA signatures (RFC 6979).
type deterministicSigner struct{ key *ecdsa.PrivateKey }

func (r deterministicSigner) Public() crypto.PublicKey { return r.key.Public() }

func (r deterministicSigner) Sign(_ io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	return r.key.Sign(nil, digest, opts)
}

func (a *authority) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})
}

// issue creates a certificate with a new key. The template gives the subject and usage. The
// certificate is signed by the given parent certificate, or by the CA itself if the parent is nil.
func (a *authority) issue(tmpl *x509.Certificate, parent *tls.Certificate, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate certificate key: %w", err)
	}
	return a.certify(key, tmpl, parent, now)
}

// certify is like issue, for an existing key.
func (a *authority) certify(key crypto.Signer, tmpl *x509.Certificate, parent *tls.Certificate, now time.Time) (_ *tls.Certificate, err error) {
	if tmpl.SerialNumber, err = rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120)); err != nil {
		return nil, fmt.Errorf("generate serial number: %w", err)
	}
	if tmpl.NotAfter.IsZero() {
		tmpl.NotBefore, tmpl.NotAfter = now.Add(-backdate), now.Add(lifetime)
	}
	tmpl.BasicConstraintsValid = true
	issuer := a.cert
	signer := crypto.Signer(a.key)
	chain := [][]byte(nil)
	if parent != nil {
		issuer = parent.Leaf
		signer = parent.PrivateKey.(crypto.Signer)
		chain = parent.Certificate
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, issuer, key.Public(), signer)
	if err != nil {
		return nil, fmt.Errorf("issue certificate: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("issue certificate: %w", err)
	}
	return &tls.Certificate{Certificate: append([][]byte{der}, chain...), PrivateKey: key, Leaf: leaf}, nil
}

// server issues a server certificate for the given host names and IP addresses.
func (a *authority) server(hosts []string, now time.Time) (*tls.Certificate, error) {
	return a.issue(serverTemplate(hosts), nil, now)
}

// withChain appends the CA to a newly issued certificate, as mysqld does, so that a client can pin it.
func (a *authority) withChain(c *tls.Certificate, err error) (*tls.Certificate, error) {
	if err == nil {
		c.Certificate = append(c.Certificate, a.cert.Raw)
	}
	return c, err
}

func serverTemplate(hosts []string) *x509.Certificate {
	tmpl := &x509.Certificate{
		Subject:     pkix.Name{CommonName: hosts[0]},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
		} else {
			tmpl.DNSNames = append(tmpl.DNSNames, h)
		}
	}
	return tmpl
}

// needsRenewal reports whether a certificate must be renewed.
func needsRenewal(c *tls.Certificate, now time.Time) bool {
	return c == nil || now.After(c.Leaf.NotAfter.Add(-lifetime/3)) || now.Before(c.Leaf.NotBefore)
}
