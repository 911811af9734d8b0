package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/textfile"
)

// innerName is what members and servers are called in the certificates that they show
// each other. Nobody looks it up.
const innerName = "client-port.phxsql.internal"

// nobody marks the certificate of a member that speaks for a client without one.
var nobody = &url.URL{Scheme: "phxsql", Host: "client-port", Path: "/no-client-certificate"}

// Source is what authorities are computed from: see Options.
type Source struct {
	Derive  func(label string) []byte
	Cluster string
}

// publicName and the like are the beginnings of the authorities' names.
const (
	publicName = "phxsql clients of cluster "
	portsName  = "phxsql client ports of cluster "
)

func (s Source) authorities() (public, inner *authority, err error) {
	if public, err = newAuthority(publicName+s.Cluster, s.Derive("client port public authority")); err != nil {
		return nil, nil, err
	}
	inner, err = newAuthority(portsName+s.Cluster, s.Derive("client port inner authority"))
	return public, inner, err
}

// Options say what a node's client ports show and accept.
type Options struct {
	// Derive computes bytes for one use from the cluster's secret.
	Derive func(label string) []byte
	// Cluster tells the authorities of several clusters apart, for people.
	Cluster string
	// Accepted is a second secret, whose certificates are taken, too; nil if there is none.
	Accepted *Source
	// Hosts are the names and addresses under which clients reach the node.
	Hosts []string
	// Cert, Key and ClientCA are files of the user's own, in PEM; empty if there are none.
	// They are read again when they have changed.
	Cert, Key, ClientCA string
	// Made is a folder in which an earlier release let the server make certificates of its
	// own (server-cert.pem, server-key.pem, ca.pem). While they are there, they count.
	Made string
	// Lowest and Highest are the versions of TLS that clients may use; 0 is 1.2, and no limit.
	Lowest, Highest uint16
	// Now is the clock; nil is time.Now.
	Now func() time.Time
}

// Ports are the certificates of a node's client ports. They are safe for concurrent use.
type Ports struct {
	opt Options
	// local signs for the node's own server, which knows no other one while this program runs.
	local *authority

	toClients, toMembers *tls.Config // see Config

	mu sync.Mutex
	*signers
	looked  time.Time // when the files were looked at last
	own     pair      // the user's, or the server's of an earlier release
	clients bundle
	issued  *tls.Certificate // by the public authority
	member  *tls.Certificate // shown by this node when it speaks for a client without one
	server  *tls.Certificate // shown to members
}

// signers are the authorities of the present secrets. They are never changed.
type signers struct {
	public, inner *authority
	published     []byte // see Authority
}

func newSigners(first Source, second *Source) (*signers, error) {
	public, inner, err := first.authorities()
	if err != nil {
		return nil, err
	}
	g := &signers{public, inner, public.pem()}
	if second != nil {
		public, inner, err := second.authorities()
		if err != nil {
			return nil, err
		}
		g.public.pool.AddCert(public.cert)
		g.inner.pool.AddCert(inner.cert)
		g.published = append(g.published, public.pem()...)
	}
	return g, nil
}

// fileEvery is how often it is looked whether files have changed.
const fileEvery = time.Second

// New reads the files. What is wrong with them is an error, unless they are not the
// user's own.
func New(opt Options) (*Ports, error) {
	if opt.Now == nil {
		opt.Now = time.Now
	}
	if len(opt.Hosts) == 0 {
		opt.Hosts = []string{"localhost"}
	}
	p := &Ports{opt: opt}
	p.toClients, p.toMembers = p.config(false), p.config(true)
	var err error
	if p.signers, err = newSigners(Source{opt.Derive, opt.Cluster}, opt.Accepted); err != nil {
		return nil, err
	}
	p.local = p.inner
	p.mu.Lock()
	defer p.mu.Unlock()
	return p, p.reload()
}

// Renew has other secrets count than those of the options. Connections that stand are not touched.
func (p *Ports) Renew(first Source, second *Source) error {
	g, err := newSigners(first, second)
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.signers, p.issued, p.member, p.server = g, nil, nil, nil
	return nil
}

func (p *Ports) present() *signers {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.signers
}

// Authority is what clients verify the nodes with, in PEM: the certificate of the cluster's public
// authority, and that of the second secret's.
func (p *Ports) Authority() []byte { return p.present().published }

