package binlogserver

import "github.com/phxsql/phxsql/internal/replication/entry"

// Chosen exports the in-memory log for the tests that use real readers.
type Chosen = chosen

// NewLog returns an empty log.
func NewLog() *Chosen { return newLog() }

// Master starts the epoch of another master.
func (l *chosen) Master() { l.master() }

// Commit appends a transaction to the log. If the chunk size is not 0, the transaction is split
// into chunks of that size.
func (l *chosen) Commit(t entry.Txn, events []byte, chunk int) { l.put(t, events, chunk) }

// TrimAll lets the whole log count as trimmed.
func (l *chosen) TrimAll() { l.trimmed.Store(uint64(l.Chosen())) }
