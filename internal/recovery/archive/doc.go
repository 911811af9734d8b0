// Package archive implements the external storage for point-in-time recovery: full backups, and the
// replicated log without gaps. It defines stores, object names and formats. Package backup decides
// which node writes the archive and when, and package restore reads the archive.
//
// The chosen log is identical on all members, and an instance number identifies a value
// permanently. Objects are therefore named after the instances that they contain, and any member
// can write them: concurrent writers write the same content. A writer reads from the store where
// the next object must begin.
//
// If disks are reverted or copied, however, an instance can get a different value. Writers and
// readers therefore verify content (see Anchor), and a history that differs gets an archive of its
// own (see Timeline).
//
// Invariants:
//
//   - An object is either complete or absent. A reader detects truncation or modification before
//     it accepts the object's last byte.
//   - A reader of the log gets each instance once and in order, or an error that identifies the
//     gap.
//   - Nothing that a retained full backup needs is deleted; see Archive.Sweep.
//   - Object names contain only instances, times and sizes. User data and accounts are only in the
//     contents, which are encrypted for keys that the cluster does not have.
package archive
