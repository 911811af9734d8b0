package protocol

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestPassedCompressionIsRelayedUnparsed(t *testing.T) {
	login := loginResponse(capsNew|wire.CapCompress, wire.CachingSHA2)
	h := Handshake{Config: Config{PassCompression: true, Track: true}}
	h.FromServer(greetingPacket(1, capsNew|wire.CapSSL|wire.CapCompress, wire.CachingSHA2))
	step, err := h.FromClient(login)
	h.FromServer(okPacket(2, 2))
	if err != nil || h.Phase != PhaseOpaque || !bytes.Equal(step.ToServer, login) {
		t.Errorf("phase %d, %x, %v", h.Phase, step.ToServer, err)
	}
}

func TestMalformedLoginDoesNotBypassProxy(t *testing.T) {
	var h Handshake
	h.FromServer(greetingPacket(1, capsNew|wire.CapSSL, wire.CachingSHA2))
	request := wire.Login{Capabilities: capsNew | wire.CapSSL, TLS: true}
	if step, err := h.FromClient(wire.AppendPacket(nil, 1, append(request.Append(nil), 1))); err == nil || step.ToServer != nil {
		t.Errorf("the server gets %x, and the error is %v", step.ToServer, err)
	}
}

// During full authentication, the proxy supplies the server's public key and decrypts the password.
// The client and the server must each see consecutive sequence numbers.
func TestProxyDecryptsPasswordDuringFullAuthentication(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	h := Handshake{Config: Config{Key: func() (*rsa.PrivateKey, error) { return key, nil }}}
	h.FromServer(greetingPacket(1, capsNew, "mysql_native_password"))
	h.FromClient(loginResponse(capsNew, "mysql_native_password"))
	nonce := testNonce[1:] + "x"
	h.FromServer(wire.AppendPacket(nil, 2, []byte("\xfe"+wire.CachingSHA2+"\x00"+nonce+"\x00")))
	h.FromClient(wire.AppendPacket(nil, 3, make([]byte, 32)))
	h.FromServer(wire.AppendPacket(nil, 4, []byte{wire.MarkMore, wire.PerformFullAuth}))
	step, _ := h.FromClient(wire.AppendPacket(nil, 5, []byte{wire.RequestPublicKey}))
	if step.ToServer != nil || !bytes.Contains(step.ToClient, []byte("BEGIN PUBLIC KEY")) || step.ToClient[3] != 6 {
		t.Fatalf("key request: %+v", step)
	}
	other := h
	if step, err := other.FromClient(wire.AppendPacket(nil, 7, make([]byte, 256))); err == nil || step.ToServer != nil || step.ToClient[3] != 8 {
		t.Errorf("password for another key: %+v, %v", step, err)
	}
	ciphertext, _ := wire.EncryptPassword(&key.PublicKey, []byte("secret"), []byte(nonce))
	if step, _ = h.FromClient(wire.AppendPacket(nil, 7, ciphertext)); !bytes.Equal(step.ToServer, wire.AppendPacket(nil, 5, []byte("secret\x00"))) {
		t.Fatalf("password: %+v", step)
	}
	if step, _ = h.FromServer(okPacket(6, 2)); !bytes.Equal(step.ToClient, okPacket(8, 2)) || !step.LoggedIn {
		t.Errorf("OK: %+v", step)
	}
}
