package datadir

import (
	"errors"
	"path/filepath"
	"testing"
)

// A node must not start on a partial restore.
func TestPartlyRestoredDataDirIsRejected(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	if err := Claim(dir, 1); err != nil || Restoring(dir) {
		t.Fatal(err)
	}
	if err := BeginRestore(dir); err != nil {
		t.Fatal(err)
	}
	if err := Claim(dir, 1); !errors.Is(err, ErrRestoring) {
		t.Errorf("it was claimed: %v", err)
	}
	if err := EndRestore(dir); err != nil {
		t.Fatal(err)
	}
	if err := Claim(dir, 1); err != nil {
		t.Error(err)
	}
}