// IsAuthority reports whether a text is what Authority returned for this cluster or another secret.
func IsAuthority(text []byte) bool {
	found := false
	for len(text) > 0 {
		block, rest := pem.Decode(text)
		if block == nil || !bytes.HasPrefix(text, []byte("-----BEGIN ")) {
			return false
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil || !strings.HasPrefix(c.Subject.CommonName, publicName) {
			return false
		}
		text, found = rest, true
	}
	return found
}

// ServerFiles writes what the node's own server needs to be reached by this node with
// TLS: ca.pem, cert.pem and key.pem. The certificate lasts as long as its authority, because the
// server keeps it while it runs and only this node trusts it.
func (p *Ports) ServerFiles(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("write the server's certificate: %w", err)
	}
	tmpl := serverTemplate([]string{innerName})
	tmpl.NotBefore, tmpl.NotAfter = authorityFrom, authorityUntil
	c, err := p.local.issue(tmpl, nil, p.opt.Now())
	if err != nil {
		return err
	}
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		return fmt.Errorf("write the server's certificate: %w", err)
	}
	for name, b := range map[string][]byte{
		"ca.pem":   p.local.pem(),
		"cert.pem": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]}),
		"key.pem":  pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			return fmt.Errorf("write the server's certificate: %w", err)
		}
	}
	return nil
}

// Config is for whoever asks for TLS at a client port: clients, or a member that has proved to be
// one and speaks for its client. It is always the same, so that a client that comes again can go on
// with the session of TLS that it had (its certificate is verified again).
func (p *Ports) Config(forwarded bool) *tls.Config {
	if forwarded {
		return p.toMembers
	}
	return p.toClients
}

func (p *Ports) config(forwarded bool) *tls.Config {
	return &tls.Config{
		MinVersion:       max(tls.VersionTLS12, p.opt.Lowest),
		MaxVersion:       p.opt.Highest,
		Time:             p.opt.Now,
		GetCertificate:   p.certificate,
		ClientAuth:       tls.RequestClientCert,
		VerifyConnection: func(cs tls.ConnectionState) error { _, err := p.Client(cs, forwarded); return err },
		// Results are written in pieces that are worth a system call each.
		DynamicRecordSizingDisabled: true,
	}
}

func (p *Ports) certificate(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.opt.Now()
	if hello.ServerName == innerName {
		return renewed(&p.server, now, func() (*tls.Certificate, error) { return p.inner.server([]string{innerName}, now) })
	}
	if now.Sub(p.looked) > fileEvery || now.Before(p.looked) {
		_ = p.reload() // what was good stays in use
	}
	if p.own.cert != nil {
		return p.own.cert, nil
	}
	return renewed(&p.issued, now, func() (*tls.Certificate, error) { return p.public.server(p.opt.Hosts, now) })
}

func renewed(c **tls.Certificate, now time.Time, issue func() (*tls.Certificate, error)) (*tls.Certificate, error) {
	if !due(*c, now) {
		return *c, nil
	}
	fresh, err := issue()
	if err == nil {
		*c = fresh
	}
	return fresh, err
}

// Client is the certificate that a client has shown, to this node or to the member that
// speaks for it; nil if it has shown none. One that nobody vouches for is an error. Former members
// could make those of the inner authority: they count for connections that a member has forwarded.
func (p *Ports) Client(cs tls.ConnectionState, forwarded bool) (*x509.Certificate, error) {
	if len(cs.PeerCertificates) == 0 {
		return nil, nil
	}
	by, leaf, between := p.present(), cs.PeerCertificates[0], x509.NewCertPool()
	for _, c := range cs.PeerCertificates[1:] {
		between.AddCert(c)
	}
	verify := x509.VerifyOptions{
		Roots: by.inner.pool, Intermediates: between, CurrentTime: p.opt.Now(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	if _, err := leaf.Verify(verify); err == nil && forwarded {
		if slices.ContainsFunc(leaf.URIs, func(u *url.URL) bool { return *u == *nobody }) {
			return nil, nil
		}
		return leaf, nil
	}
	p.mu.Lock()
	verify.Roots = p.clients.pool
	p.mu.Unlock()
	if verify.Roots == nil {
		verify.Roots = by.public.pool
	}
	if _, err := leaf.Verify(verify); err != nil {
		return nil, fmt.Errorf("verify the client's certificate: %w", err)
	}
	return leaf, nil
}

// ToServer is for the connection to the node's own server, for a client with this
// certificate, or nil.
func (p *Ports) ToServer(client *x509.Certificate) (*tls.Config, error) {
	return p.speak(p.local, client)
}

// speak is for a connection to a server whose authority this is.
func (p *Ports) speak(by *authority, client *x509.Certificate) (*tls.Config, error) {
	cfg := &tls.Config{MinVersion: tls.VersionTLS12, Time: p.opt.Now, RootCAs: by.pool, ServerName: innerName}
	if client == nil {
		return cfg, nil
	}
	c, err := by.speakFor(client, p.opt.Now())
	if err != nil {
		return nil, err
	}
	// The server does not name the authority that it accepts.
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c, nil }
	return cfg, nil
}

// ToMember is for a connection to another member's client port. It proves that this node
// is a member, whether the client has a certificate or not.
func (p *Ports) ToMember(client *x509.Certificate) (*tls.Config, error) {
	by := p.present().inner
	if client != nil {
		return p.speak(by, client)
	}
	cfg, _ := p.speak(by, nil)
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		now := p.opt.Now()
		return renewed(&p.member, now, func() (*tls.Certificate, error) {
			return p.inner.issue(&x509.Certificate{
				Subject: pkix.Name{CommonName: "phxsql member"}, KeyUsage: x509.KeyUsageDigitalSignature,
				ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, URIs: []*url.URL{nobody},
			}, nil, now)
		})
	}
	return cfg, nil
}

