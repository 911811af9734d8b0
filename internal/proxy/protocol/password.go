package protocol

import (
	"bytes"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

// authentication is the state of one authentication exchange.
//
// caching_sha2_password regards the server's Unix socket as secure, and so expects a cleartext
// password in a full authentication. A client without TLS instead encrypts the password with the
// server's public key. The proxy therefore supplies that key, decrypts the password, and hides the
// additional packets from the server. The plugin sha256_password trusts only TLS, so the proxy does
// that for it only if the server's connection has TLS and the client's does not.
type authentication struct {
	change   bool // the exchange was started by COM_CHANGE_USER
	plugin   string
	nonce    []byte
	response []byte // the client's scramble of the nonce
	password []byte // the cleartext password, if the proxy has sent it to the local server
	full     bool   // the client has been asked for the password
	fast     bool   // the client has received FastAuthSuccess, and expects only the final OK packet
	shift    byte   // how far the client's sequence numbers are ahead of the server's

	sent       *[]byte           // the client's password, if the proxy could read it, until the server accepts it
	keys       *keyExchange      // set while the client encrypts its password with the proxy's key
	kept       *authcache.Record // the session's own record; see Handshake.KeepPassword and keepAcceptedPassword
	nativeHash []byte            // see Config.NativeHash
	bridged    string            // the password for the server, derived from the client's mysql_native_password scramble
}

const (
	// minCiphertext is the ciphertext size of a 1024-bit RSA key. The server's key is longer.
	minCiphertext = 128
	stateDenied   = "28000"
)

// Password returns the password with which the session can log in at another server. A
// mysql_native_password session can log in without its password; see NativeScramble.
func (h *Handshake) Password(cache *authcache.Cache) (string, bool) {
	a := &h.auth
	empty := len(wire.TrimNUL(a.response)) == 0
	switch {
	case a.plugin == wire.NativePassword:
		return "", true
	case a.kept != nil:
		password, ok := a.kept.Open(a.nonce, a.response)
		return string(password), ok || empty
	case a.plugin == wire.CachingSHA2:
		password, ok := cache.Find(h.Login.User, a.nonce, a.response)
		return string(password), ok || empty
	}
	return "", false
}

// FullAuthentication reports whether the server has asked for the password itself in the last login.
func (h *Handshake) FullAuthentication() bool { return h.auth.expectsPassword() }

// KeepPassword makes Password independent of the cache, until the session's next login.
func (h *Handshake) KeepPassword(cache *authcache.Cache) {
	if a := &h.auth; a.kept == nil && a.plugin == wire.CachingSHA2 && h.Phase == PhaseCommand {
		a.kept, _ = cache.Lookup(h.Login.User, a.nonce, a.response)
	}
}

// Plugin returns the authentication plugin of the last login.
func (h *Handshake) Plugin() string { return h.auth.plugin }

// UnconfirmedPassword returns the password of a full authentication that has not ended with OK, or nil.
func (h *Handshake) UnconfirmedPassword() []byte { return h.auth.password }

// requestPassword makes the server ask for a password that the cache lacks, by invalidating the scramble in a packet
// for the server. That does not count as a failed login. A client without TLS may be unable to send its password, so
// it is not asked.
func (h *Handshake) requestPassword(packet []byte) {
	if !h.Secure || h.Passwords == nil || h.auth.plugin != wire.CachingSHA2 || len(h.auth.response) != sha256.Size {
		return
	}
	if _, known := h.Password(h.Passwords); known {
		return
	}
	if at := bytes.Index(packet, h.auth.response); at >= 0 {
		packet[at+1] ^= 0xff
	}
}

// NativeScramble returns the nonce and the client's response, if the session has logged in with
// mysql_native_password. With these two values and the account's password hash, the proxy can log
// in again.
func (h *Handshake) NativeScramble() (nonce, scramble []byte, ok bool) {
	return h.auth.nonce, h.auth.response, h.auth.plugin == wire.NativePassword
}

// supplyPassword answers the server's request for full authentication with a password from the
// cache. It returns false, and sends nothing, if no cached password matches the client's scramble.
func (h *Handshake) supplyPassword(step *Step) bool {
	a := &h.auth
	password, ok := h.Passwords.Find(h.Login.User, a.nonce, a.response)
	if !ok {
		return false
	}
	sent, err := h.sendPassword(h.seq+1, password)
	if err != nil {
		return false
	}
	step.ToServer, a.full = sent.ToServer, false
	a.shift--
	return true
}

// authenticate consumes a client packet after the handshake response.
func (h *Handshake) authenticate(packet []byte) (Step, error) {
	if step, ok := h.bridgeClient(packet); ok {
		return step, nil
	}
	a, payload := &h.auth, packet[wire.HeaderSize:]
	switch {
	case a.plugin == wire.NativePassword:
		a.response = bytes.Clone(payload)
	case a.plugin == wire.CachingSHA2 && !a.full:
		a.response = bytes.Clone(payload)
		h.requestPassword(payload)
	case !a.expectsPassword():
	case h.Key == nil || (a.plugin == wire.SHA256Password && (h.Secure || !h.serverTLS)):
		return h.relayPassword(packet), nil
	case h.Secure:
		return h.sendClientPassword(bytes.Clone(wire.TrimNUL(payload)))
	case bytes.Equal(payload, []byte{a.keyRequest()}):
		a.shift += 2
		return h.sendKey()
	case len(payload) >= minCiphertext:
		return h.decrypt(payload)
	case !h.OverTCP && bytes.HasSuffix(payload, []byte{0}): // the client trusts its connection, such as a relay from a Unix socket
		return h.sendClientPassword(bytes.Clone(wire.TrimNUL(payload)))
	}
	return h.forward(packet), nil
}

// keyRequest returns the byte with which a client requests the server's public key.
func (a *authentication) keyRequest() byte {
	if a.plugin == wire.SHA256Password {
		return 1
	}
	return wire.RequestPublicKey
}

func (h *Handshake) sendKey() (Step, error) {
	key, err := h.Key()
	var packet []byte
	if err == nil {
		packet, err = publicKeyPacket(h.seq+1, key)
	}
	if err != nil {
		return h.refuse(wire.CodeAccessDenied, stateDenied, "the server's RSA key is not available, so this login needs TLS (--ssl-mode=REQUIRED)")
	}
	return Step{ToClient: packet}, nil
}

// publicKeyPacket returns the response to a client's request for the server's public key.
func publicKeyPacket(seq byte, key *rsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("encode public key: %w", err)
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
	return wire.AppendPacket(nil, seq, append([]byte{wire.MarkMore}, text...)), nil
}

func (h *Handshake) decrypt(ciphertext []byte) (Step, error) {
	key, err := h.Key()
	var password []byte
	if err == nil {
		password, err = wire.DecryptPassword(key, ciphertext, h.auth.nonce)
	}
	if err != nil {
		return h.refuse(wire.CodeAccessDenied, stateDenied,
			"the password cannot be decrypted: it was encrypted with another server's key; request this server's key (--get-server-public-key) or use TLS")
	}
	return h.sendClientPassword(password)
}

// sendClientPassword sends the password in the client's last packet to the local server.
func (h *Handshake) sendClientPassword(password []byte) (Step, error) {
	h.auth.sent = &password
	return h.sendPassword(h.seq, password)
}

// sendPassword sends a password to the local server: encrypted over plain TCP, otherwise in cleartext.
func (h *Handshake) sendPassword(seq byte, password []byte) (Step, error) {
	h.auth.password = password
	payload := append(bytes.Clone(password), 0)
	if h.OverTCP && !h.serverTLS {
		key, err := h.Key()
		if err != nil {
			return Step{}, fmt.Errorf("encrypt password: %w", err)
		}
		if payload, err = wire.EncryptPassword(&key.PublicKey, password, h.auth.nonce); err != nil {
			return Step{}, err
		}
	}
	return Step{ToServer: wire.AppendPacket(nil, seq-h.auth.shift, payload)}, nil
}
