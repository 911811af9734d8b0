package identity

import (
	"bytes"
	"testing"
)

func TestDecryptionRequiresSameSecretAndLabel(t *testing.T) {
	one, err := NewSecret(bytes.Repeat([]byte{1}, MinSecret))
	if err != nil {
		t.Fatal(err)
	}
	two, err := NewSecret(bytes.Repeat([]byte{2}, MinSecret))
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := one.Seal("a file", []byte("text"))
	if err != nil || bytes.Contains(sealed, []byte("text")) {
		t.Fatalf("%q, %v", sealed, err)
	}
	if plain, err := one.Open("a file", sealed); err != nil || string(plain) != "text" {
		t.Errorf("%q, %v", plain, err)
	}
	for name, open := range map[string]func() ([]byte, error){
		"another label":  func() ([]byte, error) { return one.Open("another", sealed) },
		"another secret": func() ([]byte, error) { return two.Open("a file", sealed) },
		"a cut file":     func() ([]byte, error) { return one.Open("a file", sealed[:20]) },
		"an empty file":  func() ([]byte, error) { return one.Open("a file", nil) },
	} {
		if plain, err := open(); err == nil {
			t.Errorf("%s: %q", name, plain)
		}
	}
}

// During a rotation, data sealed with the old secret still opens, and is reported as outdated.
func TestDataEncryptedWithOldSecretIsReportedAsOutdated(t *testing.T) {
	old, err := NewSecret(bytes.Repeat([]byte{1}, MinSecret))
	if err != nil {
		t.Fatal(err)
	}
	fresh, err := NewSecret(bytes.Repeat([]byte{2}, MinSecret))
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := old.Seal("a file", []byte("text"))
	if err != nil || old.Outdated("a file", sealed) {
		t.Fatalf("sealed a moment ago, and outdated: %v", err)
	}
	fresh.Replace(fresh, old)
	if plain, err := fresh.Open("a file", sealed); err != nil || string(plain) != "text" || !fresh.Outdated("a file", sealed) {
		t.Errorf("%q, %v, and it is not outdated", plain, err)
	}
}
