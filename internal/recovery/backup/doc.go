// Package backup sends a cluster's log and copies of its data to an archive, from whichever node
// has the task. See package archive for what stands there.
//
// It decides neither who has the task nor what is restored. A target that refuses, hangs or is
// full stops nothing but the backup: the cluster goes on, and says so.
//
// Invariants:
//
//   - The log in the archive goes on where it ended, whoever wrote it. Where this node cannot go
//     on, because its own log begins later, the gap is named and a new copy follows at once.
//   - What many small objects hold is written as one before they go.
//   - A copy counts only when the log that it needs is in the archive, too.
package backup
