package pki

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func derive(label string) []byte {
	b := sha256.Sum256([]byte(label))
	return b[:]
}

func newPorts(t *testing.T, change func(*Options)) *Ports {
	t.Helper()
	o := Options{Derive: derive, Cluster: "c", Hosts: []string{"db1", "127.0.0.1"}}
	if change != nil {
		change(&o)
	}
	p, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// handshake connects a client to the port and returns the connection state of each side.
func handshake(t *testing.T, p *Ports, client *tls.Config) (server, peer tls.ConnectionState, err error) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	b, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	a, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	s, c := tls.Server(a, p.Config(client.ServerName == innerName)), tls.Client(b, client)
	done := make(chan error, 1)
	go func() {
		err := s.Handshake()
		if err == nil {
			_, err = s.Write([]byte{1}) // tells the client that its certificate was accepted
		}
		done <- err
	}()
	if err = c.Handshake(); err == nil {
		_, err = c.Read(make([]byte, 1))
	}
	_ = b.Close()
	serr := <-done
	if err == nil {
		err = serr
	}
	return s.ConnectionState(), c.ConnectionState(), err
}

func poolOf(t *testing.T, text []byte) *x509.CertPool {
	t.Helper()
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		t.Fatalf("no certificate in %q", text)
	}
	return pool
}

// Every node derives the same CA file, which verifies each node only under that node's own names.
func TestAllNodesDeriveSameCA(t *testing.T) {
	one, two := newPorts(t, nil), newPorts(t, func(o *Options) { o.Hosts = []string{"db2"} })
	if !bytes.Equal(one.Authority(), two.Authority()) {
		t.Error("two nodes have two authorities")
	}
	pool := poolOf(t, one.Authority())
	for name, c := range map[string]struct {
		p  *Ports
		ok bool
	}{"db1": {one, true}, "127.0.0.1": {one, true}, "db2": {two, true}, "db3": {two, false}} {
		if _, _, err := handshake(t, c.p, &tls.Config{RootCAs: pool, ServerName: name}); (err == nil) != c.ok {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// The subject and issuer of a client's certificate are preserved exactly across one or two
// forwarding hops. Only a member can present a certificate on behalf of a client.
func TestForwardingPreservesClientCertificate(t *testing.T) {
	users := newPorts(t, func(o *Options) { o.Derive = func(l string) []byte { return derive("user " + l) } })
	p := newPorts(t, func(o *Options) {
		o.ClientCA = filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(o.ClientCA, users.Authority(), 0o600); err != nil {
			t.Fatal(err)
		}
	})
	own := clientCertificate(t, users.public)
	state, _, err := handshake(t, p, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*own}})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		seen, err := p.Client(state, true)
		if err != nil || seen == nil || !bytes.Equal(seen.RawSubject, own.Leaf.RawSubject) || !bytes.Equal(seen.RawIssuer, own.Leaf.RawIssuer) {
			t.Fatalf("%v, %v", seen, err)
		}
		cfg, err := p.ToMember(seen)
		if err != nil {
			t.Fatal(err)
		}
		if state, _, err = handshake(t, p, cfg); err != nil {
			t.Fatal(err)
		}
	}
	none, err := p.ToMember(nil)
	if err != nil {
		t.Fatal(err)
	}
	if state, _, err = handshake(t, p, none); err != nil || len(state.PeerCertificates) == 0 {
		t.Fatalf("%v", err)
	}
	if seen, err := p.Client(state, true); seen != nil || err != nil {
		t.Errorf("a client without a certificate: %v, %v", seen, err)
	}
	if seen, err := p.Client(state, false); err == nil {
		t.Errorf("an unauthenticated peer can act for a client: %v", seen)
	}
	stranger := newPorts(t, func(o *Options) { o.Derive = func(l string) []byte { return derive("stranger " + l) } })
	forged, err := stranger.inner.issueProxyCert(own.Leaf, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := handshake(t, p, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*forged}}); err == nil {
		t.Error("a certificate of an untrusted CA was accepted")
	}
}

