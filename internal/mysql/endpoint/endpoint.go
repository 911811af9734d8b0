// Package endpoint opens TCP connections to a MySQL server or to a cluster's client port, for
// migrations and restores. All of them share one TLS policy and one character set. A node's
// connections to its own server use a Unix socket instead; see package sqladmin.
package endpoint

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// Timeout limits how long it may take to connect. If an endpoint has several addresses, each gets
// an equal share of this time. Otherwise a machine that is powered off, and never answers, would
// use up the whole timeout.
const Timeout = 10 * time.Second

// Charset is the character set of every session. Sessions use the collation utf8mb4_general_ci,
// which MySQL 5.7 also has.
const (
	Charset     = "utf8mb4"
	collation   = "utf8mb4_general_ci"
	collationID = 45
)

// Endpoint is a server, with the account and the TLS settings for connecting to it.
type Endpoint struct {
	Addrs          []string // host:port; the first address that answers is used
	User, Password string
	TLS            TLSMode
	// CA is the certificate of a certificate authority, in PEM format. If it is set, the server
	// must present a certificate from that authority, regardless of the mode in Endpoint.TLS.
	CA string
	// Pins identifies the server in the mode TLSPinned. It is the encoded result of Probe.
	Pins string
}

// Equal reports whether two endpoints have the same fields.
func (e Endpoint) Equal(o Endpoint) bool {
	return slices.Equal(e.Addrs, o.Addrs) && e.User == o.User && e.Password == o.Password && e.TLS == o.TLS && e.CA == o.CA && e.Pins == o.Pins
}

var errNoAddress = errors.New("connect to the server: no address is known")

func (e Endpoint) connect(ctx context.Context) (net.Conn, error) {
	d := net.Dialer{Timeout: Timeout / time.Duration(len(e.Addrs)), KeepAlive: 10 * time.Second}
	c, err := socket.DialFirst(ctx, &d, e.Addrs...)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", strings.Join(e.Addrs, ", "), err)
	}
	return c, nil
}

// Config returns the driver configuration for Open.
func (e Endpoint) Config() (*mysql.Config, error) {
	conf, err := e.tlsConfig()
	if err != nil {
		return nil, err
	}
	c := mysql.NewConfig()
	c.User = e.User
	c.Passwd = e.Password
	c.Net = "tcp"
	c.Addr = e.Addrs[0]
	c.Timeout = Timeout
	c.DialFunc = func(ctx context.Context, _, _ string) (net.Conn, error) { return e.connect(ctx) }
	c.TLS = conf
	return c, nil
}

// Dial connects and logs in, for a caller that uses the protocol directly. The connection's
// deadline remains set to Timeout.
func (e Endpoint) Dial(ctx context.Context, o client.Options) (*client.Conn, error) {
	conf, err := e.tlsConfig()
	if err != nil {
		return nil, err
	}
	nc, err := e.connect(ctx)
	if err != nil {
		return nil, err
	}
	c, err := handshake(ctx, nc, o, client.Config{User: e.User, Password: e.Password, TLS: conf})
	if err != nil {
		_ = nc.Close()
		return nil, fmt.Errorf("log in to %s as %s: %w", nc.RemoteAddr(), e.User, err)
	}
	return c, nil
}

func handshake(ctx context.Context, nc net.Conn, o client.Options, login client.Config) (*client.Conn, error) {
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	_ = nc.SetDeadline(time.Now().Add(Timeout))
	login.Collation, login.PacketLimit = collationID, 1<<30
	c := client.New(nc, o)
	return c, c.Handshake(login)
}

// Open returns a pool that connects on first use. Each session runs SET NAMES, because a server can
// override the character set of the login with skip-character-set-client-handshake or init_connect.
func Open(c *mysql.Config) (*sql.DB, error) { return open(c, mysql.Charset(Charset, collation)) }

func open(c *mysql.Config, options ...mysql.Option) (*sql.DB, error) {
	c = c.Clone()
	c.Logger = &mysql.NopLogger{} // the driver also returns each error that it logs
	err := c.Apply(options...)
	if err != nil {
		return nil, fmt.Errorf("prepare connections to %s: %w", c.Addr, err)
	}
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, fmt.Errorf("prepare connections to %s: %w", c.Addr, err)
	}
	return sql.OpenDB(connector), nil
}

// LoginCharset returns the character set that the server gives to a client that requests Charset at
// login and does not run SET NAMES.
func LoginCharset(ctx context.Context, c *mysql.Config) (name string, err error) {
	db, err := open(c)
	if err != nil {
		return "", err
	}
	defer db.Close()
	if err := db.QueryRowContext(ctx, "SELECT @@SESSION.character_set_client").Scan(&name); err != nil {
		return "", fmt.Errorf("read the character set of a new session: %w", err)
	}
	return name, nil
}
