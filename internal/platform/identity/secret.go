package identity

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

const (
	// MinSecret is the minimum length of a secret in bytes.
	MinSecret = 32
	// maxSecret is the maximum length of a secret in bytes.
	maxSecret = 4096
	// DerivedKey is the length in bytes of the keys that Derive returns.
	DerivedKey = 32

	salt         = "phxsql/v1"
	labelCA      = "certificate authority"
	labelPrint   = "fingerprint"
	labelDerived = "derived/" // prefix of all Derive labels, so that they cannot collide with labelCA or labelPrint
)

var (
	// ErrSecretMode means that the secret file is accessible to users other than its owner.
	ErrSecretMode = errors.New("secret file is accessible to other users")
	// ErrSecretSize means that a secret is too short or too long.
	ErrSecretSize = errors.New("secret has an invalid size")
)

// Secret is the secret shared by the nodes of a cluster. It can be replaced while in use, and is
// safe for concurrent use.
type Secret struct{ state atomic.Pointer[secretState] }

// secretState is the immutable content of a Secret.
type secretState struct {
	prk []byte // HKDF pseudo-random key
	// second is an additional secret that peers may authenticate with during a rotation, or nil.
	second *Secret
}

func secretOf(prk []byte, second *Secret) *Secret {
	s := &Secret{}
	s.state.Store(&secretState{prk, second})
	return s
}

// Replace sets the secrets. The first argument becomes the primary secret. The second argument,
// which may be nil, becomes an additional secret with which peers may authenticate.
func (s *Secret) Replace(first, second *Secret) {
	if second != nil {
		second = secretOf(second.state.Load().prk, nil)
	}
	s.state.Store(&secretState{first.state.Load().prk, second})
}

// SecondSuffix is appended to the name of the secret file to form the file name of the second
// secret.
const SecondSuffix = ".second"

// Second returns the secret that is additionally accepted during a rotation, or nil. A node accepts
// this secret from its peers, but authenticates itself with the primary secret.
func (s *Secret) Second() *Secret { return s.state.Load().second }

// NewSecret creates a Secret from its bytes. Surrounding white space is ignored, so that a trailing
// newline does not change the secret.
func NewSecret(b []byte) (*Secret, error) {
	b = bytes.TrimSpace(b)
	if len(b) < MinSecret || len(b) > maxSecret {
		return nil, fmt.Errorf("read secret: %d bytes, want %d to %d (create one with: head -c 32 /dev/urandom | base64): %w",
			len(b), MinSecret, maxSecret, ErrSecretSize)
	}
	prk, err := hkdf.Extract(sha256.New, b, []byte(salt))
	if err != nil {
		return nil, fmt.Errorf("extract key from secret: %w", err)
	}
	return secretOf(prk, nil), nil
}

// Private reports whether a file mode is safe for a secret. Either only the owner has access, or
// the file is read-only for its owner and group, which is how Kubernetes mounts a Secret.
func Private(mode fs.FileMode) bool { return mode.Perm()&0o077 == 0 || mode.Perm() == 0o440 }

// LoadSecret reads the secret from a regular file whose mode satisfies Private. It also reads the
// second secret from path+SecondSuffix, if that file exists.
func LoadSecret(path string) (*Secret, error) {
	s, err := loadOne(path)
	if err != nil {
		return nil, err
	}
	second, err := loadOne(path + SecondSuffix)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return nil, err
	}
	s.Replace(s, second)
	return s, nil
}

func loadOne(path string) (*Secret, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open secret file: %w", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("stat secret file: %w", err)
	}
	if !st.Mode().IsRegular() {
		return nil, fmt.Errorf("read secret file %s: not a regular file", path)
	}
	if !Private(st.Mode()) {
		return nil, fmt.Errorf("read secret file %s: mode %#o (run: chmod 600 %s): %w",
			path, st.Mode().Perm(), path, ErrSecretMode)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxSecret+2))
	if err != nil {
		return nil, fmt.Errorf("read secret file %s: %w", path, err)
	}
	s, err := NewSecret(b)
	if err != nil {
		return nil, fmt.Errorf("secret file %s: %w", path, err)
	}
	return s, nil
}

// CreateSecret writes a new random secret to a file that must not exist, and returns it. The file
// has mode 0600, and is synced along with its directory.
func CreateSecret(path string) (*Secret, error) {
	raw := make([]byte, MinSecret)
	rand.Read(raw) // never fails
	text := hex.AppendEncode(nil, raw)
	if err := writeNew(path, append(text, '\n')); err != nil {
		return nil, err
	}
	return NewSecret(text)
}

// EnsureSecret creates a secret file unless it exists. Processes that call it at the same time all
// get the same, complete file.
func EnsureSecret(path string) error {
	if _, err := os.Lstat(path); err == nil {
		return nil
	}
	draft := path + "." + rand.Text()
	defer os.Remove(draft) //nolint:errcheck // a leftover draft is harmless
	if _, err := CreateSecret(draft); err != nil {
		return err
	}
	if err := os.Link(draft, path); err != nil && !errors.Is(err, os.ErrExist) {
		return fmt.Errorf("create secret file: %w", err)
	}
	return datadir.Sync(filepath.Dir(path))
}

func writeNew(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create secret file: %w", err)
	}
	_, err = f.Write(text)
	if err == nil {
		err = f.Sync()
	}
	cerr := f.Close()
	if err == nil {
		err = cerr
	}
	if err == nil {
		err = datadir.Sync(filepath.Dir(path))
	}
	if err != nil {
		return fmt.Errorf("write secret file %s: %w", path, err)
	}
	return nil
}

// Derive returns a key of DerivedKey bytes for the purpose named by label. A label gives the same
// key on every node, and keys for different labels are independent.
func (s *Secret) Derive(label string) []byte { return s.expand(labelDerived + label) }

// Fingerprint returns a short public identifier of the secret. Nodes with different fingerprints
// have different secrets.
func (s *Secret) Fingerprint() string { return hex.EncodeToString(s.expand(labelPrint)[:4]) }

func (s *Secret) expand(info string) []byte {
	b, err := hkdf.Expand(sha256.New, s.state.Load().prk, info, DerivedKey)
	if err != nil {
		panic(fmt.Sprintf("identity: expand key: %v", err)) // hkdf.Expand fails only if the requested key is too long
	}
	return b
}
