package upstream

import (
	"bufio"
	"context"
	"crypto/rsa"
	"crypto/sha1" //nolint:gosec // mysql_native_password is made of it
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

const (
	dialLimit  = 10 * time.Second // for everything before the dump
	readBuffer = 256 << 10
	maxAnswer  = 1 << 20 // bytes of a packet before the dump
)

// Plugins by which older servers check passwords.
const (
	nativePassword = "mysql_native_password"
	sha256Password = "sha256_password"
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
	//nolint:gosec // see dial; a server of 5.7 may know nothing newer than TLS 1.1
	return &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS10}, nil
}

// conn is a connection to the server, until the dump begins.
type conn struct {
	net.Conn
	br     *bufio.Reader
	seq    byte
	secure bool // nobody can listen
}

// dial logs in. TLS is used where the server has it, as MySQL's own clients do; the server's
// certificate is checked only if a CA is given, as its own replicas do.
func dial(ctx context.Context, who login) (*conn, error) {
	nc, err := who.connect(ctx)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	defer stop()
	_ = nc.SetDeadline(time.Now().Add(dialLimit))
	c := &conn{Conn: nc, br: bufio.NewReaderSize(nc, readBuffer)}
	if err := c.login(ctx, who); err != nil {
		_ = nc.Close()
		return nil, fmt.Errorf("log in to %s as %s: %w", nc.RemoteAddr(), who.user, err)
	}
	return c, nil
}

// read returns the payload of the next packet; what the server refuses is an error.
func (c *conn) read() ([]byte, error) {
	var head [wire.HeaderSize]byte
	if _, err := io.ReadFull(c.br, head[:]); err != nil {
		return nil, fmt.Errorf("read packet: %w", err)
	}
	n := wire.PayloadLen(head[:])
	if n == 0 || n > maxAnswer {
		return nil, fmt.Errorf("read packet: %d bytes: %w", n, errProtocol)
	}
	c.seq = head[3] + 1
	b := make([]byte, n)
	if _, err := io.ReadFull(c.br, b); err != nil {
		return nil, fmt.Errorf("read packet: %w", err)
	}
	if e, ok := wire.ParseError(b); ok {
		return nil, e
	}
	return b, nil
}

func (c *conn) write(payload []byte) error {
	_, err := c.Write(wire.AppendPacket(nil, c.seq, payload))
	c.seq++
	return err
}

// exec has the server carry out a command that is answered with OK.
func (c *conn) exec(command byte, body string) error {
	c.seq = 0
	if err := c.write(append([]byte{command}, body...)); err != nil {
		return err
	}
	b, err := c.read()
	if err == nil && b[0] != wire.MarkOK {
		err = errProtocol
	}
	if err != nil && command == wire.ComQuery {
		return fmt.Errorf("run %q: %w", body, err)
	}
	return err
}

const loginCaps = wire.CapLongPassword | wire.CapLongFlag | wire.CapProtocol41 | wire.CapTransactions |
	wire.CapSecureConnection | wire.CapPluginAuth

func (c *conn) login(ctx context.Context, who login) error {
	b, err := c.read()
	if err != nil {
		return err
	}
	g, ok := wire.ParseGreeting(b)
	if !ok {
		return fmt.Errorf("read greeting: %w", errProtocol)
	}
	l := wire.Login{Capabilities: loginCaps, PacketLimit: 1 << 30, Charset: 45, User: who.user, Plugin: g.Plugin} // utf8mb4_general_ci: 5.7 has it
	if g.Capabilities&wire.CapSSL != 0 {
		l.Capabilities |= wire.CapSSL
		if err := c.encrypt(ctx, l, who); err != nil {
			return err
		}
	} else if who.ca != "" {
		return errors.New("the server has no TLS")
	}
	if l.Answer, err = c.answer(g.Plugin, who.password, g.Nonce); err != nil {
		l.Plugin, l.Answer = nativePassword, nil // the server names another one
	}
	if err := c.write(l.Append(nil)); err != nil {
		return err
	}
	return c.finishLogin(who.password, g.Nonce)
}

// encrypt goes over to TLS.
func (c *conn) encrypt(ctx context.Context, l wire.Login, who login) error {
	conf, err := who.tls()
	if err != nil {
		return err
	}
	l.TLS = true
	if err := c.write(l.Append(nil)); err != nil {
		return err
	}
	t := tls.Client(c.Conn, conf)
	if err := t.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("begin TLS: %w", err)
	}
	c.Conn, c.secure = t, true
	c.br.Reset(t)
	return nil
}

// answer proves the knowledge of a password to a plugin.
func (c *conn) answer(plugin, password string, nonce []byte) ([]byte, error) {
	switch {
	case plugin == wire.CachingSHA2:
		return wire.Scramble(password, nonce), nil
	case plugin == nativePassword:
		return scrambleNative(password, nonce), nil
	case plugin == sha256Password && c.secure:
		return append([]byte(password), 0), nil
	}
	return nil, fmt.Errorf("the account's plugin %q is not supported: use %s", plugin, wire.CachingSHA2)
}

// scrambleNative is SHA1(p) XOR SHA1(nonce, SHA1(SHA1(p))).
func scrambleNative(password string, nonce []byte) []byte {
	if password == "" {
		return nil
	}
	once := sha1.Sum([]byte(password)) //nolint:gosec // see the import
	twice := sha1.Sum(once[:])         //nolint:gosec // see the import
	out := sha1.Sum(append(append([]byte(nil), nonce...), twice[:]...))
	for i := range out {
		out[i] ^= once[i]
	}
	return out[:]
}

// finishLogin answers the server until it says yes or no.
func (c *conn) finishLogin(password string, nonce []byte) error {
	for range 8 { // more than any login takes
		b, err := c.read()
		if err != nil {
			return err
		}
		var next []byte
		switch {
		case b[0] == wire.MarkOK:
			return nil
		case b[0] == wire.MarkEOF:
			r := wire.Cursor{Rest: b[1:]}
			plugin := string(r.CString())
			nonce = append([]byte(nil), wire.TrimNUL(r.Rest)...)
			next, err = c.answer(plugin, password, nonce)
		case b[0] == wire.MarkMore && len(b) == 2 && b[1] == wire.FastOK:
			continue
		case b[0] == wire.MarkMore && len(b) == 2 && b[1] == wire.AskFull:
			next, err = c.fullPassword(password, nonce)
		default:
			err = fmt.Errorf("packet %#x in the login: %w", b[0], errProtocol)
		}
		if err == nil {
			err = c.write(next)
		}
		if err != nil {
			return err
		}
	}
	return fmt.Errorf("the login does not end: %w", errProtocol)
}

// fullPassword is the password itself, encrypted with the server's key if somebody could listen.
func (c *conn) fullPassword(password string, nonce []byte) ([]byte, error) {
	if c.secure {
		return append([]byte(password), 0), nil
	}
	if err := c.write([]byte{wire.AskKey}); err != nil {
		return nil, err
	}
	b, err := c.read()
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(b[1:])
	if block == nil {
		return nil, fmt.Errorf("read the server's key: %w", errProtocol)
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("read the server's key: %w", err)
	}
	public, ok := key.(*rsa.PublicKey)
	if !ok {
		return nil, fmt.Errorf("read the server's key: it is not of RSA: %w", errProtocol)
	}
	return wire.EncryptPassword(public, []byte(password), nonce)
}
