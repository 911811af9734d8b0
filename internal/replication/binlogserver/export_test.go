package binlogserver

import "github.com/phxsql/phxsql/internal/replication/entry"

// Chosen is the log in memory, for the tests with real readers.
type Chosen = chosen

// NewLog returns an empty log.
func NewLog() *Chosen { return newLog() }

// Master begins the mastership of another server.
func (l *chosen) Master() { l.master() }

// Commit puts a transaction into the log, in chunks of a size if that is not 0.
func (l *chosen) Commit(t entry.Txn, events []byte, chunk int) { l.put(t, events, chunk) }
