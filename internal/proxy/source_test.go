package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// testSource admits every login, except that of the user "tls" without TLS.
type testSource struct{ endpoint.Endpoint }

func (s testSource) TLS(secure bool) (*tls.Config, error) { return s.RelayTLS(secure) }

func (testSource) Admit(_ context.Context, l credential.RelayedLogin) error {
	if l.User == "tls" && l.AddsTLS {
		return new(failure(wire.CodeAccessDenied, "28000", "not admitted"))
	}
	return nil
}

// importingNode starts a node that relays its clients to the source.
func importingNode(t *testing.T, opt Options, source endpoint.Endpoint) *node {
	t.Helper()
	opt.Source = testSource{source}
	n := startNode(t, opt)
	n.SetRoute(ToSource(source.Addrs[0]))
	return n
}

// The source requires TLS, so a session that reached it in plain text would fail.
func TestSessionsOfSourceServerAreEncrypted(t *testing.T) {
	source, _, s := tlsNodes(t)
	source.SetRequireTLS(true)
	importing := importingNode(t, testOptions(s.socket), endpoint.Endpoint{Addrs: []string{source.rw}})
	for _, user := range []string{"sha2", "old", "blank"} {
		for _, client := range []func(*mysql.Config){nil, withTLS} {
			s.flushAuthCache(t)
			selectOne(t, importing.rw, user, client)
		}
	}
	if out, err := mysqlClient(t, s, importing.rw, "sha2", "--compress", "-e", "SELECT 1"); err != nil || !strings.HasSuffix(out, "1") {
		t.Errorf("with a request for compression: %q, %v", out, err)
	}
	c := &testClient{tb: t, conn: dial(t, importing.rw)}
	c.logIn("blank", "")
	s.flushAuthCache(t)
	c.changeUser("sha2", "sha2")
	if got := c.query("SELECT USER()"); !strings.Contains(got, "sha2@localhost") {
		t.Errorf("after COM_CHANGE_USER: %q", got)
	}
	write(t, c.conn, command(wire.ComChangeUser, "tls\x00\x00\x00"))
	if _, reply := readPacket(t, c.conn); !strings.Contains(string(reply), "not admitted") {
		t.Errorf("COM_CHANGE_USER to an account that requires TLS: %q", reply)
	}
}

func TestTLSIsRequiredForSessionsOfSourceServer(t *testing.T) {
	source, _, s := tlsNodes(t)
	importing := importingNode(t, testOptions(s.socket), endpoint.Endpoint{Addrs: []string{source.rw}, TLS: endpoint.TLSOff})
	port := endpoint.Endpoint{Addrs: []string{importing.rw}}
	selectOne(t, importing.rw, "sha2", nil)
	if requires, err := port.PortRequiresTLS(t.Context()); requires || err != nil {
		t.Errorf("the port requires TLS: %v, %v", requires, err)
	}
	importing.SetRequireTLS(true)
	selectOne(t, importing.rw, "tls", withTLS)
	err := openDB(t, importing.rw, "sha2", nil).Ping()
	if refusal, ok := errors.AsType[*mysql.MySQLError](err); !ok || refusal.Number != wire.CodeSecureTransportRequired {
		t.Errorf("without TLS: %v", err)
	}
	if requires, err := port.PortRequiresTLS(t.Context()); !requires || err != nil {
		t.Errorf("the port requires TLS: %v, %v", requires, err)
	}
}
