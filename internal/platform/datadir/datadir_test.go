package datadir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func TestDataDirBelongsToOneNode(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	for range 2 { // the first call creates the directory, and the second finds it
		if err := Claim(dir, 3); err != nil {
			t.Fatal(err)
		}
	}
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: LogDir(dir)})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if _, err := log.Append(wal.Record{Group: 1, Kind: wal.KindState, Key: 1, Payload: []byte("a promise")}); err != nil {
		t.Fatal(err)
	}
	if _, err := log.Sync(); err != nil {
		t.Fatal(err)
	}
	err = Claim(dir, 4)
	if err == nil || !strings.Contains(err.Error(), "belongs to node 3") || hint.Of(err) == "" {
		t.Errorf("as another node: %v", err)
	}
}

func TestDataDirWithUnrelatedFilesIsRejected(t *testing.T) {
	dir := t.TempDir()
	for _, harmless := range []string{"lost+found", ".cache"} { // these entries exist on a dedicated disk or in a home directory, so Claim must tolerate them
		own := t.TempDir()
		if err := os.Mkdir(filepath.Join(own, harmless), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := Claim(own, 1); err != nil {
			t.Errorf("a folder with %s: %v", harmless, err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "thesis.txt"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Claim(dir, 1); err == nil || hint.Of(err) == "" {
		t.Errorf("a folder with other things: %v", err)
	}
	if err := os.WriteFile(filepath.Join(dir, nodeFileName), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := Claim(dir, 1); err == nil || hint.Of(err) == "" {
		t.Errorf("a mark that is not ours: %v", err)
	}
}

func TestSlowDiskIsRefused(t *testing.T) {
	dir := t.TempDir()
	if _, err := CheckDisk(dir, time.Minute); err != nil {
		t.Error(err)
	}
	if _, err := CheckDisk(dir, 0); err == nil || hint.Of(err) == "" {
		t.Errorf("a disk slower than the limit: %v", err)
	}
	if left, _ := os.ReadDir(dir); len(left) != 0 {
		t.Errorf("the probe stays: %v", left)
	}
}
