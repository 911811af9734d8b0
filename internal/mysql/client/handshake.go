package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const capabilities = wire.CapLongPassword | wire.CapLongFlag | wire.CapProtocol41 | wire.CapTransactions |
	wire.CapSecureConnection | wire.CapPluginAuth

// Config holds the parameters of Handshake.
type Config struct {
	User, Password string
	// Collation is the ID of the connection's collation.
	Collation byte
	// PacketLimit is the maximum packet size that is announced to the server, in bytes.
	PacketLimit uint32
	// TLS, if not nil, is required. Without it, the handshake fails before any credentials are sent.
	TLS *tls.Config
}

// ErrNoTLS means that TLS is required, but the server lacks it.
var ErrNoTLS = errors.New("the server does not support TLS")

// Handshake performs the whole connection phase. A caller that needs its own capability flags or
// connection attributes calls ReadGreeting, StartTLS and Authenticate instead.
func (c *Conn) Handshake(cfg Config) error {
	g, err := c.ReadGreeting()
	if err != nil {
		return err
	}
	login := wire.Login{Capabilities: capabilities, PacketLimit: cfg.PacketLimit, Charset: cfg.Collation, User: cfg.User, Plugin: wire.CachingSHA2}
	if cfg.TLS != nil && g.Capabilities&wire.CapSSL != 0 {
		err := c.StartTLS(&login, func() (net.Conn, error) {
			conn := tls.Client(c.conn, cfg.TLS)
			return conn, conn.Handshake()
		})
		if err != nil {
			return fmt.Errorf("begin TLS: %w", err)
		}
	} else if cfg.TLS != nil {
		return ErrNoTLS
	}
	if c.o.LegacyAuth {
		login.Plugin = g.Plugin
	}
	if login.AuthResponse, err = c.authResponse(login.Plugin, cfg.Password, g.Nonce); err != nil {
		// This client does not support the server's default plugin, so it offers
		// mysql_native_password. If the account uses a different plugin, the server then asks the
		// client to switch.
		login.Plugin = wire.NativePassword
	}
	_, err = c.Authenticate(&login, cfg.Password, g.Nonce)
	return err
}

// ReadGreeting reads the server's initial handshake packet.
func (c *Conn) ReadGreeting() (wire.Greeting, error) {
	p, err := c.ReadPacket()
	if err != nil {
		return wire.Greeting{}, err
	}
	g, ok := wire.ParseGreeting(p)
	if !ok {
		return wire.Greeting{}, fmt.Errorf("read greeting: %w", ErrProtocol)
	}
	return g, nil
}

// StartTLS adds CapSSL to the login's capabilities, and sends the SSL request. It then calls the
// given function to establish TLS, and continues on the connection that the function returns.
// Buffered plaintext is discarded.
func (c *Conn) StartTLS(login *wire.Login, upgrade func() (net.Conn, error)) error {
	login.Capabilities |= wire.CapSSL
	if err := c.writePacket(login.Append(nil)[:wire.TLSRequestSize]); err != nil {
		return err
	}
	conn, err := upgrade()
	if err != nil {
		return err
	}
	c.conn, c.o.Secure = conn, true
	if c.br != nil {
		c.br.Reset(conn)
	}
	return nil
}
