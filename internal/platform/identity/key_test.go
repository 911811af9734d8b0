package identity

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func makeKey(t *testing.T, dir string) *Key {
	t.Helper()
	k, err := MakeKey(dir)
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// A node's key is stable across restarts, unique, and not readable by other users.
func TestKeyIsCreatedOnce(t *testing.T) {
	one, two := t.TempDir(), t.TempDir()
	if _, err := LoadKey(one); !errors.Is(err, fs.ErrNotExist) || KeyIn(one)() != nil {
		t.Errorf("there is a key: %v", err)
	}
	a := makeKey(t, one)
	b := makeKey(t, one)
	c := makeKey(t, two)
	if a.Public() != b.Public() || a.Public() == c.Public() || !a.Public().Valid() {
		t.Errorf("%q, %q, %q", a.Public(), b.Public(), c.Public())
	}
	if !bytes.Equal(a.Derive("x"), b.Derive("x")) || bytes.Equal(a.Derive("x"), c.Derive("x")) {
		t.Error("derived keys are not stable and unique per node")
	}
	if fi, err := os.Stat(filepath.Join(one, KeyFile)); err != nil || fi.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", fi, err)
	}
	if err := os.Chmod(filepath.Join(one, KeyFile), 0o644); err != nil { // loosen the permissions, as copying the directory might
		t.Fatal(err)
	}
	if makeKey(t, one).Public() != a.Public() {
		t.Error("the key is another one after the folder was copied")
	}
	if _, err := LoadKey(one); err != nil {
		t.Errorf("the key stays open to others: %v", err)
	}
	if left, err := os.ReadDir(one); err != nil || len(left) != 1 {
		t.Errorf("%v, %v", left, err)
	}
	if err := os.WriteFile(filepath.Join(one, KeyFile), []byte("cut"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := MakeKey(one); !errors.Is(err, ErrSecretSize) {
		t.Errorf("a damaged key was silently replaced: %v", err)
	}
}

func TestTwoNodesDeriveSameSharedKey(t *testing.T) {
	a := makeKey(t, t.TempDir())
	b := makeKey(t, t.TempDir())
	c := makeKey(t, t.TempDir())
	shared := func(k, with *Key, use string) string {
		t.Helper()
		key, err := k.Shared(with.Public(), use)
		if err != nil || len(key) != DerivedKey {
			t.Fatalf("%x, %v", key, err)
		}
		return string(key)
	}
	want := shared(a, b, "one")
	if shared(b, a, "one") != want || shared(a, b, "one") != want {
		t.Error("they do not agree")
	}
	if shared(a, b, "two") == want || shared(c, b, "one") == want || shared(a, c, "one") == want {
		t.Error("others have the same key")
	}
	for _, bad := range []PublicKey{"", "x", a.Public()[1:], a.Public() + "AA"} {
		if _, err := a.Shared(bad, "one"); err == nil || bad.Valid() {
			t.Errorf("%q is a key", bad)
		}
	}
}

// As soon as a node has its own key, its certificates use that key. The certificates also show
// which cluster secret signed them.
func TestCertificatesUseNodeKey(t *testing.T) {
	dir := t.TempDir()
	secret := testSecret(t, 'a')
	one, err := secret.CredentialsWith(1, CertOptions{Key: KeyIn(dir)})
	if err != nil {
		t.Fatal(err)
	}
	two := testCredentials(t, 'a', 2)
	seen := func() Proof {
		t.Helper()
		_, ss, cerr, serr := handshake(one.ClientConfig(2), two.ServerConfig())
		if cerr != nil || serr != nil {
			t.Fatal(cerr, serr)
		}
		return ProofOf(&ss)
	}
	before := seen()
	key := makeKey(t, dir)
	after := seen()
	if key.Public().Proves(before) || !key.Public().Proves(after) || makeKey(t, t.TempDir()).Public().Proves(after) {
		t.Error("the certificate is not for the node's key")
	}
	if before.Secret != secret.Fingerprint() || after.Secret != before.Secret {
		t.Errorf("made with the secrets %q and %q, not %q", before.Secret, after.Secret, secret.Fingerprint())
	}
	if PublicKey("").Proves(Proof{}) || ProofOf(nil).Secret != "" {
		t.Error("an empty proof is accepted")
	}
}
