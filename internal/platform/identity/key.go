package identity

import (
	"bytes"
	"crypto/ecdh"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
)

// KeyFile is the name of the key file in a node's data directory.
const KeyFile = "node.key"

const (
	labelSign  = "node's signing key"
	labelShare = "node's exchange key"
)

// Key is a node's private key. Unlike the cluster secret, the key distinguishes members from each
// other and from former members. A Key is safe for concurrent use.
type Key struct {
	own    *Secret // private to this node
	sign   ed25519.PrivateKey
	share  *ecdh.PrivateKey
	shared sync.Map // caches the results of the Shared method
}

// LoadKey reads the key from a data directory. It returns fs.ErrNotExist if there is none.
func LoadKey(dir string) (*Key, error) {
	s, err := loadOne(filepath.Join(dir, KeyFile))
	if err != nil {
		return nil, err
	}
	k := &Key{own: s, sign: ed25519.NewKeyFromSeed(s.expand(labelSign))}
	if k.share, err = ecdh.X25519().NewPrivateKey(s.expand(labelShare)); err != nil {
		return nil, fmt.Errorf("generate node key: %w", err)
	}
	return k, nil
}

// MakeKey reads the key from a data directory, or creates the key if it is missing. If other users
// can access the key file, as can happen after the directory was copied, MakeKey restricts the
// file's permissions.
func MakeKey(dir string) (*Key, error) {
	k, err := LoadKey(dir)
	if errors.Is(err, ErrSecretMode) {
		if err := os.Chmod(filepath.Join(dir, KeyFile), 0o600); err != nil {
			return nil, fmt.Errorf("restrict permissions of the node key: %w", err)
		}
		return LoadKey(dir)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return k, err
	}
	file, err := ReserveFile(filepath.Join(dir, KeyFile))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := file.Store(rand.Text() + rand.Text() + "\n"); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	return LoadKey(dir)
}

// KeyIn returns a function for CertOptions.Key that loads the node's key from a data directory.
// That function returns nil while the key is unreadable. KeyIn is meant for programs that connect
// on behalf of the node.
func KeyIn(dir string) func() *Key {
	return func() *Key {
		k, err := LoadKey(dir)
		if err != nil {
			return nil // fall back to the cluster secret alone
		}
		return k
	}
}

// Derive derives a key for the purpose named by label from this node's private key. No other node
// can compute the result.
func (k *Key) Derive(label string) []byte { return k.own.Derive(label) }

// PublicKey is the encoded public part of a Key. The empty string means no key.
type PublicKey string

// Public returns the public key.
func (k *Key) Public() PublicKey {
	b := append(bytes.Clone(k.sign.Public().(ed25519.PublicKey)), k.share.PublicKey().Bytes()...)
	return PublicKey(base64.RawURLEncoding.EncodeToString(b))
}

// parts returns the signature verification key and the key exchange key.
func (p PublicKey) parts() (sign ed25519.PublicKey, share *ecdh.PublicKey, err error) {
	b, err := base64.RawURLEncoding.DecodeString(string(p))
	if err == nil && len(b) != ed25519.PublicKeySize+32 {
		err = fmt.Errorf("%d bytes", len(b))
	}
	if err == nil {
		share, err = ecdh.X25519().NewPublicKey(b[ed25519.PublicKeySize:])
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read public key of a node: %w", err)
	}
	return b[:ed25519.PublicKeySize], share, nil
}

// Valid reports whether p is a well-formed node key.
func (p PublicKey) Valid() bool {
	_, _, err := p.parts()
	return err == nil
}

// Shared derives a symmetric key for the purpose named by label, using an X25519 key exchange. Only
// this node and the owner of the given public key can compute the result.
func (k *Key) Shared(with PublicKey, label string) ([]byte, error) {
	at := string(with) + " " + label
	if b, ok := k.shared.Load(at); ok {
		return b.([]byte), nil
	}
	_, theirs, err := with.parts()
	if err != nil {
		return nil, err
	}
	common, err := k.share.ECDH(theirs)
	if err != nil {
		return nil, fmt.Errorf("compute shared key: %w", err)
	}
	b, err := hkdf.Key(sha256.New, common, []byte(salt), "shared/"+label, DerivedKey)
	if err != nil {
		return nil, fmt.Errorf("compute shared key: %w", err)
	}
	k.shared.Store(at, b)
	return b, nil
}

// Proof describes the credentials with which a peer authenticated.
type Proof struct {
	Key    ed25519.PublicKey // the key in its certificate
	Secret string            // fingerprint of the cluster secret whose CA signed the certificate
}

// ProofOf extracts the proof from a completed handshake with a verified certificate.
func ProofOf(cs *tls.ConnectionState) Proof {
	if cs == nil || len(cs.VerifiedChains) == 0 {
		return Proof{}
	}
	chain := cs.VerifiedChains[0]
	key, _ := chain[0].PublicKey.(ed25519.PublicKey)
	return Proof{key, strings.TrimPrefix(chain[len(chain)-1].Subject.CommonName, authorityName(""))}
}

// Proves reports whether the given Proof, which comes from a peer's TLS handshake, shows that the
// peer owns the key p.
func (p PublicKey) Proves(by Proof) bool {
	sign, _, err := p.parts()
	return err == nil && sign.Equal(by.Key)
}
