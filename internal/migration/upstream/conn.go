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
	dialLimit  = 10 * time.Second // for everything before the dump
	readBuffer = 256 << 10
	maxAnswer  = 1 << 20 // bytes of a packet before the dump
)

var errProtocol = errors.New("unexpected packet")

// login is who reads at which server.
type login struct {
	addrs          []string // the first one that answers counts
	user, password string
	ca             string // in PEM; without one the server may be anybody
}

// connect opens a connection to the first address that answers.
func (l login) connect(ctx context.Context) (net.Conn, error) {
	d := net.Dialer{Timeout: dialLimit / time.Duration(len(l.addrs)), KeepAlive: 10 * time.Second}
	c, err := socket.DialFirst(ctx, &d, l.addrs...)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", strings.Join(l.addrs, ", "), err)
	}
	return c, nil
}

// tls is what the server has to show.
func (l login) tls() (*tls.Config, error) {
	if l.ca != "" {
		return pki.SignedBy([]byte(l.ca))
	}
	//nolint:gosec // see handshake; a server of 5.7 may know nothing newer than TLS 1.1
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
func dial(ctx context.Context, who login) (*client.Conn, error) {
	nc, err := who.connect(ctx)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	_ = nc.SetDeadline(time.Now().Add(dialLimit))
	c := client.New(nc, client.Options{ReadBuffer: readBuffer, MaxPacket: maxAnswer, LegacyAuth: true})
	if err := who.handshake(c); err != nil {
		_ = nc.Close()
		return nil, fmt.Errorf("log in to %s as %s: %w", nc.RemoteAddr(), who.user, err)
	}
	return c, nil
}
