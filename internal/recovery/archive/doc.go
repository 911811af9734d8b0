// Package archive implements the external storage for point-in-time recovery: full backups, and the
// replicated log without gaps. It defines stores, object names and formats. Package backup decides
// which node writes the archive and when, and package restore reads the archive.
//
// Any member can write the archive. Paxos chooses one value for each instance (log position), so
// the log is identical on all members. Objects are named after the instances that they contain, and
// concurrent writers therefore write the same content. A writer lists the store to learn where the
// next object must begin.
//
// An instance can get a second value only if the cluster's disks are reverted to a snapshot or
// copied. To detect this, writers and readers compare fingerprints of the log (see Anchor). A
// history that has diverged gets an archive of its own (see Timeline).
//
// Invariants:
//
//   - An object is either complete or absent. A reader detects truncation or modification before
//     it accepts the object's last byte.
//   - A reader of the log gets each instance once and in order, or an error that identifies the
//     gap.
//   - Backups and log objects are not overwritten, so a point in time stays restorable with the keys
//     that it first needed; see KeyHistory. A store may refuse to overwrite or delete any object.
//   - Nothing that a retained full backup needs is deleted; see Archive.Sweep.
//   - Object names contain only instances, times, sizes and fingerprints of public keys. User data
//     and accounts are only in the contents, which are encrypted for keys that the cluster does
//     not have.
package archive
