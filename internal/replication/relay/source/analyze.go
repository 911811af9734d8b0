package source

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// analyze does the part of an ANALYZE TABLE that a read-only server skips. The statement is still sent afterward, so
// the replica has its GTID only when it has its effects. A failure does not stop replication, since no row depends on it.
func (d *dump) analyze(t *transaction) error {
	if d.s.o.Analyze == nil || !t.statement {
		return nil
	}
	q, ok := queryevent.Parse(binlog.AfterGTID(t.events))
	if !ok || !q.DDL().Is(ddl.Analyze, ddl.Table) {
		return nil
	}
	failed, err := d.withHeartbeats(func(ctx context.Context, executed string) error { return d.s.o.Analyze(ctx, executed, q) })
	if err == nil && failed != nil {
		d.s.logger.Warn("histograms_not_updated", telemetry.KeyError, failed, telemetry.KeyHint, "a follower copies them from the master later")
	}
	return err
}
