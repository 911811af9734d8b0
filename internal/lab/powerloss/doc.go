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
// With a source of randomness, Cut preserves some unsynced data: individual sectors of 512 bytes,
// and a prefix of the directory changes.
//
// Set makes a part of the disk full, slow or hung, or fails its syncs. As with a real disk, a
// process that waits for a hung disk cannot be killed until the disk responds or is cut.
//
// Limits: timestamps, owners and permissions always survive. Writes through a shared mapping count
// from when the kernel writes them back. The package needs root and /dev/fuse.
package powerloss
