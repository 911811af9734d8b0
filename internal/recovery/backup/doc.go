// Package backup writes a cluster's log and full backups to an archive, from the node that is
// responsible for backups. Package archive defines the contents.
//
// It decides neither which node is responsible nor what is restored. A target that fails, hangs or
// is full stops only the backups: the cluster keeps running and reports the problem.
//
// Invariants:
//
//   - The archived log continues where it ended, whichever node wrote it. If this node's log begins
//     later, the gap is reported and a new full backup starts immediately.
//   - A member appends only to a timeline whose content its log continues. Otherwise it begins a new
//     timeline, and leaves the earlier ones unchanged.
//   - Small objects are merged into one before they are deleted.
//   - A full backup is valid only when the log that it needs is also archived.
package backup
