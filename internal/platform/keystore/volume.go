package keystore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/vfs"
)

// ProbeName is the file in a key directory that CheckVolume overwrites. It holds only zeros.
const ProbeName = "phxsql-probe"

const (
	probeSize = 512
	// spareBytes and spareFiles must be free in addition to the size of a keyring.
	spareBytes = 32 << 10
	spareFiles = 4
)

// CheckVolume returns an error unless the key directory can take a new master key, and a new version of the
// given file, which need not exist. It blocks as long as a durable write takes.
func (s *Store) CheckVolume(ctx context.Context, keyring string) error {
	dir := s.state.Load().KeyDir
	for _, d := range []string{dir, filepath.Dir(keyring)} {
		if err := unix.Access(d, unix.W_OK|unix.X_OK); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("%s is read-only: %w", d, err)
		}
	}
	needed := uint64(spareBytes)
	if info, err := os.Stat(keyring); err == nil {
		needed += uint64(info.Size())
	}
	if err := checkSpace(dir, needed); err != nil {
		return err
	}
	return writeProbe(ctx, filepath.Join(dir, ProbeName))
}

func checkSpace(dir string, needed uint64) error {
	size, free, err := vfs.Volume(dir)
	if err != nil {
		return err
	}
	if size > 0 && uint64(free) < needed { // some file systems report no size
		return fmt.Errorf("the volume of %s is full: %d KiB are free, and %d KiB are needed", dir, free>>10, needed>>10)
	}
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) == nil && st.Files > 0 && st.Ffree < spareFiles {
		return fmt.Errorf("the volume of %s is full: it has %d free inodes", dir, st.Ffree)
	}
	return nil
}

// writeProbe writes in a child process. A process cannot exit while one of its threads waits for a hanging volume, so
// a write of its own would keep the node from restarting.
func writeProbe(ctx context.Context, path string) error {
	cmd := exec.CommandContext(ctx, "dd", "if=/dev/zero", "of="+path, fmt.Sprint("bs=", probeSize), "count=1", "conv=notrunc,fsync")
	cmd.Env = []string{"LC_ALL=C"}
	output, err := cmd.CombinedOutput()
	if exit, failed := errors.AsType[*exec.ExitError](err); failed && exit.Exited() {
		reason, _, _ := strings.Cut(string(output), "\n")
		return fmt.Errorf("a test write has failed: %s", strings.TrimPrefix(reason, "dd: "))
	}
	if err != nil && ctx.Err() == nil { // dd is missing or was killed, which says nothing about the volume
		return datadir.WriteFile(path, make([]byte, probeSize))
	}
	return err
}
