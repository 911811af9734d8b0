package proxy

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// The server admits the user "blank" in every case, so each refusal is the proxy's.
func TestHostsAreEnforcedWithoutClientAddresses(t *testing.T) {
	for _, c := range []struct {
		client            string
		hosts             []string
		enforce, admitted bool
	}{
		{"192.0.2.7", []string{"%"}, true, true},
		{"192.0.2.7", []string{"%", "10.%"}, true, true},
		{"192.0.2.7", []string{"localhost"}, true, false},
		{"192.0.2.7", []string{"local%"}, true, false},
		{"192.0.2.7", []string{"localhost", "%"}, true, false},
		{"192.0.2.7", []string{"192.0.2.%", "%"}, true, false},
		{"192.0.2.7", nil, true, false},
		{"127.0.0.1", []string{"localhost"}, true, false}, // on the load balancer's machine
		{"192.0.2.7", []string{"localhost"}, false, true},
	} {
		master, _ := masterNode(t, func(o *Options) {
			o.Trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
			o.AddressFault = func() error { return errors.ErrUnsupported }
			o.LocalCredentials = func(_ context.Context, user string) (accounts []credential.Account, _ error) {
				for _, host := range map[string][]string{"blank": c.hosts, "dba": {"localhost"}}[user] {
					accounts = append(accounts, credential.Account{Host: host})
				}
				return accounts, nil
			}
		})
		master.SetClientAddresses(true)
		master.EnforceHosts(c.enforce)
		conn := dial(t, master.rw)
		write(t, conn, []byte("PROXY TCP4 "+c.client+" 127.0.0.1 1234 3306\r\n"))
		readPacket(t, conn)
		login := wire.Login{Capabilities: wire.CapProtocol41 | wire.CapPluginAuth | wire.CapLenencAuth, Charset: 45, User: "blank", Plugin: wire.CachingSHA2}
		write(t, conn, wire.AppendPacket(nil, 1, login.Append(nil)))
		if _, response := readPacket(t, conn); (response[0] == wire.MarkOK) != c.admitted {
			t.Fatalf("%+v: %q", c, response)
		}
		if c.admitted {
			write(t, conn, wire.AppendPacket(nil, 0, append([]byte{wire.ComChangeUser}, "dba\x00\x00\x00\x2d\x00"+wire.CachingSHA2+"\x00"...)))
			if _, response := readPacket(t, conn); bytes.Contains(response, []byte("account_hosts")) != c.enforce {
				t.Errorf("%+v, change of user: %q", c, response)
			}
		}
	}
}

// A session that migrates to its own node logs in without passing session.checkLoginHost.
func TestSessionDoesNotMigrateToAccountAtLocalhost(t *testing.T) {
	server := realMysqld(t)
	var renamed atomic.Bool
	n := startNodes(t, func(o *Options) {
		o.Credentials = func(ctx context.Context, user string) ([]credential.Account, error) {
			accounts, err := account.Credentials(ctx, server.DB, user)
			for i := range accounts {
				accounts[i].Host = "%"
				if renamed.Load() {
					accounts[i].Host = "localhost"
				}
			}
			return accounts, err
		}
		o.LocalCredentials = o.Credentials
		o.Trusted = []netip.Prefix{netip.MustParsePrefix("127.0.0.7/32")}
		o.AddressFault = func() error { return errors.ErrUnsupported }
	})
	for _, node := range n.all {
		node.SetClientAddresses(true)
		node.EnforceHosts(true)
	}
	conn, err := openDB(t, n.all[2].rw, "sha2", func(cfg *mysql.Config) {
		cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
			balancer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 7)}}
			c, err := balancer.DialContext(ctx, network, addr)
			if err == nil {
				_, err = c.Write([]byte("PROXY TCP4 192.0.2.7 127.0.0.1 1234 3306\r\n"))
			}
			return c, err
		}
	}).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, refused := range []bool{false, true} {
		renamed.Store(refused)
		n.switchOver(t)
		if _, err := conn.ExecContext(t.Context(), "DO 1"); (err != nil) != refused {
			t.Fatalf("account at localhost: %v, error: %v", refused, err)
		}
	}
}
