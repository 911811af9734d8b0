package diskcopy

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// A member in maintenance is a natural source of a disk snapshot.
func TestForkIsNotInMaintenance(t *testing.T) {
	d := &disk{peer: "copy:3308"}
	d.cfg.Node.DataDir = t.TempDir()
	file := filepath.Join(d.cfg.Node.DataDir, "maintenance.json")
	if err := errors.Join(os.WriteFile(file, []byte("{}"), 0o600), d.completeFork(pendingFork{})); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the file is not removed: %v", err)
	}
}
