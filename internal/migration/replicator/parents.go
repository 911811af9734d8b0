package replicator

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/tabledef"
)

const (
	// parentsRetry is the interval between attempts to read a definition while the server still has
	// DDL to apply, or after a failure.
	parentsRetry   = 100 * time.Millisecond
	parentsTimeout = 2 * time.Second
)

// parentTables tells which tables are the parents of foreign keys at the stream's position.
type parentTables struct {
	ctx     context.Context
	replica tabledef.Replica // this node's server; nil if the events do not enter the log
	cache   tabledef.Cache
	// awaited is what the server must execute before its definitions are current: the last DDL, or at
	// first all of the log. It is empty once the server has done so.
	awaited string
	retryAt time.Time
}

// read returns the foreign keys that refer to a table, or nil if they cannot be read at once.
func (p *parentTables) read(name table.Name) *tabledef.Dependents {
	if p.replica == nil || time.Now().Before(p.retryAt) {
		return nil
	}
	if p.isCurrent() {
		found, err := p.cache.ReadDependents(tabledef.Query(p.ctx, p.replica, parentsTimeout), name)
		if err == nil {
			return found
		}
	}
	p.retryAt = time.Now().Add(parentsRetry)
	return nil
}

func (p *parentTables) isCurrent() bool {
	if p.awaited == "" {
		return true
	}
	done, err := p.replica.HasExecuted(p.ctx, p.awaited, time.Millisecond)
	if err != nil || !done {
		return false
	}
	p.awaited = ""
	return true
}

// noteStatement must be called for each statement that members will apply.
func (r *eventReader) noteStatement(event []byte) {
	if r.parents.cache.Invalidate(event) && r.txn.logGTID.GNO != 0 {
		r.parents.awaited = r.txn.logGTID.String()
	}
}

// mayBeParent reports whether a foreign key may refer to the table of a table map. Followers need
// to know that, but MySQL marks such a map only when it executes an SQL statement. A source that
// applies row events, as a replica or a member of a group does, logs them without the mark.
//
// In doubt, the result is true. That only prevents batches and the rewriting of tables without a
// key. Both need full metadata, so the foreign keys are not read for a source without it.
func (r *eventReader) mayBeParent(tableMap binlog.Event, name table.Name) bool {
	found := r.parents.cache.Dependents(name)
	if found == nil && rowevent.HasFullMetadata(tableMap) {
		found = r.parents.read(name)
	}
	return found == nil || len(found.Columns) > 0
}
