package mysqld

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// reliableSyncfs lists the file systems on which syncfs(2) makes all files and directory entries
// durable.
var reliableSyncfs = map[int64]bool{
	unix.EXT4_SUPER_MAGIC:  true, // also ext2 and ext3
	unix.XFS_SUPER_MAGIC:   true,
	unix.BTRFS_SUPER_MAGIC: true,
}

// childAttributes returns the attributes of a server's process; see spawn.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
}
