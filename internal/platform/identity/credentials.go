package identity

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// protocol is the ALPN name of the peer protocol. It makes the handshake of a stray HTTPS client
// fail.
const protocol = "phxsql-peer"

// Node certificate lifetimes. Once two thirds of a certificate's lifetime have passed, the
// certificate is renewed before its next use. Any certificate that a node presents therefore has at
// least a third of its lifetime left, apart from clock skew.
const (
	// CertificateLifetime is the default lifetime.
	CertificateLifetime = 90 * 24 * time.Hour
	// MinCertificateLifetime is the shortest allowed lifetime.
	MinCertificateLifetime = 15 * time.Second
	// MaxCertificateLifetime is the longest allowed lifetime.
	MaxCertificateLifetime = 10 * 365 * 24 * time.Hour
	// backdate is subtracted from a certificate's issue time to give the start of its validity.
	// Peers thus accept a new certificate even if the issuing node's clock is ahead of theirs by up
	// to this duration. That is enough for a clock that is wrongly set to local time instead of
	// UTC.
	backdate = 24 * time.Hour
)

// These are the validity dates of the CA certificate. The certificate never leaves a node, so it
// need not expire. The end date is the value that RFC 5280, 4.1.2.5 defines for certificates
// without expiry.
var (
	authorityFrom  = time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC)
	authorityUntil = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

// ErrNoNodeID means that a certificate contains no node ID.
var ErrNoNodeID = errors.New("certificate has no node ID")

// CertOptions configures how a node's certificates are issued.
type CertOptions struct {
	// Lifetime is the certificate lifetime; 0 means CertificateLifetime.
	Lifetime time.Duration
	// Now is the clock; nil means time.Now.
	Now func() time.Time
	// Key returns the node's own private key, for which its certificates are issued. Because only
	// this node has the key, these certificates identify the node even if the cluster secret is
	// compromised. As long as Key returns nil, certificates use ephemeral in-memory keys.
	Key func() *Key
}

// Credentials authenticate a node and verify its peers. The certificate is issued on first use, and
// is renewed before any use in the last third of its lifetime. Renewal therefore needs no timer, a
// long suspend needs no special handling, and a long-lived tls.Config never presents a stale
// certificate. Established connections are not affected. Credentials are safe for concurrent use.
type Credentials struct {
	node   paxos.NodeID
	secret *Secret
	opts   CertOptions

	mu   sync.Mutex
	by   *authorities
	cert *tls.Certificate // the current certificate, with Leaf set; it is replaced, never modified
	key  *Key             // the node key that cert uses; nil if cert uses an ephemeral key
}

// authorities holds the CA that is derived from the cluster secret. While that secret is being
// rotated, a node has two secrets, and authorities holds the CAs of both. It is immutable.
type authorities struct {
	of     *secretState
	first  *authority
	second *authority // nil if there is no second secret
	roots  *x509.CertPool
}

type authority struct {
	cert *x509.Certificate
	key  ed25519.PrivateKey
}

// Credentials returns a node's credentials with default options.
func (s *Secret) Credentials(node paxos.NodeID) (*Credentials, error) {
	return s.CredentialsWith(node, CertOptions{})
}

