// Package rowevent reads the rows that transactions of MySQL's binary log have changed, and finds
// some of them in the cluster's log.
//
// It decodes table maps and row events of every column type, as a server writes them with
// binlog_row_metadata=FULL. What an older event does not hold is not guessed: names of columns are
// @1, @2 and so on then, and an image says which columns it has.
//
// Invariants: a decoder never panics on any bytes and never allocates by a size that it read.
//
// Layouts follow the MySQL source (libs/mysql/binlog/event, sql/log_event.cc) and the manual pages
// "Event Structures" and "Date and Time Data Type Representation".
package rowevent
