package proxy

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

var errPassword = errors.New("password exchange failed")

// keyPacket returns the packet that gives the client the server's public key, in
// the form that the server itself would send: 01 and PEM.
func (t *talk) keyPacket(seq byte) ([]byte, error) {
	key, err := t.login.key()
	if err == nil {
		var der []byte
		if der, err = x509.MarshalPKIXPublicKey(&key.PublicKey); err == nil {
			text := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})
			return wire.AppendPacket(nil, seq, append([]byte{wire.MarkMore}, text...)), nil
		}
	}
	reply := appendERR(nil, seq, failure{codeDenied, stateDenied,
		"phxsql: the server's RSA key is not available, so this login needs TLS (--ssl-mode=REQUIRED)"})
	return reply, fmt.Errorf("give the server's public key: %w: %w", err, errPassword)
}

// password decrypts what a client sent. On failure it returns the packet that tells the client.
func (t *talk) password(blob []byte, seq byte) (password, reply []byte, err error) {
	key, err := t.login.key()
	if err == nil {
		password, err = wire.DecryptPassword(key, blob, t.login.nonce)
	}
	if err != nil {
		reply = appendERR(nil, seq, failure{codeDenied, stateDenied,
			"phxsql: the password cannot be decrypted: it was encrypted with another server's key; ask for this one's (--get-server-public-key) or use TLS"})
		return nil, reply, fmt.Errorf("take password: %w: %w", err, errPassword)
	}
	return password, nil, nil
}

// passwordPacket is how the local server wants to get a password: as it is through its Unix
// socket or TLS, encrypted with its own key through bare TCP.
func (t *talk) passwordPacket(seq byte, password []byte) ([]byte, error) {
	if !t.overTCP || t.secure && !t.bare {
		return wire.AppendPacket(nil, seq, append(clone(password), 0)), nil
	}
	key, err := t.login.key()
	if err != nil {
		return nil, fmt.Errorf("encrypt password: %w", err)
	}
	blob, err := wire.EncryptPassword(&key.PublicKey, password, t.login.nonce)
	if err != nil {
		return nil, err
	}
	return wire.AppendPacket(nil, seq, blob), nil
}
