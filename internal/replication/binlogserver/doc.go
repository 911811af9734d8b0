// Package binlogserver serves the cluster's log to binary log readers, such as replicas and
// mysqlbinlog. The readers never see the binary log of the mysqld that they are connected to.
//
// Readers see the files and positions of journal.Files, so they can resume on any member. Values
// that are void or not chosen are never sent, and each transaction appears once. A transaction is
// sent only after the local mysqld has executed it. Events keep their size; beyond small
// corrections, they are converted only for the server that the cluster was migrated from; see
// FormerSource.
//
// The package does not listen on a port. A proxy session passes it the commands for which
// Server.Takes returns true. The reader's privileges and variables come from that session's
// connection to mysqld.
package binlogserver
