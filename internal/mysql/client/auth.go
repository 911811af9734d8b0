package client

import (
	"bytes"
	"crypto/sha1" // required by mysql_native_password
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// maxAuthSteps limits the number of server packets during authentication. Every valid exchange
// needs fewer.
const maxAuthSteps = 8

// Authenticate sends login as the handshake response packet, and completes the authentication
// exchange. The caller must already have computed the authentication response in login, from the
// nonce in the server's initial handshake. Authenticate returns the payload of the final OK packet.
func (c *Conn) Authenticate(login *wire.Login, password string, nonce []byte) ([]byte, error) {
	c.capabilities = login.Capabilities
	if err := c.writePacket(login.Append(nil)); err != nil {
		return nil, err
	}
	for range maxAuthSteps {
		p, err := c.ReadPacket()
		if err != nil {
			return nil, err
		}
		var response []byte
		switch {
		case p[0] == wire.MarkOK:
			return p, nil
		case p[0] == wire.MarkEOF: // AuthSwitchRequest
			plugin, data, _ := bytes.Cut(p[1:], []byte{0})
			nonce = wire.TrimNUL(data)
			response, err = c.authResponse(string(plugin), password, nonce)
		case bytes.Equal(p, []byte{wire.MarkMore, wire.FastAuthSuccess}):
			continue
		case bytes.Equal(p, []byte{wire.MarkMore, wire.PerformFullAuth}):
			response, err = c.fullAuthResponse(password, nonce)
		default:
			err = fmt.Errorf("authenticate: packet %#x: %w", p[0], ErrProtocol)
		}
		if err == nil {
			err = c.writePacket(response)
		}
		if err != nil {
			return nil, err
		}
	}
	return nil, fmt.Errorf("authenticate: no result after %d packets: %w", maxAuthSteps, ErrProtocol)
}

// authResponse returns a plugin's response to a nonce.
func (c *Conn) authResponse(plugin, password string, nonce []byte) ([]byte, error) {
	switch {
	case plugin == wire.NativePassword && c.o.NativeDigest != nil:
		return wire.NativeScramble(c.o.NativeDigest, nonce), nil
	case plugin == wire.CachingSHA2:
		return wire.Scramble(password, nonce), nil
	case plugin == wire.NativePassword && c.o.LegacyAuth:
		return scrambleNative(password, nonce), nil
	case plugin == wire.SHA256Password && c.o.LegacyAuth && c.o.Secure:
		return append([]byte(password), 0), nil
	case plugin == wire.SHA256Password && c.o.SHA256Auth:
		return c.sha256Response(password, nonce)
	}
	return nil, fmt.Errorf("%w: the account's plugin %q is not supported: use %s", ErrProtocol, plugin, wire.CachingSHA2)
}

// scrambleNative computes the mysql_native_password response for a password.
func scrambleNative(password string, nonce []byte) []byte {
	if password == "" {
		return nil
	}
	once := sha1.Sum([]byte(password)) // see the import
	return wire.NativeScramble(once[:], nonce)
}

// fullAuthResponse returns the password, encrypted with the server's RSA key unless the connection is
// secure.
func (c *Conn) fullAuthResponse(password string, nonce []byte) ([]byte, error) {
	if c.o.Secure {
		return append([]byte(password), 0), nil
	}
	return c.encryptPassword(wire.RequestPublicKey, password, nonce)
}

// sha256Response returns the password for sha256_password. That plugin trusts TLS, but not a Unix socket.
func (c *Conn) sha256Response(password string, nonce []byte) ([]byte, error) {
	if password == "" || c.capabilities&wire.CapSSL != 0 {
		return append([]byte(password), 0), nil
	}
	return c.encryptPassword(wire.RequestSHA256Key, password, nonce)
}

// encryptPassword requests the server's RSA key, and returns the password encrypted with it.
func (c *Conn) encryptPassword(request byte, password string, nonce []byte) ([]byte, error) {
	if err := c.writePacket([]byte{request}); err != nil {
		return nil, err
	}
	p, err := c.ReadPacket()
	if err != nil {
		return nil, err
	}
	key, err := wire.ParsePublicKey(p[1:])
	if err != nil {
		return nil, fmt.Errorf("read the server's public key: %w: %w", err, ErrProtocol)
	}
	return wire.EncryptPassword(key, []byte(password), nonce)
}
