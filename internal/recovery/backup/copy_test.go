package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestStagingDirectoryIsCheckedAndUsed(t *testing.T) {
	mount := filepath.Join(t.TempDir(), "mnt")
	var size int64
	b := New(Options{Size: func() (int64, error) { return size, nil },
		Server: downServer{filepath.Join(t.TempDir(), "mysqld")}, StagingDir: filepath.Join(mount, "node")})
	if err := b.checkSpace(); err == nil || !strings.Contains(err.Error(), "backup.staging_dir") {
		t.Errorf("without the directory: %v", err)
	}
	if err := os.Mkdir(mount, 0o750); err != nil {
		t.Fatal(err)
	}
	size = 1 << 60
	if err := b.checkSpace(); err == nil || !strings.Contains(err.Error(), mount) {
		t.Errorf("without space: %v", err)
	}
	if !strings.HasPrefix(b.cloneDir(), mount) || !strings.HasPrefix(b.testRestoreDir(), mount) {
		t.Errorf("staged in %s and %s", b.cloneDir(), b.testRestoreDir())
	}
}
