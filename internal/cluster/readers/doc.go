// Package readers has the log kept for readers of the binary log that people have named, while
// they are away.
//
// Which ones stands in the settings of the cluster. How far each is, members tell each other; what
// they knew last stands on their disks. So a reader may come back anywhere, whoever is the master
// then. What is known here may be a little old, and then more is kept than is needed, never less.
//
// Package binlogserver serves the readers, and package retention trims the log.
package readers