// After the certificate files are replaced, new connections use the new certificate. A certificate
// that does not match its key, as happens halfway through the replacement, is ignored.
func TestCertificateFilesAreReloaded(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	cert, key := filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for _, name := range []string{"first", "second"} {
		from := newPorts(t, func(o *Options) { o.Derive = func(l string) []byte { return derive(name + l) } })
		if err := from.ServerFiles(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	write := func(name string, files ...string) {
		t.Helper()
		for _, f := range files {
			b, err := os.ReadFile(filepath.Join(dir, name, f))
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, f), b, 0o600)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	write("first", "cert.pem", "key.pem")
	var reported []error
	p := newPorts(t, func(o *Options) {
		o.Cert = cert
		o.Key = key
		o.Now = func() time.Time { return now }
		o.ReloadFailed = func(err error) { reported = append(reported, err) }
	})
	shown := func() string {
		t.Helper()
		_, c, err := handshake(t, p, &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		return string(c.PeerCertificates[0].Raw)
	}
	first := shown()
	write("second", "cert.pem")
	for range 2 {
		now = now.Add(2 * reloadInterval)
		if shown() != first {
			t.Error("a certificate without its key was taken")
		}
	}
	if len(reported) != 1 {
		t.Errorf("the mismatch is not reported once: %v", reported)
	}
	write("second", "key.pem")
	now = now.Add(2 * reloadInterval)
	if shown() == first {
		t.Error("the new certificate is not shown")
	}
	if _, err := New(Options{Derive: derive, Cert: filepath.Join(dir, "none"), Key: key}); err == nil {
		t.Error("a file that is not there is no error")
	}
}

// A certificate is renewed before it expires.
func TestCertificateIsRenewedBeforeExpiry(t *testing.T) {
	now := time.Now()
	p := newPorts(t, func(o *Options) { o.Now = func() time.Time { return now } })
	cfg := &tls.Config{RootCAs: poolOf(t, p.Authority()), ServerName: "db1", Time: func() time.Time { return now }}
	for range 5 {
		if _, _, err := handshake(t, p, cfg); err != nil {
			t.Fatal(err)
		}
		now = now.Add(300 * 24 * time.Hour)
	}
}

// clientCertificate issues a certificate for client authentication.
func clientCertificate(t *testing.T, by *authority) *tls.Certificate {
	t.Helper()
	tmpl := serverTemplate([]string{"till 7"})
	tmpl.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	c, err := by.issue(tmpl, nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A client certificate is verified against the current CAs, also when a TLS session is resumed.
func TestClientCertificateIsVerifiedOnTLSResumption(t *testing.T) {
	users := newPorts(t, func(o *Options) { o.Derive = func(l string) []byte { return derive("user " + l) } })
	for name, signers := range map[string][]string{"db1": {"cluster", "user"}, innerName: {"member", "cluster", "user"}} {
		for _, signer := range signers {
			now, dir := time.Now(), t.TempDir()
			path, cluster := filepath.Join(dir, "ca.pem"), newPorts(t, nil)
			write := func(from *Ports) {
				if err := os.WriteFile(path, from.Authority(), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			write(cluster)
			p := newPorts(t, func(o *Options) {
				o.GeneratedDir, o.Now = dir, func() time.Time { return now }
				if signer == "user" {
					o.ClientCA = path
					write(users)
				}
			})
			own := clientCertificate(t, map[string]*authority{"member": p.inner, "cluster": p.public, "user": users.public}[signer])
			client := &tls.Config{InsecureSkipVerify: true, ServerName: name, Certificates: []tls.Certificate{*own},
				ClientSessionCache: tls.NewLRUClientSessionCache(1)}
			for _, resumes := range []bool{false, true} {
				state, _, err := handshake(t, p, client)
				if err != nil || state.DidResume != resumes || len(state.PeerCertificates) != 1 {
					t.Fatalf("resumed %v, want %v, with %d certificates: %v", state.DidResume, resumes, len(state.PeerCertificates), err)
				}
			}
			if err := p.Renew(Source{func(l string) []byte { return derive("new " + l) }, "c"}, nil); err != nil {
				t.Fatal(err)
			}
			write(cluster) // replaces the user's CA; as a copy of the cluster's CA, it is now outdated
			now = now.Add(2 * reloadInterval)
			if state, _, err := handshake(t, p, client); err == nil {
				t.Errorf("%s accepts a certificate of the withdrawn %s CA (resumed: %v)", name, signer, state.DidResume)
			}
		}
	}
}

// Like mysqld, a port refuses a certificate that is issued only for server authentication.
func TestServerCertificateDoesNotAuthenticateClient(t *testing.T) {
	p := newPorts(t, nil)
	own, err := p.public.server([]string{"db2"}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := handshake(t, p, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*own}}); err == nil {
		t.Error("a server's certificate is accepted from a client")
	}
}

// mysqld does not reload its certificate while it runs, so the certificate must not expire.
func TestServerCertificateIsStillValidAfterTenYears(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	p := newPorts(t, func(o *Options) { o.Now = func() time.Time { return now } })
	if err := p.ServerFiles(dir); err != nil {
		t.Fatal(err)
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	now = now.AddDate(10, 0, 0)
	config, err := p.ToServer(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: config.RootCAs, DNSName: config.ServerName, CurrentTime: config.Time()}); err != nil {
		t.Error(err)
	}
}