// CredentialsWith returns a node's credentials with the given options.
func (s *Secret) CredentialsWith(node paxos.NodeID, opts CertOptions) (*Credentials, error) {
	if node == 0 {
		return nil, errors.New("issue certificate: node id 0 is invalid")
	}
	opts.Lifetime = cmp.Or(opts.Lifetime, CertificateLifetime)
	if opts.Lifetime < MinCertificateLifetime || opts.Lifetime > MaxCertificateLifetime {
		return nil, fmt.Errorf("issue certificate: the lifetime %v is not between %v and %v", opts.Lifetime, MinCertificateLifetime, MaxCertificateLifetime)
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Key == nil {
		opts.Key = func() *Key { return nil }
	}
	c := &Credentials{node: node, secret: s, opts: opts}
	_, err := c.certificate()
	return c, err
}

// authorities returns the CAs of the current secrets. The caller holds mu.
func (c *Credentials) authorities() (*authorities, error) {
	of := c.secret.state.Load()
	if c.by != nil && c.by.of == of {
		return c.by, nil
	}
	first, err := c.secret.authority()
	if err != nil {
		return nil, err
	}
	by := &authorities{of: of, first: first, roots: x509.NewCertPool()}
	by.roots.AddCert(first.cert)
	if of.second != nil {
		if by.second, err = of.second.authority(); err != nil {
			return nil, err
		}
		by.roots.AddCert(by.second.cert)
	}
	c.by, c.cert = by, nil
	return by, nil
}

// roots returns the currently trusted CAs.
func (c *Credentials) roots() *x509.CertPool {
	c.mu.Lock()
	defer c.mu.Unlock()
	by, err := c.authorities()
	if err != nil {
		return x509.NewCertPool() // trust nothing
	}
	return by.roots
}

// certificate returns the current certificate, after renewing it if necessary.
func (c *Credentials) certificate() (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	by, err := c.authorities()
	if err != nil {
		return nil, err
	}
	now := c.opts.Now()
	key := c.key
	if key == nil {
		key = c.opts.Key()
	}
	if c.cert != nil && fresh(c.cert.Leaf, now) && key == c.key {
		return c.cert, nil
	}
	cert, err := c.issue(now, key, by.first)
	if err != nil {
		return nil, err
	}
	c.cert, c.key = cert, key
	return cert, nil
}

// CertificateFor returns a client certificate that the requesting TLS server accepts, if possible.
// It is meant for programs that connect on behalf of a node. While the cluster secret is being
// rotated, the server may trust only this node's second secret (see Secret.Second), not its primary
// one. CertificateFor then issues a certificate from the second secret's CA.
func (c *Credentials) CertificateFor(info *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	cert, err := c.certificate()
	if err != nil || info.SupportsCertificate(cert) == nil {
		return cert, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	by, err := c.authorities()
	if err != nil || by.second == nil {
		return cert, err
	}
	return c.issue(c.opts.Now(), c.key, by.second)
}

// fresh reports whether a certificate can be used without renewal. A certificate needs renewal in
// the last third of its lifetime. It also needs renewal if it is not valid yet, because peers would
// reject it. A certificate becomes valid one day before it is issued (see backdate), so this
// happens only if the clock is set back by more than a day.
func fresh(leaf *x509.Certificate, now time.Time) bool {
	life := leaf.NotAfter.Sub(leaf.NotBefore) - backdate
	return !now.Before(leaf.NotBefore) && now.Before(leaf.NotAfter.Add(-life/3))
}

// issue creates a certificate for the given node key. If the node key is nil, it generates an
// ephemeral key.
func (c *Credentials) issue(now time.Time, own *Key, by *authority) (*tls.Certificate, error) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate node key: %w", err)
	}
	if own != nil {
		key = own.sign
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return nil, fmt.Errorf("generate serial number: %w", err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: "phxsql node " + strconv.FormatUint(uint64(c.node), 10)},
		NotBefore:    now.Add(-backdate), NotAfter: now.Add(c.opts.Lifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:    []string{hostName(c.node)},
		URIs:        []*url.URL{nodeURI(c.node)},
	}, by.cert, key.Public(), by.key)
	if err != nil {
		return nil, fmt.Errorf("issue certificate of node %d: %w", c.node, err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("issue certificate of node %d: %w", c.node, err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}, nil
}

// Expires returns the expiry time of the current certificate, or zero if none can be issued.
func (c *Credentials) Expires() time.Time {
	cert, err := c.certificate()
	if err != nil {
		return time.Time{}
	}
	return cert.Leaf.NotAfter
}

// authority derives the cluster's certificate authority, which has the same key and name on every
// node.
func (s *Secret) authority() (*authority, error) {
	key := ed25519.NewKeyFromSeed(s.expand(labelCA))
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1),
		Subject:      pkix.Name{CommonName: authorityName(s.Fingerprint())},
		NotBefore:    authorityFrom, NotAfter: authorityUntil,
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, key.Public(), key)
	if err != nil {
		return nil, fmt.Errorf("create certificate authority: %w", err)
	}
	ca, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("parse certificate authority: %w", err)
	}
	return &authority{ca, key}, nil
}

func authorityName(print string) string { return "phxsql cluster secret " + print }

// hostName returns the TLS server name that a dialer expects of a node.
func hostName(node paxos.NodeID) string {
	return "node-" + strconv.FormatUint(uint64(node), 10) + ".phxsql.internal"
}

func nodeURI(node paxos.NodeID) *url.URL {
	return &url.URL{Scheme: "phxsql", Host: "node", Path: "/" + strconv.FormatUint(uint64(node), 10)}
}

// ClientConfig returns the configuration for dialing a peer. The handshake fails if the server is
// another node or belongs to another cluster.
func (c *Credentials) ClientConfig(peer paxos.NodeID) *tls.Config {
	cfg := c.config()
	cfg.ServerName = hostName(peer)
	cfg.RootCAs = c.roots()
	return cfg
}

// ServerConfig returns a TLS server configuration that accepts any node of the cluster. Use Peer to
// identify the connecting node. The configuration trusts the cluster secrets that are current at
// the time of this call.
func (c *Credentials) ServerConfig() *tls.Config {
	cfg := c.config()
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	cfg.ClientCAs = c.roots()
	return cfg
}

func (c *Credentials) config() *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		// These callbacks run at each handshake, so even an old configuration presents a current
		// certificate.
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.certificate() },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.certificate() },
		Time:                 c.opts.Now,
		NextProtos:           []string{protocol},
		// Connections are long-lived, so session resumption would gain nothing. Using full-size TLS
		// records from the start saves bytes and system calls.
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
	}
}

// Peer returns the authenticated node ID of the peer of a completed handshake.
func (c *Credentials) Peer(cs tls.ConnectionState) (paxos.NodeID, error) { return NodeOf(&cs) }

// NodeOf returns the node ID in the verified peer certificate of a completed handshake.
func NodeOf(cs *tls.ConnectionState) (paxos.NodeID, error) {
	if len(cs.VerifiedChains) == 0 || len(cs.PeerCertificates) == 0 {
		return 0, fmt.Errorf("read peer certificate: not verified: %w", ErrNoNodeID)
	}
	for _, u := range cs.PeerCertificates[0].URIs {
		if u.Scheme != "phxsql" || u.Host != "node" || len(u.Path) < 2 {
			continue
		}
		id, err := strconv.ParseUint(u.Path[1:], 10, 64)
		if err == nil && id != 0 {
			return paxos.NodeID(id), nil
		}
	}
	return 0, fmt.Errorf("read peer certificate: %w", ErrNoNodeID)
}

// Node returns the node for which the credentials were issued.
func (c *Credentials) Node() paxos.NodeID { return c.node }

// Fingerprint returns the fingerprint of the underlying secret.
func (c *Credentials) Fingerprint() string { return c.secret.Fingerprint() }
