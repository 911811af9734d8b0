package client

import (
	"bytes"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// script is a fake connection that replays a server's bytes, and records what the client writes.
type script struct {
	net.Conn
	in, out bytes.Buffer
}

func (s *script) Read(b []byte) (int, error)  { return s.in.Read(b) }
func (s *script) Write(b []byte) (int, error) { return s.out.Write(b) }

func newScript(payloads ...string) *script {
	s := &script{}
	for _, p := range payloads {
		s.in.Write(wire.AppendPacket(nil, 0, []byte(p)))
	}
	return s
}

const (
	nonce     = "01234567890123456789"
	okPacket  = "\x00\x00\x00\x02\x00\x00\x00"
	eofPacket = "\xfe\x00\x00\x02\x00"
	fastAuth  = "\x01\x03"
	fullAuth  = "\x01\x04"
)

var account = Config{User: "app", Password: "secret", Collation: wire.CharsetUTF8MB4}

func greeting(plugin string) string {
	g := wire.Greeting{Version: "5.7.44", Capabilities: capabilities, Nonce: []byte(nonce), Plugin: plugin}
	return string(g.Append(nil))
}

func switchTo(plugin string) string { return "\xfe" + plugin + "\x00" + nonce + "\x00" }

// The client's response is compared with a precomputed value, because MySQL 9 has no
// mysql_native_password plugin against which to test it.
func TestNativePasswordResponseMatchesReferenceValue(t *testing.T) {
	const want = "7abe1a8776b59e931059451f81e596a60dbbf7a8"
	for name, s := range map[string]*script{
		"default plugin":  newScript(greeting(wire.NativePassword), okPacket),
		"switch":          newScript(greeting(wire.CachingSHA2), switchTo(wire.NativePassword), okPacket),
		"unknown default": newScript(greeting("other"), switchTo(wire.NativePassword), okPacket),
	} {
		err := New(s, Options{LegacyAuth: true}).Handshake(account)
		if sent := hex.EncodeToString(s.out.Bytes()); err != nil || !strings.Contains(sent, want) {
			t.Errorf("%s: sent %s, %v, want the response %s", name, sent, err, want)
		}
	}
}

func TestInvalidHandshakeDoesNotRevealThePassword(t *testing.T) {
	g := greeting(wire.CachingSHA2)
	for name, c := range map[string]struct {
		o      Options
		server []string
	}{
		"truncated greeting": {Options{}, []string{g[:20]}},
		"truncated error":    {Options{}, []string{"\xff"}},
		"empty packet":       {Options{}, []string{g, ""}},
		"oversized packet":   {Options{MaxPacket: len(g) - 1}, []string{g}},
		"second factor":      {Options{}, []string{g, "\x02"}},
		"legacy plugin":      {Options{}, []string{g, switchTo(wire.NativePassword)}},
		"sha256 without TLS": {Options{LegacyAuth: true}, []string{g, switchTo(wire.SHA256Password)}},
		"cleartext plugin":   {Options{LegacyAuth: true, Secure: true}, []string{g, switchTo("mysql_clear_password")}},
		"invalid key":        {Options{}, []string{g, fullAuth, "\x01key"}},
		"endless exchange":   {Options{}, append([]string{g}, slices.Repeat([]string{fastAuth}, maxAuthSteps)...)},
	} {
		s := newScript(append(c.server, okPacket)...)
		if err := New(s, c.o).Handshake(account); !errors.Is(err, ErrProtocol) || strings.Contains(s.out.String(), account.Password) {
			t.Errorf("%s: got %v after sending %q", name, err, &s.out)
		}
	}
}

func TestNoCredentialsAreSentIfRequiredTLSIsUnavailable(t *testing.T) {
	s := newScript(greeting(wire.CachingSHA2), okPacket)
	if err := New(s, Options{}).Handshake(Config{TLS: &tls.Config{}}); err == nil || s.out.Len() > 0 {
		t.Errorf("got %v after sending %q", err, &s.out)
	}
}

func TestUnbufferedConnDoesNotReadAhead(t *testing.T) {
	s := newScript(greeting(wire.CachingSHA2), fastAuth, okPacket)
	s.in.WriteString("rest")
	if err := New(s, Options{}).Handshake(account); err != nil || s.in.String() != "rest" {
		t.Errorf("got %v with %q unread", err, &s.in)
	}
}

func TestOversizedCommandIsNotSent(t *testing.T) {
	s := newScript()
	if err := New(s, Options{}).Send(make([]byte, wire.MaxPayload)); !errors.Is(err, ErrProtocol) || s.out.Len() > 0 {
		t.Errorf("got %v after sending %d bytes", err, s.out.Len())
	}
}

func FuzzHandshake(f *testing.F) {
	der, err := x509.MarshalPKIXPublicKey(&rsa.PublicKey{N: new(big.Int).SetBytes(bytes.Repeat([]byte{0xcb}, 128)), E: 65537})
	if err != nil {
		f.Fatal(err)
	}
	key := "\x01" + string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
	f.Add(newScript(greeting(wire.CachingSHA2), fullAuth, key, okPacket).in.Bytes())
	f.Add(newScript(greeting(wire.NativePassword), switchTo(wire.CachingSHA2), fastAuth, okPacket).in.Bytes())
	f.Add(newScript(greeting(wire.SHA256Password), switchTo(wire.SHA256Password)).in.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		s := &script{}
		s.in.Write(b)
		_ = New(s, Options{MaxPacket: 4096, LegacyAuth: true}).Handshake(account)
		if strings.Contains(s.out.String(), account.Password) {
			t.Fatal("the password was sent in cleartext")
		}
	})
}

func FuzzQueryRow(f *testing.F) {
	f.Add(newScript("\x02", "a", "b", eofPacket, "\x01x\xfb", eofPacket).in.Bytes())
	f.Add(newScript("\xff\x15\x04#28000denied").in.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		s := &script{}
		s.in.Write(b)
		row, err := New(s, Options{MaxPacket: 4096}).QueryRow("SELECT 1")
		if (err == nil) != (len(row) > 0) || len(row) > maxColumns {
			t.Fatalf("got %q, %v", row, err)
		}
	})
}
