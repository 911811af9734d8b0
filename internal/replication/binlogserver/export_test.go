package binlogserver

import (
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Chosen exports the in-memory log for the tests that use real readers.
type Chosen = chosen

// NewLog returns an empty log.
func NewLog() *Chosen { return newLog() }

// Master starts the epoch of another master.
func (l *chosen) Master() { l.master() }

// Commit appends a transaction to the log. If the chunk size is not 0, the transaction is split
// into chunks of that size.
func (l *chosen) Commit(t entry.Txn, events []byte, chunk int) { l.put(t, events, chunk) }

// TrimAll marks the whole log as trimmed.
func (l *chosen) TrimAll() { l.trimmed.Store(uint64(l.Chosen())) }

// BeginFile starts an empty binary log file by changing the setting journal.FilesKey.
func (l *chosen) BeginFile(number uint64) error {
	c, err := journal.FilesKey.Change("test", number)
	if err != nil {
		return err
	}
	v := entry.Value{Kind: entry.Settings, Epoch: l.epoch, Node: 1}
	if v.Events, err = c.Encode(); err == nil {
		l.add(v.Encode())
	}
	return err
}
