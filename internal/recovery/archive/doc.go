// Package archive implements the external storage for point-in-time recovery: full backups, and the
// replicated log without gaps. It defines stores, object names and formats. Package backup decides
// which node writes it and when, and package restore uses its contents.
//
// The chosen log is identical on all members, and an instance number identifies a value
// permanently. Objects are therefore named after the instances that they contain, and any member
// can write them: concurrent writers write the same content. The position of the next object is
// read from the store. Reverted or copied disks break that premise, so writers and readers verify
// content (see Anchor), and a history that differs gets an archive of its own (see Timeline).
//
// Invariants:
//
//   - An object is either complete or absent. Truncation or modification is detected before its
//     last byte is accepted.
//   - A reader of the log gets each instance once and in order, or an error that identifies the
//     gap.
//   - Nothing that a retained full backup needs is deleted; see Archive.Sweep.
//   - Names contain only instances, times and sizes. User data and accounts are in the contents,
//     encrypted for keys that the cluster does not have.
package archive
