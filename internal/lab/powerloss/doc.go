// Package powerloss is a file system for drills that simulates power loss by discarding unsynced
// writes.
//
// A Disk is mounted on a node's data directory. Writes are visible to all processes, as on any
// disk. Cut simulates a power failure, after which:
//
//   - a file has the contents and size of its last fsync or fdatasync;
//   - a directory has the entries of its last fsync. A rename is atomic. With Options.Journal, a
//     sync of any file or directory makes all earlier directory changes durable, as ext4 and XFS
//     do.
//
// If Cut is given a random generator, some unsynced data survives: individual sectors of 512 bytes,
// and the directory changes up to a random point.
//
// Disk.Set injects a fault into a part of the disk: the part becomes full, slow or hung, or its
// syncs fail. As with a real disk, a process that waits for a hung disk cannot be killed until the
// disk responds or Cut is called.
//
// Limits: timestamps, owners and permissions always survive. The disk sees a write through a shared
// memory mapping only when the kernel writes the page back. The package needs root and /dev/fuse.
package powerloss
