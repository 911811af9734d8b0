package proxy

import (
	"bytes"
	"context"
	"errors"
	"math"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/header"
)

// localhostNode starts a master for which every user has an account at localhost. A login that the
// server sees as localhost needs an authentication switch.
func localhostNode(t *testing.T, trusted ...netip.Prefix) *node {
	s := realMysqld(t)
	master, _ := masterNode(t, func(o *Options) {
		o.DialServer = new(dialRecorder).dial(s.socket)
		o.Trusted = trusted
		o.LocalCredentials = func(context.Context, string) ([]credential.Account, error) {
			return []credential.Account{{Host: "localhost", Local: true}}, nil
		}
	})
	master.SetClientAddresses(true)
	return master
}

// switchesToLocalhost sends a header and the login of the user "blank", and reports whether the
// proxy has connected again. The client is logged in afterward.
func switchesToLocalhost(t *testing.T, c *testClient, prefix []byte) bool {
	write(t, c.conn, prefix)
	if header.StartsV2(prefix) {
		if _, err := markedGreeting(newConnReader(c.conn)); err != nil {
			t.Fatal(err)
		}
	} else {
		readPacket(t, c.conn)
	}
	login := wire.Login{Capabilities: wire.CapProtocol41 | wire.CapPluginAuth | wire.CapLenencAuth, Charset: 45, User: "blank", Plugin: wire.CachingSHA2}
	write(t, c.conn, wire.AppendPacket(nil, 1, login.Append(nil)))
	_, response := readPacket(t, c.conn)
	switches := response[0] == wire.MarkEOF
	if switches {
		write(t, c.conn, wire.AppendPacket(nil, 3, nil))
		_, response = readPacket(t, c.conn)
	}
	if response[0] != wire.MarkOK {
		t.Fatalf("login: %q", response)
	}
	return switches
}

// Without the accounts, the server could deny the login, or select another account of the user.
func TestLoginNeedsTheAccountsOfLoopbackClient(t *testing.T) {
	s := realMysqld(t)
	var failures atomic.Int64
	master, _ := masterNode(t, func(o *Options) {
		o.DialServer = new(dialRecorder).dial(s.socket)
		o.HoldLimit = time.Second
		o.LocalCredentials = func(context.Context, string) ([]credential.Account, error) {
			if failures.Add(-1) >= 0 {
				return nil, errors.New("mysqld does not respond")
			}
			return []credential.Account{{Host: "localhost", Local: true}}, nil
		}
		o.Credentials = o.LocalCredentials
	})
	master.SetClientAddresses(true)
	for _, port := range []string{master.rw, master.ro} {
		failures.Store(1)
		if !switchesToLocalhost(t, &testClient{tb: t, conn: dial(t, port)}, nil) {
			t.Error("after one failure, the client did not become localhost")
		}
		failures.Store(math.MaxInt64)
		if err := openDB(t, port, "blank", nil).Ping(); err == nil || !strings.Contains(err.Error(), "accounts: mysqld does not respond") {
			t.Errorf("got %v, want the reason of the failure", err)
		}
	}
}

// All connections of this test come from a loopback address, and their headers claim one too.
func TestClientBehindHeaderNeverBecomesLocalhost(t *testing.T) {
	balanced := localhostNode(t, netip.MustParsePrefix("127.0.0.0/8"))
	hop := header.Hop{Client: netip.MustParseAddrPort("127.0.0.1:40000"), Node: 2, Version: header.Notices}
	for _, prefix := range []string{"PROXY TCP4 127.0.0.1 127.0.0.1 1234 3306\r\n", "PROXY UNKNOWN\r\n"} {
		if switchesToLocalhost(t, &testClient{tb: t, conn: dial(t, balanced.rw)}, []byte(prefix)) {
			t.Errorf("the client behind %q became localhost", prefix)
		}
	}
	if switchesToLocalhost(t, &testClient{tb: t, conn: dial(t, localhostNode(t).rw)}, header.AppendHop(nil, hopSecret, hop)) {
		t.Error("the client of another member became localhost")
	}
}

// The client connects to the loopback port, but from another address of this machine.
func TestClientWithOtherAddressNeverBecomesLocalhost(t *testing.T) {
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		if own, ok := a.(*net.IPNet); ok && own.IP.To4() != nil && !own.IP.IsLoopback() {
			dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: own.IP}}
			conn, err := dialer.DialContext(t.Context(), "tcp", localhostNode(t).rw)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			if switchesToLocalhost(t, &testClient{tb: t, conn: conn}, nil) {
				t.Errorf("the client at %s became localhost", own.IP)
			}
			return
		}
	}
	t.Skip("this machine has only loopback addresses")
}

func TestLocalhostSessionCannotChangeToReservedUser(t *testing.T) {
	master := localhostNode(t)
	for _, user := range []string{"phxsql_agent", "'phxsql_copy'", "root"} {
		c := &testClient{tb: t, conn: dial(t, master.rw)}
		if !switchesToLocalhost(t, c, nil) {
			t.Fatal("the loopback client did not become localhost")
		}
		write(t, c.conn, wire.AppendPacket(nil, 0, append([]byte{wire.ComChangeUser}, user+"\x00\x00\x00\x2d\x00"+wire.CachingSHA2+"\x00"...)))
		if _, response := readPacket(t, c.conn); !bytes.Contains(response, []byte("reserved account")) {
			t.Errorf("%s: %q", user, response)
		}
	}
}
