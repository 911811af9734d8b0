package upstream

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

const (
	dialTimeout = 10 * time.Second // time limit for all steps before the binary log dump starts
	readBuffer  = 256 << 10
	maxResponse = 1 << 20 // maximum size in bytes of a packet that is received before the binary log dump
)

var errProtocol = errors.New("unexpected packet")

// login holds the addresses and credentials of the source server.
type login struct {
	addrs          []string // the first address that responds is used
	user, password string
	ca             string // PEM; if empty, the server's certificate is not verified
}

// connect opens a connection to the first address that answers.
func (l login) connect(ctx context.Context) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout / time.Duration(len(l.addrs)), KeepAlive: 10 * time.Second}
	c, err := socket.DialFirst(ctx, &d, l.addrs...)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", strings.Join(l.addrs, ", "), err)
	}
	return c, nil
}

// tls returns the TLS configuration for connections to the source.
func (l login) tls() (*tls.Config, error) {
	if l.ca != "" {
		return pki.SignedBy([]byte(l.ca))
	}
	//nolint:gosec // see handshake; MySQL 5.7 may support only TLS 1.1 or older
	return &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS10}, nil
}

// handshake logs in. Like MySQL's clients, it uses TLS if the server supports it. Like MySQL's
// replicas, it verifies the server's certificate only if a CA is given.
func (l login) handshake(c *client.Conn) error {
	const utf8mb4GeneralCI = 45 // also available in MySQL 5.7
	conf, err := l.tls()
	if err != nil {
		return err
	}
	return c.Handshake(client.Config{
		User: l.user, Password: l.password, Collation: utf8mb4GeneralCI, PacketLimit: 1 << 30,
		TLS: conf, RequireTLS: l.ca != "",
	})
}

// conn is a connection on which the source server streams its binary log.
type conn struct {
	net.Conn
	br *bufio.Reader
}

// dial connects and logs in.
func dial(ctx context.Context, creds login) (*client.Conn, error) {
	nc, err := creds.connect(ctx)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	_ = nc.SetDeadline(time.Now().Add(dialTimeout))
	c := client.New(nc, client.Options{ReadBuffer: readBuffer, MaxPacket: maxResponse, LegacyAuth: true})
	if err := creds.handshake(c); err != nil {
		_ = nc.Close()
		return nil, fmt.Errorf("log in to %s as %s: %w", nc.RemoteAddr(), creds.user, err)
	}
	return c, nil
}
