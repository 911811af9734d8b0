package datadir

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// reserve is what must stay free on a disk besides what comes.
const reserve = 256 << 20

// CheckRoom refuses to bring so many bytes of a server's data to the disk of a folder if they, and
// what the server writes besides, have no room there. Next says what a person can do.
func CheckRoom(dir string, bytes int64, next string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return fmt.Errorf("check free space for data: %w", err)
	}
	free, need := int64(st.Bavail)*st.Bsize, bytes+bytes/10+reserve
	if free < need {
		return hint.Add(fmt.Errorf("the disk of %s does not have enough space for the data: %d MiB are free and %d MiB are needed", dir, free>>20, need>>20), next)
	}
	return nil
}

// Volume returns the size and the free space of a directory's volume in bytes, or zeros if they are
// unknown.
func Volume(dir string) (size, free int64) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0, 0
	}
	return int64(st.Blocks) * st.Bsize, int64(st.Bavail) * st.Bsize
}