// speakFor makes a certificate with the subject and the issuer of the client's own.
func (a *authority) speakFor(client *x509.Certificate, now time.Time) (*tls.Certificate, error) {
	issuer, err := a.issue(&x509.Certificate{RawSubject: client.RawIssuer, IsCA: true, KeyUsage: x509.KeyUsageCertSign}, nil, now)
	if err != nil {
		return nil, err
	}
	return a.issue(&x509.Certificate{
		RawSubject: client.RawSubject, KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, issuer, now)
}

// pair is a certificate with its key, from files.
type pair struct {
	text [2][]byte
	cert *tls.Certificate
}

// bundle is authorities from a file.
type bundle struct {
	text []byte
	pool *x509.CertPool
}

// reload reads the files; mu is held. A pair that does not fit, as while the user replaces
// it, changes nothing.
func (p *Ports) reload() error {
	p.looked = p.opt.Now()
	cert, key, ca := p.opt.Cert, p.opt.Key, p.opt.ClientCA
	made := cert == "" && p.opt.Made != ""
	if made {
		cert, key = filepath.Join(p.opt.Made, "server-cert.pem"), filepath.Join(p.opt.Made, "server-key.pem")
	}
	var errs []error
	if cert != "" {
		switch err := p.own.read(cert, key); {
		case made && err != nil:
			p.own = pair{} // there are none, or they are not whole
		case err != nil:
			errs = append(errs, err)
		}
	}
	if ca == "" && made {
		ca = filepath.Join(p.opt.Made, "ca.pem")
	}
	if ca != "" {
		if err := p.clients.read(ca); err != nil && p.opt.ClientCA != "" {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (p *pair) read(cert, key string) error {
	var text [2][]byte
	for i, path := range []string{cert, key} {
		b, err := os.ReadFile(path)
		if err != nil {
			return fmt.Errorf("read the certificate for clients: %w", err)
		}
		text[i] = []byte(textfile.Decode(b))
	}
	if p.cert != nil && bytes.Equal(text[0], p.text[0]) && bytes.Equal(text[1], p.text[1]) {
		return nil
	}
	c, err := tls.X509KeyPair(text[0], text[1])
	if err != nil {
		return fmt.Errorf("read the certificate for clients, %s with %s: %w", cert, key, err)
	}
	p.text, p.cert = text, &c
	return nil
}

func (b *bundle) read(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return fmt.Errorf("read the client CA certificates: %w", err)
	}
	text = []byte(textfile.Decode(text))
	if b.pool != nil && bytes.Equal(text, b.text) {
		return nil
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return fmt.Errorf("read the client CA certificates: %s contains no PEM certificate", path)
	}
	b.text, b.pool = text, pool
	return nil
}

// CheckPair returns the error with which New would refuse Options.Cert and Options.Key.
func CheckPair(cert, key string) error {
	if cert == "" {
		return nil
	}
	return new(pair).read(cert, key)
}

// CheckAuthorities returns the error with which New would refuse Options.ClientCA.
func CheckAuthorities(path string) error {
	if path == "" {
		return nil
	}
	return new(bundle).read(path)
}
