package wire

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha1" // the protocol's OAEP uses SHA-1
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
)

// CachingSHA2 is the name of the default authentication plugin, and the other constants belong to
// its protocol.
//
// The server sends a nonce, and the client responds with Scramble. If the server has cached the
// account's digest, it replies FastAuthSuccess. Otherwise it replies PerformFullAuth, and the
// client sends the password itself: NUL-terminated over TLS or a Unix socket, and otherwise
// encrypted with the server's RSA key, which the client requests with RequestPublicKey.
const (
	CachingSHA2      = "caching_sha2_password"
	FastAuthSuccess  = 3
	PerformFullAuth  = 4
	RequestPublicKey = 2
	NonceSize        = 20
)

// SHA256Password is the name of the plugin that has no scramble. Its client always sends the password
// itself: NUL-terminated over TLS, and otherwise encrypted with the server's RSA key, which it requests
// with RequestSHA256Key.
const (
	SHA256Password   = "sha256_password"
	RequestSHA256Key = 1
)

// Scramble returns the caching_sha2_password authentication response:
// SHA256(p) XOR SHA256(SHA256(SHA256(p)), nonce).
func Scramble(password string, nonce []byte) []byte {
	if password == "" {
		return nil
	}
	once := sha256.Sum256([]byte(password))
	twice := sha256.Sum256(once[:])
	h := sha256.New()
	h.Write(twice[:])
	h.Write(nonce)
	out := h.Sum(nil)
	for i := range out {
		out[i] ^= once[i]
	}
	return out
}

// NewNonce returns a random nonce. The nonce contains no byte that a client could treat as a string
// terminator.
func NewNonce() []byte {
	b := make([]byte, NonceSize)
	_, _ = rand.Read(b) // never fails
	for i := range b {
		if b[i] = b[i] & 0x7f; b[i] == 0 || b[i] == '$' {
			b[i]++
		}
	}
	return b
}

// ParsePublicKey parses the RSA key that a server sends on request.
func ParsePublicKey(text []byte) (*rsa.PublicKey, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("not in PEM format")
	}
	key, err := x509.ParsePKIXPublicKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	public, ok := key.(*rsa.PublicKey)
	if !ok {
		return nil, errors.New("not an RSA key")
	}
	return public, nil
}

// EncryptPassword encrypts a password with the server's public key: RSA-OAEP of the NUL-terminated
// password XOR the nonce.
func EncryptPassword(key *rsa.PublicKey, password, nonce []byte) ([]byte, error) {
	if len(nonce) != NonceSize {
		return nil, fmt.Errorf("encrypt password: nonce of %d bytes, want %d", len(nonce), NonceSize)
	}
	plain := append(append(make([]byte, 0, len(password)+1), password...), 0)
	for i := range plain {
		plain[i] ^= nonce[i%NonceSize]
	}
	blob, err := rsa.EncryptOAEP(sha1.New(), rand.Reader, key, plain, nil) // see the import
	if err != nil {
		return nil, fmt.Errorf("encrypt password: %w", err)
	}
	return blob, nil
}

// DecryptPassword reverses EncryptPassword, and returns the password without its NUL.
func DecryptPassword(key *rsa.PrivateKey, blob, nonce []byte) ([]byte, error) {
	if len(nonce) != NonceSize {
		return nil, fmt.Errorf("decrypt password: nonce of %d bytes, want %d", len(nonce), NonceSize)
	}
	plain, err := rsa.DecryptOAEP(sha1.New(), nil, key, blob, nil) // see the import
	if err != nil {
		return nil, fmt.Errorf("decrypt password: %w", err)
	}
	for i := range plain {
		plain[i] ^= nonce[i%NonceSize]
	}
	if len(plain) == 0 || plain[len(plain)-1] != 0 {
		return nil, errors.New("decrypt password: no NUL at the end")
	}
	return plain[:len(plain)-1], nil
}
