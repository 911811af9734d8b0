package agent

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/pki"
)

func tlsHandshake(client, server *tls.Config) error {
	a, b := net.Pipe()
	defer a.Close()
	_ = a.SetDeadline(time.Now().Add(time.Minute)) // set a deadline, because both sides can block in a write after a refused handshake
	failed := make(chan error, 1)
	go func() {
		defer b.Close()
		_, err := io.ReadFull(tls.Client(b, client), make([]byte, 1))
		failed <- err
	}()
	s := tls.Server(a, server)
	_, err := s.Write([]byte{1})
	return errors.Join(err, <-failed)
}

// The test simulates ten years without a restart, and checks every kind of TLS connection once per
// quarter. Each TLS configuration is created only once, as in a real node, mysqld or client.
func TestCertificatesLastForTenYears(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("on %s: %v", time.Now().Format(time.DateOnly), err)
			}
		}
		time.Sleep(time.Until(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)))
		secret, err := identity.NewSecret([]byte(strings.Repeat("s", 64)))
		check(err)
		one, err := secret.Credentials(1)
		check(err)
		two, err := secret.Credentials(2)
		check(err)
		ports, err := pki.New(pki.Options{Derive: secret.Derive, Hosts: []string{"db1"}})
		check(err)
		dir := t.TempDir()
		check(ports.ServerFiles(dir))
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem"))
		check(err)
		inner, err := os.ReadFile(filepath.Join(dir, "ca.pem"))
		check(err)
		mysqld := &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
		mysqld.ClientCAs.AppendCertsFromPEM(inner)
		application := &tls.Config{ServerName: "db1", RootCAs: x509.NewCertPool()}
		application.RootCAs.AppendCertsFromPEM(ports.Authority())
		member, err := ports.ToMember(nil)
		check(err)
		connections := map[string][2]*tls.Config{
			"between peers":        {one.ClientConfig(2), two.ServerConfig()},
			"admin API":            {api.ClientTLS(one), api.ServerTLS(two)},
			"admin API with token": {identity.Token{Authority: secret.AuthorityKey()}.ClientConfig(), api.ServerTLS(two)},
			"client port":          {application, ports.Config(false)},
			"forwarded session":    {member, ports.Config(true)},
		}
		for range 41 {
			forClient, err := ports.ToServer(pair.Leaf) // any certificate can serve as the client's certificate here
			check(err)
			connections["proxy to mysqld"] = [2]*tls.Config{forClient, mysqld}
			for name, c := range connections {
				if err := tlsHandshake(c[0], c[1]); err != nil {
					check(errors.Join(errors.New(name), err))
				}
			}
			time.Sleep(92 * 24 * time.Hour)
		}
	})
}
