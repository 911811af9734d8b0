package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"testing"
	"time"
)

// made is a certificate as servers make them for themselves: without any usable name.
func made(t *testing.T, name string, by *tls.Certificate) *tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour),
		IsCA: by == nil, BasicConstraintsValid: true,
	}
	parent, signer := c, key
	if by != nil {
		parent, signer = by.Leaf, by.PrivateKey.(*ecdsa.PrivateKey)
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, &key.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func TestSignedBy(t *testing.T) {
	ca, other := made(t, "MySQL_Server_9.7.4_Auto_Generated_CA_Certificate", nil), made(t, "MySQL_Server_9.7.4_Auto_Generated_CA_Certificate", nil)
	if _, err := SignedBy([]byte("no certificate")); err == nil {
		t.Error("a file without a certificate is taken")
	}
	conf, err := SignedBy(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Certificate[0]}))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		what string
		cert *tls.Certificate
		good bool
	}{
		{"of the authority", made(t, "server", ca), true},
		{"of another one with the same name", made(t, "server", other), false},
		{"of itself", other, false},
	} {
		l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{*c.cert}}) //nolint:gosec // the default version is new enough
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if server, err := l.Accept(); err == nil {
				_ = server.(*tls.Conn).Handshake()
				_ = server.Close()
			}
		}()
		d := tls.Dialer{NetDialer: &net.Dialer{Timeout: 10 * time.Second}, Config: conf}
		client, err := d.DialContext(t.Context(), "tcp", l.Addr().String())
		if (err == nil) != c.good {
			t.Errorf("a certificate %s: %v", c.what, err)
		}
		if err == nil {
			_ = client.Close()
		}
		_ = l.Close()
	}
}
