package protocol

import (
	"bytes"
	"crypto/rsa"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

// In a full authentication, the client sends the password itself, and the server ignores any scramble. A session
// that has logged in that way cannot rely on its scramble to find its password in the cache: some drivers compute it
// incorrectly, and sha256_password has none. The client's node therefore reads the password as it passes, and keeps
// it for that session alone once the server has accepted it.
//
// A client without TLS encrypts its password with a key that it requests. The proxy replaces that key with its own,
// and encrypts the password again for the server. It cannot read the password of a client that already has the key of
// another node's server.

// keyExchange holds the two keys of an authentication in which the proxy has replaced the server's key.
type keyExchange struct {
	server *rsa.PublicKey
	own    *rsa.PrivateKey
}

// expectsPassword reports whether the client's next packet is its password or a request for the server's key.
func (a *authentication) expectsPassword() bool {
	return a.plugin == wire.SHA256Password || (a.plugin == wire.CachingSHA2 && a.full)
}

// replaceKey returns the packet for the client in place of a server packet that holds a public key. It returns
// false for any other packet. The packet is unchanged if the proxy has no use for the password.
func (h *Handshake) replaceKey(packet []byte) ([]byte, bool) {
	a, payload := &h.auth, packet[wire.HeaderSize:]
	if !a.expectsPassword() || len(payload) == 0 || payload[0] != wire.MarkMore {
		return nil, false
	}
	server, err := wire.ParsePublicKey(payload[1:])
	if err != nil {
		return nil, false
	}
	if h.OwnKey == nil {
		return packet, true
	}
	own, err := h.OwnKey()
	if err != nil || own.Size() < server.Size() { // a shorter key could not hold every password
		return packet, true
	}
	replacement, err := publicKeyPacket(h.seq, own)
	if err != nil {
		return packet, true
	}
	a.keys = &keyExchange{server: server, own: own}
	return replacement, true
}

// relayPassword forwards a client packet that may hold the password.
func (h *Handshake) relayPassword(packet []byte) Step {
	a, payload := &h.auth, packet[wire.HeaderSize:]
	keys := a.keys
	a.keys = nil
	if keys == nil {
		h.readPassword(payload)
		return h.forward(packet)
	}
	password, err := wire.DecryptPassword(keys.own, payload, a.nonce)
	if err == nil {
		payload, err = wire.EncryptPassword(keys.server, password, a.nonce)
	}
	if err != nil {
		a.sent = nil
		return h.forward(packet) // the server decides, and counts the failure
	}
	a.sent = &password
	return h.forward(wire.AppendPacket(nil, h.seq, payload))
}

// readPassword records the password in a client's response, if it is in cleartext or encrypted with this node's key.
func (h *Handshake) readPassword(response []byte) {
	a := &h.auth
	a.sent = nil
	if h.OwnKey == nil || !a.expectsPassword() {
		return
	}
	if !h.Secure && len(response) >= minCiphertext {
		a.sent = h.decryptWithOwnKey(response)
		return
	}
	password, terminated := bytes.CutSuffix(response, []byte{0})
	completed := h.Secure && a.plugin == wire.CachingSHA2 // the master's proxy adds a missing NUL
	if terminated || completed || len(response) == 0 {
		a.sent = new(bytes.Clone(password))
	}
}

// decryptWithOwnKey returns nil if the password was encrypted with another key.
func (h *Handshake) decryptWithOwnKey(ciphertext []byte) *[]byte {
	key, err := h.OwnKey()
	if err != nil {
		return nil
	}
	password, err := wire.DecryptPassword(key, ciphertext, h.auth.nonce)
	if err != nil {
		return nil
	}
	return &password
}

// keepAcceptedPassword is called when the server has accepted the login. It leaves the session as if the client had
// sent a correct scramble, and with its own record for that scramble.
func (h *Handshake) keepAcceptedPassword() {
	a := &h.auth
	sent := a.sent
	a.sent = nil
	if sent == nil || h.OwnKey == nil || !a.expectsPassword() {
		return
	}
	if bytes.IndexByte(*sent, 0) >= 0 { // the server may have checked only the part before the NUL
		return
	}
	record, ok := authcache.NewRecord(h.Login.User, *sent)
	if !ok {
		return
	}
	a.kept = &record
	a.response = wire.Scramble(string(*sent), a.nonce)
}
