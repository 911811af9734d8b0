package endpoint

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/client"
)

// writeRSACertificate returns a file with a self-signed certificate and its key.
func writeRSACertificate(t *testing.T) string {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "old"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}),
		pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})...)
	file := filepath.Join(t.TempDir(), "server.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// The test server has no elliptic-curve ciphers, like Oracle's builds of MySQL 5.7. The server is
// also configured to ignore the character set that a client requests at login.
func TestConnectionsToMySQL57UseRequestedTLSModeAndCharset(t *testing.T) {
	testenv.OnlyFull(t)
	file := writeRSACertificate(t)
	s := mysqltest.Start(t, mysqltest.Options{Template: mysqltest.Template{Engine: mysqltest.Series(t, "5.7")}, TCP: true, Args: []string{
		"--ssl-cert=" + file, "--ssl-key=" + file,
		"--ssl-cipher=DHE-RSA-AES256-SHA:AES256-SHA", "--character-set-server=latin1", "--skip-character-set-client-handshake",
	}})
	if _, err := s.DB.Exec("CREATE USER mover IDENTIFIED BY 'secret-1'"); err != nil {
		t.Fatal(err)
	}
	e := Endpoint{Addrs: []string{s.Addr}, User: "mover", Password: "secret-1"}
	for mode, wantCipher := range map[TLSMode]string{"": "AES256-SHA", TLSUnverified: "AES256-SHA", TLSOff: ""} {
		e.TLS = mode
		raw, err := e.Dial(t.Context(), client.Options{LegacyAuth: true, MaxPacket: 1 << 20})
		if err != nil {
			t.Fatalf("%q: %v", mode, err)
		}
		raw.NetConn().Close()
		c, err := e.Config()
		if err != nil {
			t.Fatal(err)
		}
		if name, err := LoginCharset(t.Context(), c); name != "latin1" {
			t.Errorf("%q: the character set at login is %q: %v", mode, name, err)
		}
		db, err := Open(c)
		if err != nil {
			t.Fatal(err)
		}
		defer db.Close()
		var name, cipher string
		if err := db.QueryRow("SHOW STATUS LIKE 'Ssl_cipher'").Scan(&name, &cipher); err != nil || cipher != wantCipher {
			t.Errorf("%q: the cipher is %q: %v", mode, cipher, err)
		}
		var length int
		if err := db.QueryRow("SELECT CHAR_LENGTH('订单')").Scan(&length); err != nil || length != 2 {
			t.Errorf("%q: two characters arrive as %d: %v", mode, length, err)
		}
	}
	for _, mode := range []TLSMode{TLSVerified, "yes"} {
		e.TLS = mode
		if _, err := e.Dial(t.Context(), client.Options{LegacyAuth: true, MaxPacket: 1 << 20}); err == nil {
			t.Errorf("%q accepts a self-signed certificate", mode)
		}
	}
}
