package keystore

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newStore(t *testing.T) (s *Store, keyDir string) {
	dataDir, keyDir := t.TempDir(), filepath.Join(t.TempDir(), "keys")
	noError(t, datadir.Claim(dataDir, 1))
	return must(Open(dataDir, keyDir)), keyDir
}

func rotate(s *Store) error {
	return s.Rotate(must(wal.Open(wal.Options{FS: vfs.NewMem(), Dir: "/log", SegmentSize: 8 << 10, Inline: true, Keys: s.LogKeys()})))
}

func copyOf(t *testing.T, dir string) string {
	to := t.TempDir()
	noError(t, os.CopyFS(to, os.DirFS(dir)))
	return to
}

func nodeFile(dir string) string { return string(must(os.ReadFile(filepath.Join(dir, "node.json")))) }

func TestDirectoryWithoutEncryptionKeepsItsFormats(t *testing.T) {
	dir := t.TempDir()
	noError(t, datadir.Claim(dir, 1))
	s := must(Open(dir, ""))
	path := filepath.Join(dir, "state.json")
	noError(t, s.Save(path, 7))
	if got := nodeFile(dir) + string(must(os.ReadFile(path))); got != "{\"format\":1,\"node\":1}\n7\n" {
		t.Errorf("the files contain %q", got)
	}
}

func TestUnavailableKeyIsRefusedAndChangesNothing(t *testing.T) {
	s, keyDir := newStore(t)
	stale := copyOf(t, keyDir)
	noError(t, rotate(s))
	_, foreign := newStore(t)
	withKey := func(content []byte) string {
		dir := t.TempDir()
		noError(t, os.WriteFile(masterPath(dir, s.state.Load().Master), content, 0o600))
		return dir
	}
	before := nodeFile(s.dataDir)
	for name, dir := range map[string]string{
		"unset": "", "missing": keyDir + "2", "empty": t.TempDir(), "stale": stale, "foreign": foreign,
		"truncated": withKey(nil), "wrong": withKey(bytes.Repeat([]byte("ab"), keySize)),
	} {
		files, _ := os.ReadDir(dir)
		_, err := Open(s.dataDir, dir)
		if !errors.Is(err, ErrKey) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, datadir.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		if after, _ := os.ReadDir(dir); len(after) != len(files) || nodeFile(s.dataDir) != before {
			t.Errorf("%s: files were changed", name)
		}
	}
}

func TestRotationRetiresMasterKeyAndKeepsDataReadable(t *testing.T) {
	s, keyDir := newStore(t)
	oldKeys, earlier := copyOf(t, keyDir), must(Read(s.dataDir, keyDir))
	before := s.Seal([]byte("before"))
	noError(t, rotate(s))
	after := s.Seal([]byte("after"))
	if _, err := earlier.Unseal(after); !errors.Is(err, ErrKey) {
		t.Errorf("the old keys on new data: %v", err)
	}

	// Return to the state of a rotation that was interrupted before it had deleted the old key.
	noError(t, os.CopyFS(keyDir, os.DirFS(oldKeys))) // fails if that key still exists
	record := s.state.Load().Encryption
	record.Retired = earlier.state.Load().Master
	noError(t, datadir.WriteEncryption(s.dataDir, record))
	noError(t, datadir.Claim(s.dataDir, 2)) // a blank node can change its ID
	moved := keyDir + "2"
	noError(t, os.Rename(keyDir, moved))
	noError(t, must(Open(s.dataDir, moved)).FinishRotation())

	got := must(must(Find(s.dataDir, "")).UnsealAll(append(before, after...)))
	if files := must(os.ReadDir(moved)); len(files) != 1 || string(got) != "beforeafter" {
		t.Errorf("the keys %v decrypt %q", files, got)
	}
}

func TestRotationIsRefusedWhileKeyVolumeIsMissing(t *testing.T) {
	s, keyDir := newStore(t)
	noError(t, errors.Join(os.RemoveAll(keyDir), os.Mkdir(keyDir, 0o700)))
	if err := rotate(s); !errors.Is(err, ErrKey) || s.Verify() == nil {
		t.Errorf("Rotate: %v; Verify: %v", err, s.Verify())
	}
}

// Every later release must read these files. Do not regenerate them.
func TestStoredFormatIsReadable(t *testing.T) {
	s := must(Read("testdata/data", "testdata/keys"))
	got := must(s.UnsealAll(must(os.ReadFile("testdata/data/lines.txt"))))
	if string(got) != "before the rotation\nafter the rotation\n" {
		t.Errorf("got %q", got)
	}
}
