package relay

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// lookUpAfter is the number of batched statements for a table after which its definition is
	// read. By then, not merging the statements has cost about as much as the query.
	lookUpAfter = 16
	// lookUpTimeout limits how long that query can delay replication.
	lookUpTimeout = time.Second
	// lookUpPause is the pause after a query without a result, as a multiple of its duration.
	lookUpPause = 50
)

// plainTables remembers which of the replica's tables are plain; see rowevent.Merger.Add. It must be
// reset whenever a statement that may change a definition has been sent.
type plainTables struct {
	tables  map[table.Name]plainTable
	retryAt time.Time
}

type plainTable struct {
	known, plain bool
	statements   int // counted until the answer is known
}

// IsPlain reports whether a table is known to be plain. It never waits for the replica's applier,
// so the result is false while the replica still has DDL to apply.
func (d batchOutput) IsPlain(t *rowevent.Table) bool {
	p, name := &d.batcher.plain, table.Name{Schema: t.Schema, Name: t.Name}
	found := p.tables[name]
	if found.known {
		return found.plain
	}
	if found.statements++; found.statements >= lookUpAfter && !time.Now().Before(p.retryAt) {
		ctx, cancel := context.WithTimeout(d.ctx, lookUpTimeout)
		defer cancel()
		began := time.Now()
		var err error
		if found.plain, found.known, err = d.s.o.Batches.IsPlain(ctx, d.sentThroughDDL.String(), name); err != nil {
			d.s.logger.Debug("cannot read a table definition", telemetry.KeyName, name.String(), telemetry.KeyError, err)
		}
		if !found.known {
			p.retryAt = time.Now().Add(lookUpPause * time.Since(began))
		}
	}
	if p.tables == nil {
		p.tables = map[table.Name]plainTable{}
	}
	p.tables[name] = found
	return found.known && found.plain
}
