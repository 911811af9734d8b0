package identity

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

func TestSecretFileMustHavePrivateMode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if _, err := CreateSecret(path); err != nil {
		t.Fatal(err)
	}
	for mode, accepted := range map[fs.FileMode]bool{0o600: true, 0o400: true, 0o440: true, 0o640: false, 0o460: false, 0o444: false} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if _, err := LoadSecret(path); (err == nil) != accepted {
			t.Errorf("mode %o: %v", mode, err)
		}
	}
}
