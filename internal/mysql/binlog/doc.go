// Package binlog parses and builds the framing of MySQL binary log events. It iterates over events,
// decompresses transaction payloads, reads the events that delimit transactions, and builds the
// artificial events that a source sends or that start a binary log file.
//
// Events iterates over a slice, Reader pulls events from a stream, and Splitter takes a stream in chunks.
//
// It does not decode rows or statements. The bytes of a transaction pass through unchanged, with
// the CRC32 that the server wrote.
//
// Invariants: decoders never panic on any input, limit every allocation that depends on a size that
// they read, and return slices that alias an input slice. Every event that a builder appends ends
// with a correct CRC32.
//
// Layouts follow the MySQL source (libs/mysql/binlog/event) and the manual page "Event Structures".
package binlog

import "errors"

// ErrMalformed is wrapped by every error about an invalid event.
var ErrMalformed = errors.New("malformed binlog event")
