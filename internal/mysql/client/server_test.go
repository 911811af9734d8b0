package client

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func dial(t *testing.T, network, addr string, o Options) *Conn {
	t.Helper()
	conn, err := net.Dial(network, addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(time.Minute))
	return New(conn, o)
}

func hasCode(err error, code uint16) bool {
	var e *wire.Error
	return errors.As(err, &e) && e.Code == code
}

func TestClientWorksWithRealServer(t *testing.T) {
	s := mysqltest.Start(t, mysqltest.Options{TCP: true})
	t.Run("authentication", func(t *testing.T) { testAuthentication(t, s) })
	t.Run("queries", func(t *testing.T) { testQueries(t, s) })
	t.Run("capabilities", func(t *testing.T) { testCapabilities(t, s) })
	t.Run("untrusted certificate", func(t *testing.T) {
		cfg := Config{TLS: &tls.Config{ServerName: "mysql", RootCAs: x509.NewCertPool()}}
		if err := dial(t, "tcp", s.Addr, Options{}).Handshake(cfg); !errors.As(err, new(*tls.CertificateVerificationError)) {
			t.Errorf("got %v, want a verification error", err)
		}
	})
}

func testAuthentication(t *testing.T, s *mysqltest.Server) {
	unverified := &tls.Config{InsecureSkipVerify: true}
	for _, c := range []struct {
		user, plugin, password, network, addr string
		o                                     Options
		tls                                   *tls.Config
	}{
		{"socket", wire.CachingSHA2, "secret", "unix", s.Socket, Options{Secure: true}, nil},
		{"rsa", wire.CachingSHA2, "longer than the nonce of 20 bytes", "tcp", s.Addr, Options{}, nil},
		{"empty", wire.CachingSHA2, "", "tcp", s.Addr, Options{}, nil},
		{"tls", wire.CachingSHA2, "secret", "tcp", s.Addr, Options{ReadBuffer: 4096}, unverified},
		{"switch", wire.SHA256Password, "secret", "tcp", s.Addr, Options{LegacyAuth: true}, unverified},
	} {
		t.Run(c.user, func(t *testing.T) {
			s.Exec(t, fmt.Sprintf("CREATE USER '%s' IDENTIFIED WITH %s BY '%s'", c.user, c.plugin, c.password))
			if c.tls != nil {
				s.Exec(t, "ALTER USER '"+c.user+"' REQUIRE SSL")
			}
			cfg := Config{User: c.user, Password: c.password, Collation: wire.CharsetUTF8MB4, TLS: c.tls}
			for _, attempt := range []string{"uncached", "cached"} {
				conn := dial(t, c.network, c.addr, c.o)
				if err := conn.Handshake(cfg); err != nil {
					t.Fatalf("%s: %v", attempt, err)
				}
				if row, err := conn.QueryRow("SELECT CURRENT_USER()"); err != nil || row[0] != c.user+"@%" {
					t.Errorf("%s: got %q, %v", attempt, row, err)
				}
			}
			cfg.Password = "wrong"
			if err := dial(t, c.network, c.addr, c.o).Handshake(cfg); !hasCode(err, 1045) {
				t.Errorf("wrong password: got %v, want error 1045", err)
			}
		})
	}
}

func testQueries(t *testing.T, s *mysqltest.Server) {
	c := dial(t, "unix", s.Socket, Options{Secure: true})
	if err := errors.Join(c.Handshake(Config{User: "root", Collation: wire.CharsetUTF8MB4}), c.Exec("SET @a = 'é'")); err != nil {
		t.Fatal(err)
	}
	if row, err := c.QueryRow("SELECT '', @a, NULL UNION ALL SELECT 1, 2, 3"); err != nil || !slices.Equal(row, []string{"", "é", ""}) {
		t.Errorf("got %q, %v", row, err)
	}
	for _, sql := range []string{"SELECT 1 LIMIT 0", "DO 1"} {
		if _, err := c.QueryRow(sql); !errors.Is(err, ErrProtocol) {
			t.Errorf("%s: got %v, want ErrProtocol", sql, err)
		}
	}
	if _, err := c.QueryRow("SELECT @@unknown"); !hasCode(err, 1193) {
		t.Errorf("got %v, want error 1193", err)
	}
	if err := c.Do([]byte{wire.ComReset}); err != nil {
		t.Error(err)
	}
	if err := c.Exec("SELECT 1"); !errors.Is(err, ErrProtocol) {
		t.Errorf("Exec with a result set: got %v, want ErrProtocol", err)
	}
}

func testCapabilities(t *testing.T, s *mysqltest.Server) {
	c := dial(t, "unix", s.Socket, Options{Secure: true})
	g, err := c.ReadGreeting()
	if err != nil {
		t.Fatal(err)
	}
	login := wire.Login{
		Capabilities: capabilities | wire.CapConnectWithDB | wire.CapQueryAttributes,
		Charset:      wire.CharsetUTF8MB4, User: "root", Database: "mysql", Plugin: wire.CachingSHA2,
	}
	if _, err := c.Authenticate(&login, "", g.Nonce); err != nil {
		t.Fatal(err)
	}
	if row, err := c.QueryRow("SELECT DATABASE()"); err != nil || row[0] != "mysql" {
		t.Errorf("got %q, %v", row, err)
	}
}
