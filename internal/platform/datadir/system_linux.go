package datadir

import (
	"os"

	"golang.org/x/sys/unix"
)

const renameExchange = unix.RENAME_EXCHANGE

func renameWithFlags(from, to string, flags uint) error {
	return unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, flags)
}

func syncData(f *os.File) error { return unix.Fdatasync(int(f.Fd())) }

func syncFileSystem(f *os.File) error { return unix.Syncfs(int(f.Fd())) }

func startWriteBack(f *os.File) {
	_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
}

// InMemory reports whether a file is on a file system without a disk.
func InMemory(path string) bool {
	var st unix.Statfs_t
	return unix.Statfs(path, &st) == nil && (st.Type == unix.TMPFS_MAGIC || st.Type == unix.RAMFS_MAGIC)
}
