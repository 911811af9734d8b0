package sessiondiff

import (
	"bufio"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
)

const (
	responseTimeout = 150 * time.Second
	authPlugin      = "caching_sha2_password\x00"
	loginCollation  = 45 // utf8mb4_general_ci, which is not the default
)

var (
	le          = binary.LittleEndian
	errProtocol = errors.New("protocol violation")
)

// Endpoint is the address of a server, as for net.Dial. Sessions use no TLS on a Unix socket.
type Endpoint struct{ Network, Address string }

// conn is a client connection. It supports only packets below 16 MiB.
type conn struct {
	endpoint Endpoint
	caps     uint32
	key      int
	socket   net.Conn
	in       *bufio.Reader
	chunks   *chunkReader // set when compression has begun
	sequence byte         // of the next packet, or with compression of the next chunk
	nonce    []byte
	prepared map[int]*prepared
}

func dial(e Endpoint, caps uint32, key int) (*conn, error) {
	socket, err := net.DialTimeout(e.Network, e.Address, responseTimeout)
	if err != nil {
		return nil, err
	}
	if e.Network == "unix" {
		caps &^= capTLS
	}
	return &conn{endpoint: e, caps: caps | capAlways, key: key, socket: socket, in: bufio.NewReader(socket), prepared: map[int]*prepared{}}, nil
}

func (c *conn) has(capability uint32) bool { return c.caps&capability != 0 }

func (c *conn) close() {
	c.sequence = 0
	c.write([]byte{1}) // COM_QUIT
	c.socket.Close()
}

// write sends a packet. It ignores write errors, because the next read reveals the failure. That
// read returns an error, or the message that the server sent before it closed the connection.
func (c *conn) write(payload []byte) {
	_ = c.socket.SetDeadline(time.Now().Add(responseTimeout))
	header := le.AppendUint32(nil, uint32(len(payload))|uint32(c.sequence)<<24)
	packet := slices.Concat(header, payload)
	if c.chunks != nil {
		packet = c.chunk(packet)
	}
	_, _ = c.socket.Write(packet)
	c.sequence++
}

// read returns a nonempty packet, or a *serverError for an ERR packet.
func (c *conn) read() ([]byte, error) {
	var in io.Reader = c.in
	if c.chunks != nil {
		in = c.chunks
	}
	var header [4]byte
	if _, err := io.ReadFull(in, header[:]); err != nil {
		return nil, err
	}
	p := make([]byte, le.Uint32(header[:])&0xffffff)
	if _, err := io.ReadFull(in, p); err != nil {
		return nil, err
	}
	if len(p) == 0 || (c.chunks == nil && header[3] != c.sequence) {
		return nil, fmt.Errorf("%w: packet %.80q has sequence number %d, want %d", errProtocol, p, header[3], c.sequence)
	}
	if c.chunks == nil {
		c.sequence++
	}
	if p[0] == 0xff && len(p) >= 9 {
		return nil, &serverError{code: le.Uint16(p[1:]), state: string(p[4:9]), message: string(p[9:])}
	}
	return p, nil
}

// handshake reads the greeting and sends the handshake response.
func (c *conn) handshake(login command) error {
	_ = c.socket.SetDeadline(time.Now().Add(responseTimeout)) // fails only on a closed socket
	p, err := c.read()
	if err != nil {
		return err
	}
	p = p[slices.Index(p, 0)+1:]
	if len(p) < 43 {
		return fmt.Errorf("%w: short greeting", errProtocol)
	}
	if missing := c.caps &^ (uint32(le.Uint16(p[13:])) | uint32(le.Uint16(p[18:]))<<16); missing != 0 {
		return fmt.Errorf("%w: the greeting lacks capabilities %#x", errProtocol, missing)
	}
	c.nonce = slices.Concat(p[4:12], p[31:43])
	out := slices.Concat(le.AppendUint32(nil, c.caps), []byte{0, 0, 0, 1, loginCollation}, make([]byte, 23))
	if c.has(capTLS) {
		c.write(out)
		c.socket = tls.Client(c.socket, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
		c.in.Reset(c.socket)
	}
	out = appendText(append(out, login.user+"\x00"...), string(c.scramble()))
	if c.has(capSchema) {
		out = append(out, login.text+"\x00"...)
	}
	out = append(out, authPlugin...)
	if c.has(capZstd) {
		out = append(out, zstdLevel)
	}
	c.write(out)
	return nil
}

// authenticate completes caching_sha2_password authentication and returns the OK packet.
func (c *conn) authenticate() ([]byte, error) {
	const fastSuccess, fullRequired = "\x01\x03", "\x01\x04"
	for {
		p, err := c.read()
		switch {
		case err != nil || p[0] == 0:
			return p, err
		case p[0] == 0xfe && len(p) > len(authPlugin)+20:
			c.nonce = p[1+len(authPlugin):][:20]
			c.write(c.scramble())
		case string(p) == fastSuccess:
		case string(p) != fullRequired:
			if err := c.sendEncryptedPassword(p[1:]); err != nil {
				return nil, fmt.Errorf("%w: %w", errProtocol, err)
			}
		case c.has(capTLS) || c.endpoint.Network == "unix":
			c.write([]byte(password + "\x00"))
		default:
			c.write([]byte{2}) // request the public key
		}
	}
}

func (c *conn) sendEncryptedPassword(publicKey []byte) error {
	block, _ := pem.Decode(publicKey)
	if block == nil {
		return fmt.Errorf("decode public key %.40q", publicKey)
	}
	parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
	key, ok := parsed.(*rsa.PublicKey)
	if !ok {
		return errors.Join(errors.New("parse RSA key"), err)
	}
	p, err := rsa.EncryptOAEP(sha1.New(), rand.Reader, key, xor([]byte(password+"\x00"), c.nonce), nil)
	if err == nil {
		c.write(p)
	}
	return err
}

func (c *conn) scramble() []byte {
	once := sha256.Sum256([]byte(password))
	twice := sha256.Sum256(once[:])
	mask := sha256.Sum256(append(twice[:], c.nonce...))
	return xor(once[:], mask[:])
}

func xor(p, mask []byte) []byte {
	for i := range p {
		p[i] ^= mask[i%len(mask)]
	}
	return p
}
