package proxy

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/proxy/header"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// tlsNodes starts a master whose proxy terminates TLS, and a member that forwards to it.
func tlsNodes(t *testing.T, change ...func(*Options)) (master, other *node, s *realServer) {
	t.Helper()
	s = realMysqld(t)
	with := func(opt *Options) {
		s.withAccounts(opt)
		for _, f := range change {
			f(opt)
		}
	}
	master, _ = masterNode(t, with)
	opt := testOptions(s.socket)
	with(&opt)
	other = startNode(t, opt)
	other.SetRoute(Remote(master.rw))
	return master, other, s
}

// TestProxyTerminatesTLS logs in over TLS with every plugin, and checks that the proxy parses the
// sessions afterward, both at the master and at a forwarding member.
func TestProxyTerminatesTLS(t *testing.T) {
	master, other, s := tlsNodes(t)
	for name, n := range map[string]*node{"master": master, "hop": other} {
		t.Run(name, func(t *testing.T) {
			for _, user := range []string{"sha2", "old", "blank", "tls"} {
				s.flushAuthCache(t)
				db := openDB(t, n.rw, user, withTLS)
				for range 3 {
					var got string
					if err := db.QueryRow("SELECT v FROM k WHERE id = ?", 1).Scan(&got); err != nil || got != "one" {
						t.Errorf("%s: got %q, %v", user, got, err)
					}
				}
				for _, x := range n.Proxy.rw.all() {
					x.mu.Lock()
					if x.server != nil && (x.handshake.Phase != protocol.PhaseCommand || !x.handshake.Secure) {
						t.Errorf("%s: phase %d", user, x.handshake.Phase)
					}
					x.mu.Unlock()
				}
				if err := db.Close(); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// Some drivers request TLS, and then omit the SSL capability from the login packet.
func TestLoginOverTLSSucceedsWithoutSSLCapabilityFlag(t *testing.T) {
	master, other, _ := tlsNodes(t)
	for _, n := range []*node{master, other} {
		selectOne(t, n.rw, "sha2", withTLS) // fills the server's password cache
		conn := dial(t, n.rw)
		_, p := readPacket(t, conn)
		g, _ := wire.ParseGreeting(p)
		ask := wire.Login{Capabilities: testCaps | wire.CapSSL, TLS: true}
		write(t, conn, wire.AppendPacket(nil, 1, ask.Append(nil)))
		secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		login := wire.Login{Capabilities: testCaps, User: "sha2", AuthResponse: scramble("sha2", g.Nonce), Database: "t", Plugin: wire.CachingSHA2}
		write(t, secure, wire.AppendPacket(nil, 2, login.Append(nil)))
		c := &testClient{tb: t, conn: secure, nonce: g.Nonce}
		c.finish("sha2")
		if got := c.query("SELECT 'here'"); !strings.Contains(got, "here") {
			t.Errorf("got %q", got)
		}
	}
}

// The mysql client verifies the certificate and host name of both nodes with the same CA file.
func TestOneCAVerifiesAllNodes(t *testing.T) {
	master, other, s := tlsNodes(t)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, s.ports.Authority(), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, n := range []*node{master, other} {
		for _, user := range []string{"sha2", "old", "tls"} {
			addr := strings.Replace(n.rw, "127.0.0.1", "localhost", 1)
			out, err := mysqlClient(t, s, addr, user, "--protocol=tcp", "--ssl-mode=VERIFY_IDENTITY", "--ssl-ca="+ca, "-e",
				"SELECT v FROM t.k WHERE id=2; SHOW STATUS LIKE 'Ssl_cipher'")
			if err != nil || !strings.HasPrefix(out, "two") || (user == "tls" && !strings.Contains(out, "TLS")) {
				t.Errorf("%s: %q, %v", user, out, err)
			}
		}
	}
}

// The server sees the subject and the issuer of the client's own certificate, whether the client
// connects to the master directly or through another member.
func TestServerSeesSubjectAndIssuerOfClientCertificate(t *testing.T) {
	ca, cert, key := clientCertificate(t)
	ports, err := pki.New(pki.Options{Derive: derive, Cluster: "test", ClientCA: ca})
	if err != nil {
		t.Fatal(err)
	}
	master, other, s := tlsNodes(t, func(o *Options) { o.TLS = ports })
	s.exec(t, "DROP USER IF EXISTS bound@localhost")
	s.exec(t, "CREATE USER bound@localhost IDENTIFIED BY 'bound' REQUIRE SUBJECT '/O=Shop/CN=till 7'")
	for _, n := range []*node{master, other} {
		args := []string{"--ssl-mode=REQUIRED", "-e", "SELECT 7"}
		if out, err := mysqlClient(t, s, n.rw, "bound", append(args, "--ssl-cert="+cert, "--ssl-key="+key)...); err != nil || out != "7" {
			t.Errorf("with the certificate: %q, %v", out, err)
		}
		if out, err := mysqlClient(t, s, n.rw, "bound", args...); err == nil {
			t.Errorf("without it: %q", out)
		}
	}
}

// clientCertificate creates a CA that stands in for a user's own CA, and a client certificate
// signed by it.
func clientCertificate(t *testing.T) (ca, cert, key string) {
	t.Helper()
	dir := t.TempDir()
	signer, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	root := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{Organization: []string{"Shop"}, CommonName: "authority"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
	}
	leaf := *root
	leaf.Subject.CommonName, leaf.IsCA = "till 7", false
	write := func(name, kind string, der []byte, err error) string {
		path := filepath.Join(dir, name)
		if err == nil {
			err = os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		return path
	}
	der, err := x509.CreateCertificate(rand.Reader, root, root, signer.Public(), signer)
	ca = write("ca.pem", "CERTIFICATE", der, err)
	der, err = x509.CreateCertificate(rand.Reader, &leaf, root, signer.Public(), signer)
	cert = write("cert.pem", "CERTIFICATE", der, err)
	der, err = x509.MarshalPKCS8PrivateKey(signer)
	return ca, cert, write("key.pem", "PRIVATE KEY", der, err)
}

// A client without TLS gets an error that explains how to enable it.
func TestPlaintextClientIsRefusedWhenTLSIsRequired(t *testing.T) {
	master, other, s := tlsNodes(t)
	for _, n := range []*node{master, other} {
		n.SetRequireTLS(true)
		out, err := mysqlClient(t, s, n.rw, "sha2", "--ssl-mode=DISABLED", "--get-server-public-key", "-e", "SELECT 1")
		if err == nil || !strings.Contains(out, "3159") || !strings.Contains(out, "--ssl-mode=REQUIRED") {
			t.Errorf("got %q, %v", out, err)
		}
		selectOne(t, n.rw, "sha2", withTLS)
	}
}

// Some clients never send their password without TLS, so they cannot complete full authentication.
// These clients can still log in while the server's password cache is empty, provided that the
// proxy has cached the password from another client's login.
func TestLoginWithoutTLSSucceedsAfterServerCacheIsFlushed(t *testing.T) {
	master, other, s := tlsNodes(t)
	plain := []string{"--ssl-mode=DISABLED", "-e", "SELECT 1"}
	s.flushAuthCache(t)
	if out, err := mysqlClient(t, s, master.rw, "sha2", plain...); err == nil {
		t.Fatalf("login succeeded before the password was cached: %q", out)
	}
	selectOne(t, master.rw, "sha2", withTLS)
	for _, n := range []*node{master, other} {
		s.flushAuthCache(t)
		if out, err := mysqlClient(t, s, n.rw, "sha2", plain...); err != nil || out != "1" {
			t.Errorf("got %q, %v", out, err)
		}
	}
	s.flushAuthCache(t)
	c := &testClient{tb: t, conn: dial(t, master.rw), noFullAuth: true}
	c.logIn("sha2", "sha2")
	s.flushAuthCache(t)
	c.changeUser("sha2", "sha2")
	if got := c.query("SELECT 'again'"); !strings.Contains(got, "again") {
		t.Errorf("after the change: %q", got)
	}
	s.flushAuthCache(t)
	db := openDB(t, master.rw, "sha2", func(c *mysql.Config) { c.Passwd = "wrong" })
	if err := db.Ping(); err == nil {
		t.Error("a wrong password was accepted")
	}
}

// The master's proxy can close a forwarded session together with its last response. The forwarding
// proxy must notice the close as soon as it has read that response, over TLS as well as over
// plaintext.
func TestTLSConnectionCloseIsDetectedRightAfterLastResponse(t *testing.T) {
	ports, err := pki.New(pki.Options{Derive: derive, Cluster: "test"})
	if err != nil {
		t.Fatal(err)
	}
	ln := listen(t, "tcp", "127.0.0.1:0")
	answer := okPacket(1, 2)
	done := make(chan error, 1)
	go func() {
		c, err := ln.Accept()
		if err != nil {
			done <- err
			return
		}
		below := newTLSTransport(c, nil)
		server := tls.Server(below, ports.Config(true))
		if err = server.Handshake(); err == nil {
			_, err = server.Read(make([]byte, 1)) // wait for a byte from the client, which shows that the client has completed the handshake
		}
		if err == nil {
			cork(c)
			_, err = server.Write(answer)
			err = errors.Join(err, tlsConn{server, below}.CloseWrite())
		}
		done <- err
	}()
	cfg, err := ports.ToMember(nil)
	if err != nil {
		t.Fatal(err)
	}
	conn := dial(t, ln.Addr().String())
	below := newTLSTransport(conn, nil)
	client := tls.Client(below, cfg)
	write(t, client, []byte{1})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	src := newConnReader(tlsConn{client, below})
	if b, err := src.next(); err != nil || string(b) != string(answer) || !src.ended() {
		t.Errorf("got %q, %v, the end: %v", b, err, src.ended())
	}
}

// A handshake computes only in its turn. Peers that neither send nor receive occupy no turn.
func TestHandshakesTakeTurnsOnlyToCompute(t *testing.T) {
	ports, err := pki.New(pki.Options{Derive: derive, Cluster: "test"})
	if err != nil {
		t.Fatal(err)
	}
	serving := ports.Config(true).Clone()
	serving.VerifyConnection = func(tls.ConnectionState) error {
		if len(handshakeTurns) == 0 {
			t.Error("a handshake computes without a turn")
		}
		return nil
	}
	calling, err := ports.ToMember(nil)
	if err != nil {
		t.Fatal(err)
	}
	begin := func(side func(net.Conn, *tls.Config) *tls.Conn, cfg *tls.Config) (peer net.Conn, done chan error) {
		own, peer := net.Pipe()
		t.Cleanup(func() { _ = peer.Close() })
		_ = peer.SetDeadline(time.Now().Add(time.Minute))
		below, done := newTLSTransport(own, nil), make(chan error, 1)
		go func() { done <- below.handshake(side(below, cfg)) }()
		return peer, done
	}
	for range cap(handshakeTurns) {
		silent, _ := begin(tls.Server, serving)
		write(t, silent, []byte{22})
		deaf, _ := begin(tls.Client, calling)
		if _, err := deaf.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	peer, done := begin(tls.Server, serving)
	if err := tls.Client(peer, calling).Handshake(); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
}

// A member must terminate its client's TLS. The client of one that relays it gets no session.
func TestForwardedHandshakeOfClientIsRefused(t *testing.T) {
	master, _, _ := tlsNodes(t)
	c := dial(t, master.rw)
	hop := header.Hop{Client: netip.MustParseAddrPort("192.0.2.7:40000"), Node: 2, Version: header.Notices}
	write(t, c, header.AppendHop(nil, hopSecret, hop))
	if _, err := markedGreeting(newConnReader(c)); err != nil {
		t.Fatal(err)
	}
	request := make([]byte, wire.TLSRequestSize)
	binary.LittleEndian.PutUint32(request, wire.CapProtocol41|wire.CapSSL)
	write(t, c, wire.AppendPacket(nil, 1, request))
	err := tls.Client(c, &tls.Config{InsecureSkipVerify: true}).Handshake()
	if err == nil || !strings.Contains(err.Error(), "remote error") {
		t.Errorf("the handshake has ended with %v", err)
	}
}
