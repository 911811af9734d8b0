// Package backup writes a cluster's log and full backups to an archive. An elected member, the
// backup sender, does this work; see Election. Package archive defines the archive's format.
//
// If the backup target fails, hangs or is full, only the backups stop: the cluster keeps running
// and reports the problem. Restoring is the job of package restore.
//
// Invariants:
//
//   - A sender that fails gives way to a member that can do more of its work; see Ability.
//   - Archiving resumes at the end of the archived log, whichever node wrote that log. If this node
//     has already trimmed that position, the gap is reported and a new full backup starts
//     immediately.
//   - A member appends to a timeline only if the archived log matches the member's own log.
//     Otherwise it begins a new timeline, and leaves the earlier timelines unchanged.
//   - Small objects are deleted only after they have been merged into one object with the same keys.
//   - A full backup is valid only when the log that it needs is also archived.
package backup
