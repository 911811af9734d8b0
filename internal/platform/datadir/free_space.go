package datadir

import (
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/vfs"
)

// reserve is the space that must remain free in addition to the incoming data.
const reserve = 256 << 20

// CheckFreeSpace returns an error unless the directory's volume has space for the given number of
// bytes of MySQL data, plus a margin for mysqld's own writes. The parameter "next" is the error's
// hint, which tells the user what to do next.
func CheckFreeSpace(dir string, bytes int64, next string) error {
	_, free, err := vfs.Volume(dir)
	if err != nil {
		return fmt.Errorf("check free space for data: %w", err)
	}
	need := bytes + bytes/10 + reserve
	if free < need {
		return hint.Add(fmt.Errorf("the disk of %s does not have enough space for the data: %d MiB are free and %d MiB are needed",
			dir, free>>20, need>>20), next)
	}
	return nil
}

// Volume returns the size and the free space of a directory's volume in bytes, or zeros if they are
// unknown.
func Volume(dir string) (size, free int64) {
	size, free, _ = vfs.Volume(dir)
	return size, free
}

// FreeSpace returns the free space in bytes for a directory that need not exist yet, or 0 if it is unknown.
func FreeSpace(dir string) int64 {
	for {
		size, free := Volume(dir)
		if size > 0 || dir == filepath.Dir(dir) {
			return free
		}
		dir = filepath.Dir(dir)
	}
}

// ExistingPart returns a path, or its nearest ancestor that exists.
func ExistingPart(path string) string {
	for path != filepath.Dir(path) && unix.Access(path, unix.F_OK) != nil {
		path = filepath.Dir(path)
	}
	return path
}
