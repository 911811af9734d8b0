package undo

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// logReader reads to the current end of the log. Each call continues where the previous call ended.
type logReader interface {
	Read(ctx context.Context, v journal.Visitor) error
}

// logCursor reads the log, and passes the decoded events to a rowevent.Handler. Each handler embeds
// a logCursor.
type logCursor struct {
	reader  logReader
	decoder *rowevent.Decoder
	filter  func(*rowevent.Table) bool // see rowevent.Decoder.Filter
	current gtid.GTID
	seen    gtid.Set
}

func (c *logCursor) read(ctx context.Context, h rowevent.Handler) error {
	c.decoder = rowevent.NewDecoder(h)
	c.decoder.Filter = c.filter
	defer c.decoder.Close()
	return c.reader.Read(ctx, c)
}

// require fails if a transaction of the set was not found in the log.
func (c *logCursor) require(set *gtid.Set) error {
	if missing := set.Minus(&c.seen); !missing.Empty() {
		return needsRestore("the log does not contain %s", missing)
	}
	return nil
}

// Begin implements rowevent.Handler.
func (c *logCursor) Begin(time.Time) bool { return true }

// File implements journal.Visitor.
func (c *logCursor) File(journal.Files) error { return nil }

// Transaction implements journal.Visitor.
func (c *logCursor) Transaction(t *entry.Txn, _ journal.Position) (bool, error) {
	c.current = t.GTID
	c.seen.Add(t.GTID)
	c.decoder.Begin()
	return true, nil
}

// Events implements journal.Visitor.
func (c *logCursor) Events(b []byte) error {
	err := c.decoder.Write(b)
	if errors.Is(err, rowevent.ErrTooLarge) {
		return needsRestore("%s cannot be read: %w", c.current, err)
	}
	return err
}

// Committed implements journal.Visitor.
func (c *logCursor) Committed(*entry.Txn) error { return nil }
