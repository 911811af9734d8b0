// Package innodb translates between the pages of a tablespace file and the key ranges that they
// hold. Two servers store the same rows on different pages, so page numbers cannot tell one server
// which rows are in another server's buffer pool. Key ranges can.
//
// The package reads the non-leaf pages of a running server's files, without locks and without table
// definitions. A page can be outdated or torn, and the layout of its records is inferred. Results
// are therefore only hints: they may select pages to prefetch, and must not affect data.
//
// Only B-trees in the COMPACT and DYNAMIC row formats are translated, and only if they are neither
// compressed nor encrypted.
//
// For encryption at rest, the package also finds the unencrypted parts of InnoDB's files. An Editor
// erases those of the redo log and the change buffer. It is the only writer in this package.
package innodb
