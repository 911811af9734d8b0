// Package queryevent interprets and builds the query events of the MySQL binary log. It recognizes
// XA transactions and DDL on stored routines and scheduled events, corrects the character set of
// server-generated statements, and builds empty transactions.
//
// It is not a SQL parser: it reads only as much of a statement as it needs. Truncated or malformed
// input never causes a panic. Row events are decoded by package rowevent.
package queryevent
