// Package rowevent decodes and encodes the row events of the MySQL binary log. It converts a logged
// value if its column has since been altered. For replicas, it rewrites two kinds of change:
// foreign key cascades, and changes to tables without a key.
//
// It decodes table maps and rows of every column type, as written with binlog_row_metadata=FULL.
// Missing metadata is not guessed: columns are then named @1, @2 and so on, and a row image reports
// which columns it contains. Package rowsearch applies the decoder to the replicated log.
//
// Invariants: no input causes a panic, and no allocation is sized by a length field of the input.
//
// Layouts follow the MySQL source (libs/mysql/binlog/event, sql/log_event.cc) and the manual pages
// "Event Structures" and "Date and Time Data Type Representation".
package rowevent
