package proxy

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1" // the protocol's OAEP uses SHA-1
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"net"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// testClient is a minimal MySQL client. It supports the full authentication of caching_sha2_password
// and sha256_password, both at login and in COM_CHANGE_USER.
type testClient struct {
	tb    testing.TB
	conn  net.Conn
	nonce []byte
	id    uint32 // the connection ID from the greeting
	// noFullAuth is set for a client that refuses full authentication without TLS.
	noFullAuth bool
	noDatabase bool   // the login selects no default database
	caps       uint32 // capability flags that the client sets in addition to testCaps

	tls       bool
	cleartext bool           // the client sends its password unencrypted, as it would over a Unix socket
	key       *rsa.PublicKey // the client has this key, and does not request one
	plugin    string         // the plugin that the client begins with, without a response; "" for caching_sha2_password
	// scrambled, if not empty, replaces the password in each scramble.
	scrambled string
}

const testCaps = wire.CapProtocol41 | wire.CapPluginAuth | wire.CapConnectWithDB | 1<<15

func (c *testClient) logIn(user, password string) {
	c.tb.Helper()
	_, p := readPacket(c.tb, c.conn)
	g, ok := wire.ParseGreeting(p)
	if !ok {
		c.tb.Fatalf("greeting: %q", p)
	}
	c.nonce, c.id = g.Nonce, g.Connection
	r := binary.LittleEndian.AppendUint32(nil, testCaps|c.caps)
	r = append(append(r, 0, 0, 0, 1, 45), make([]byte, 23)...)
	seq := byte(1)
	if c.tls {
		binary.LittleEndian.PutUint32(r, testCaps|c.caps|wire.CapSSL)
		write(c.tb, c.conn, wire.AppendPacket(nil, seq, r))
		c.conn = tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true})
		seq++
	}
	r = append(append(r, user...), 0)
	r = c.withAuth(r, password)
	if !c.noDatabase {
		r = append(r, 't')
	}
	r = append(append(r, 0), cmp.Or(c.plugin, wire.CachingSHA2)+"\x00"...)
	write(c.tb, c.conn, wire.AppendPacket(nil, seq, r))
	c.finish(password)
}

func (c *testClient) changeUser(user, password string) {
	c.tb.Helper()
	r := append(append([]byte{wire.ComChangeUser}, user...), 0)
	r = c.withAuth(r, password)
	r = append(append(r, "t\x00\x2d\x00"...), cmp.Or(c.plugin, wire.CachingSHA2)+"\x00"...)
	write(c.tb, c.conn, wire.AppendPacket(nil, 0, r))
	c.finish(password)
}

func (c *testClient) withAuth(b []byte, password string) []byte {
	if c.plugin != "" {
		return append(b, 0)
	}
	a := scramble(cmp.Or(c.scrambled, password), c.nonce)
	return append(append(b, byte(len(a))), a...)
}

// scramble is SHA256(password) XOR SHA256(SHA256(SHA256(password)), nonce).
func scramble(password string, nonce []byte) []byte {
	if password == "" {
		return nil
	}
	one := sha256.Sum256([]byte(password))
	two := sha256.Sum256(one[:])
	three := sha256.Sum256(append(two[:], nonce...))
	for i := range one {
		one[i] ^= three[i]
	}
	return one[:]
}

// finish continues the authentication exchange until the OK packet.
func (c *testClient) finish(password string) {
	c.tb.Helper()
	for {
		seq, p := readPacket(c.tb, c.conn)
		switch {
		case p[0] == wire.MarkOK:
			return
		case p[0] == wire.MarkEOF:
			c.switchPlugin(seq, p[1:], password)
		case p[0] == wire.MarkMore && p[1] == wire.PerformFullAuth && c.noFullAuth:
			c.tb.Fatal("the client was asked for its password")
		case p[0] == wire.MarkMore && p[1] == wire.PerformFullAuth:
			c.sendPassword(seq, wire.RequestPublicKey, password)
		case p[0] == wire.MarkMore:
		default:
			c.tb.Fatalf("login: got %q", p)
		}
	}
}

// switchPlugin responds to an authentication switch request.
func (c *testClient) switchPlugin(seq byte, request []byte, password string) {
	c.tb.Helper()
	plugin, nonce, _ := bytes.Cut(request, []byte{0})
	c.nonce = wire.TrimNUL(nonce)
	if string(plugin) == "sha256_password" {
		c.sendPassword(seq, 1, password)
		return
	}
	write(c.tb, c.conn, wire.AppendPacket(nil, seq+1, scramble(cmp.Or(c.scrambled, password), c.nonce)))
}

// sendPassword sends the password itself after the server's packet seq.
func (c *testClient) sendPassword(seq, keyRequest byte, password string) {
	c.tb.Helper()
	var payload []byte
	switch {
	case c.tls || c.cleartext || password == "":
		payload = append([]byte(password), 0)
	case c.key != nil:
		payload = encryptPassword(c.tb, c.key, password, c.nonce)
	default:
		write(c.tb, c.conn, wire.AppendPacket(nil, seq+1, []byte{keyRequest}))
		var key []byte
		seq, key = readPacket(c.tb, c.conn)
		payload = c.encrypt(key[1:], password)
	}
	write(c.tb, c.conn, wire.AppendPacket(nil, seq+1, payload))
}

func (c *testClient) encrypt(key []byte, password string) []byte {
	c.tb.Helper()
	block, _ := pem.Decode(key)
	if block == nil {
		c.tb.Fatalf("public key: got %q", key)
	}
	k, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		c.tb.Fatal(err)
	}
	return encryptPassword(c.tb, k.(*rsa.PublicKey), password, c.nonce)
}

func encryptPassword(tb testing.TB, k *rsa.PublicKey, password string, nonce []byte) []byte {
	tb.Helper()
	plain := append([]byte(password), 0)
	for i := range plain {
		plain[i] ^= nonce[i%len(nonce)]
	}
	blob, err := rsa.EncryptOAEP(sha1.New(), rand.Reader, k, plain, nil) // see the import
	if err != nil {
		tb.Fatal(err)
	}
	return blob
}

// query runs q, which must return one column, and returns the payload of the first row.
func (c *testClient) query(q string) string {
	c.tb.Helper()
	write(c.tb, c.conn, command(wire.ComQuery, q))
	var row string
	for i := range 5 { // the packets are: column count, column definition, EOF, row, EOF
		_, p := readPacket(c.tb, c.conn)
		if p[0] == wire.MarkERR {
			c.tb.Fatalf("query: %q", p)
		}
		if i == 3 {
			row = string(p)
		}
	}
	return row
}
