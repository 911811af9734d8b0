// Package readers retains the log for registered binary log readers while they are disconnected.
//
// The list of readers is stored in the cluster's settings. Members announce the readers' positions
// to each other and store the last known positions on disk, so a reader can reconnect to any
// member, regardless of which member is the master. A position may be slightly stale, in which case
// more of the log is retained than necessary, never less.
//
// The package also remembers the last position of each CDC tool, registered or not, and which readers
// may read a log that lacks the rows that foreign keys change.
//
// Package binlogserver serves the readers, and package retention trims the log.
package readers
