package archive

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func testKeys(t testing.TB) (Recipients, Keys) {
	t.Helper()
	public, file, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	to, err := ParseRecipients(public)
	if err != nil {
		t.Fatal(err)
	}
	// Save the key with a byte order mark and CRLF line endings, as an editor on Windows would.
	path := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(path, []byte("\ufeff"+strings.ReplaceAll(string(file), "\n", "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := ReadKeys(path)
	if err != nil {
		t.Fatal(err)
	}
	return to, keys
}

// Sealed content round-trips. Truncation or modification at any byte is detected before EOF, with
// and without encryption.
func TestTruncatedOrCorruptedObjectIsDetected(t *testing.T) {
	testenv.NotShort(t)
	to, keys := testKeys(t)
	rnd := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	content := bytes.Repeat([]byte("insert into shop.orders "), 40)
	for range 500 {
		content = append(content, byte(rnd.Uint32()))
	}
	for name, to := range map[string]Recipients{"encrypted": to, "plain": {}} {
		sealed, err := sealBytes(content, to)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := unsealBytes(sealed, keys, 1<<20); err != nil || !bytes.Equal(got, content) {
			t.Fatalf("%s: %d bytes came back, %v", name, len(got), err)
		}
		for at := range sealed {
			if _, err := unsealBytes(sealed[:at], keys, 1<<20); err == nil {
				t.Errorf("%s: truncation after %d of %d bytes is not detected", name, at, len(sealed))
			}
			bad := bytes.Clone(sealed)
			bad[at] ^= 1 << rnd.IntN(8)
			if got, err := unsealBytes(bad, keys, 1<<20); err == nil && !bytes.Equal(got, content) {
				t.Errorf("%s: a change of byte %d is not detected", name, at)
			}
		}
	}
}

// Large content can be streamed in writes of arbitrary size, without buffering all of it.
func TestEncryptionStreamsLargeContent(t *testing.T) {
	to, keys := testKeys(t)
	content := make([]byte, 3<<20)
	rnd := rand.NewChaCha8([32]byte{1})
	_, _ = rnd.Read(content[1<<20:])
	var sealed bytes.Buffer
	w, err := Seal(&sealed, to)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyBuffer(struct{ io.Writer }{w}, struct{ io.Reader }{bytes.NewReader(content)}, make([]byte, 7001)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	r, err := Unseal(&sealed, keys)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	got, err := io.ReadAll(r)
	if err != nil || !bytes.Equal(got, content) {
		t.Errorf("%d bytes came back, %v", len(got), err)
	}
}

func TestInvalidKeysAreRejected(t *testing.T) {
	to, _ := testKeys(t)
	_, other := testKeys(t)
	sealed, err := sealBytes([]byte("x"), to)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := unsealBytes(sealed, other, 10); !errors.Is(err, ErrWrongKey) {
		t.Errorf("another key: %v", err)
	}
	if _, err := unsealBytes(sealed, Keys{}, 10); err == nil || !strings.Contains(err.Error(), "no secret key") {
		t.Errorf("no key: %v", err)
	}
	_, file, err := NewKey()
	if err != nil {
		t.Fatal(err)
	}
	secret := strings.TrimSpace(string(file[bytes.IndexByte(file, '\n'):]))
	if _, err := ParseRecipients(secret); err == nil || strings.Contains(err.Error(), secret) || !strings.Contains(err.Error(), "secret key") {
		t.Errorf("a secret key as a public one: %v", err)
	}
	for _, bad := range []string{"", " , ", "age1xyz", "hunter2"} {
		if _, err := ParseRecipients(bad); err == nil {
			t.Errorf("%q was accepted as a public key", bad)
		}
	}
	if _, err := ParseKeys([]byte("age1abc")); err == nil {
		t.Error("a public key was accepted as a secret key")
	}
}

// A key file may hold several keys, for example after key rotation.
func TestKeyFileMayHoldSeveralKeys(t *testing.T) {
	var files [][]byte
	var sealed [][]byte
	for range 2 {
		public, file, err := NewKey()
		if err != nil {
			t.Fatal(err)
		}
		to, err := ParseRecipients(public)
		if err != nil {
			t.Fatal(err)
		}
		b, err := sealBytes([]byte("x"), to)
		if err != nil {
			t.Fatal(err)
		}
		files, sealed = append(files, file), append(sealed, b)
	}
	keys, err := ParseKeys(bytes.Join(files, nil))
	if err != nil {
		t.Fatal(err)
	}
	for n, b := range sealed {
		if got, err := unsealBytes(b, keys, 10); err != nil || string(got) != "x" {
			t.Errorf("key %d: %q, %v", n+1, got, err)
		}
	}
}
