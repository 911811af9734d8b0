package undo

import (
	"context"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
)

// Limits of what is taken back at once: it is held in memory, and its rows stay locked meanwhile.
const (
	maxRows  = 100_000
	maxBytes = 64 << 20
)

// Collect reads the changes of transactions from the log, in its order. It refuses what is not
// there, and what holds more than changes of rows.
func Collect(ctx context.Context, j *journal.Journal, set *gtid.Set) ([]rowevent.Change, error) {
	var changes []rowevent.Change
	bytes := 0
	missing, err := rowsearch.Search(ctx, j, rowsearch.Query{GTIDs: set}, func(f rowsearch.Found) error {
		switch {
		case f.Note != "":
			return refuse(restoreHint, "%s cannot be read whole: %s", f.GTID, f.Note)
		case f.Change == nil && strings.HasPrefix(f.Statement, "XA "):
			return refuse(restoreHint, "%s is a part of an XA transaction, which cannot be undone", f.GTID)
		case f.Change == nil:
			return refuse(restoreHint, "%s is more than a change of rows, and cannot be undone: %.80s", f.GTID, f.Statement)
		case f.Change.Schema == "mysql":
			return refuse("", "%s has changed the server's own tables, and cannot be undone", f.GTID)
		}
		if bytes += f.Change.Size(); len(changes) == maxRows || bytes > maxBytes {
			return refuse(restoreHint, "the transactions have changed more than %d rows or %d MiB, which is the most that can be undone at once", maxRows, maxBytes>>20)
		}
		changes = append(changes, *f.Change)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !missing.Empty() {
		return nil, refuse(restoreHint, "the log does not have %s", missing)
	}
	return changes, nil
}
