// Package restore makes a new cluster of one node from an archive: a copy of the data, and the log
// up to a moment on top of it, with the very source and journal that followers replicate from. It
// also brings single tables of a moment into a cluster that runs.
//
// Invariants:
//
//   - What the new cluster holds is exactly what counted in the log before the moment. If the
//     archive cannot give that, nothing is founded.
//   - A table that is brought into a running cluster has its name only when it is whole, and never
//     that of another one.
//   - A folder with data of a node is never touched. One in which a restore was interrupted is
//     emptied, and the restore begins anew.
package restore
