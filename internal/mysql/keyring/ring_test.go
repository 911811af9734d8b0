package keyring

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// masterKeys returns InnoDB keys that each repeat one hexadecimal digit.
func masterKeys(digits string) (keys Keys) {
	for i, d := range digits {
		keys = append(keys, Key{Name: fmt.Sprint("INNODBKey-uuid-", i+1), Type: "AES", Hex: strings.Repeat(string(d), 64)})
	}
	return keys
}

func fileOf(digits string) []byte {
	text, _ := masterKeys(digits).encode()
	return text
}

// prepared returns a keyring with masterKeys("AB").
func prepared(t *testing.T) (r *Ring, keyDir string) {
	t.Helper()
	keyDir = t.TempDir()
	r, err := Open(keyDir, t.TempDir())
	must(t, err)
	must(t, r.Prepare(masterKeys("AB")))
	return r, keyDir
}

func serverDir(r *Ring) string { return filepath.Dir(r.store.record) }

func TestOpenNeedsEveryRecordedKey(t *testing.T) {
	for name, c := range map[string]struct {
		file, announced []byte
		usable          bool
	}{
		"missing":           {},
		"empty":             {file: []byte{}},
		"outdated":          {file: fileOf("A")},
		"wrong":             {file: fileOf("AC")},
		"newer":             {file: fileOf("ABC"), usable: true},
		"torn announcement": {file: fileOf("AB"), announced: fileOf("ABC")[:50], usable: true},
		"torn rewrite":      {file: fileOf("ABC")[:50], announced: fileOf("ABC"), usable: true},
	} {
		t.Run(name, func(t *testing.T) {
			old, keyDir := prepared(t)
			must(t, old.Close(), os.Remove(old.store.path))
			for path, text := range map[string][]byte{old.store.path: c.file, old.store.path + announcedSuffix: c.announced} {
				if text != nil {
					must(t, os.WriteFile(path, text, 0o600))
				}
			}
			r, err := Open(keyDir, serverDir(old))
			if !c.usable {
				if after, _ := os.ReadFile(old.store.path); !errors.Is(err, ErrUnusable) || !bytes.Equal(after, c.file) {
					t.Errorf("Open returned %v, and left %q", err, after)
				}
				return
			}
			must(t, err)
			defer r.Close()
			files, _ := filepath.Glob(guarded(t, r, nil) + "*")
			if keys, err := ReadFile(r.store.path); len(keys) < 2 || len(files) != 1 {
				t.Errorf("the keyring has %d keys, and mysqld gets the files %v: %v", len(keys), files, err)
			}
		})
	}
}

func TestKeysAreNeitherSharedNorOverwritten(t *testing.T) {
	r, keyDir := prepared(t)
	defer r.Close()
	if _, err := Open(keyDir, t.TempDir()); !errors.Is(err, ErrUnusable) {
		t.Errorf("a second server: %v", err)
	}
	if err := r.Prepare(masterKeys("C")); !errors.Is(err, ErrUnusable) {
		t.Errorf("another key of the same name: %v", err)
	}
}

func FuzzBinlogHeader(f *testing.F) {
	f.Add([]byte("\x01\x01\xff"))
	f.Add([]byte("\x01\x01\x01k\x02" + strings.Repeat("p", keySize) + "\x03"))
	f.Fuzz(func(t *testing.T, fields []byte) {
		file := encryptedMagic + string(fields) + string(make([]byte, headerSize))
		if _, err := Binlog(strings.NewReader(file), nil); err == nil {
			t.Error("a file was decrypted without a key")
		}
	})
}
