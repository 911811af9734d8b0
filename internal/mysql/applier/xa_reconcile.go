package applier

import (
	"context"
	"database/sql"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ErrPreparedLost means that the server had lost prepared XA transactions. The server has been
// killed, so that replication delivers these transactions again after the restart.
var ErrPreparedLost = errors.New("prepared XA transactions were rolled back; mysqld restarts to receive them again")

// ReconcilePrepared makes the server's prepared XA transactions agree with the replicated log. It
// is needed on a former master and on its clones. The given map contains the GTID of each XA
// PREPARE in the log, by XA identifier. The server must be read-only, and its applier must be
// stopped.
//
// ReconcilePrepared handles two cases. First, a prepared transaction that changed nothing is not in
// the log, so no XA COMMIT or XA ROLLBACK would ever release its locks. ReconcilePrepared rolls it
// back.
//
// Second, if prepared transactions have different format IDs in their XIDs, crash recovery can roll
// some of them back but keep their GTIDs; see binlog.PreparedFile. ReconcilePrepared deletes these
// GTIDs from mysql.gtid_executed, so that replication delivers the transactions again. The server
// reads that table only at startup, so ReconcilePrepared then kills the server.
func (s *Controls) ReconcilePrepared(ctx context.Context, logged map[string]gtid.GTID) error {
	prepared, err := s.Prepared(ctx)
	if err != nil {
		return err
	}
	lost := maps.Clone(logged)
	var statements []string
	for _, x := range prepared {
		if _, ok := logged[x.String()]; !ok {
			statements = append(statements, "XA ROLLBACK "+x.String())
		}
		delete(lost, x.String())
	}
	if len(statements)+len(lost) == 0 {
		return nil
	}
	s.Logger().Warn("prepared XA transactions differ from the log", "without_changes", len(statements), "lost", len(lost))
	if len(lost) > 0 {
		statements = append(statements, removeGTIDs(lost)...)
	}
	s.Life.Work.Lock()
	defer s.Life.Work.Unlock()
	if err := s.Local.Write(ctx, func(conn *sql.Conn) error { return table.Exec(ctx, conn, statements...) }); err != nil {
		return fmt.Errorf("reconcile prepared XA transactions: %w", err)
	}
	if len(lost) > 0 {
		return errors.Join(ErrPreparedLost, s.Life.Kill())
	}
	return nil
}

// removeGTIDs returns statements that remove GTIDs from mysql.gtid_executed. The statements work
// even if that table has overlapping intervals.
func removeGTIDs(gtids map[string]gtid.GTID) []string {
	// Rotating the binary log makes InnoDB move the GTIDs from its undo logs to
	// mysql.gtid_executed.
	statements := []string{"FLUSH NO_WRITE_TO_BINLOG BINARY LOGS", "BEGIN"}
	for _, g := range gtids {
		containing := fmt.Sprintf(" WHERE source_uuid = '%s' AND gtid_tag = '%s' AND %d BETWEEN interval_start AND interval_end", g.UUID, g.Tag, g.GNO)
		statements = append(statements,
			fmt.Sprintf("INSERT INTO mysql.gtid_executed (source_uuid, gtid_tag, interval_start, interval_end)"+
				" SELECT * FROM (SELECT source_uuid, gtid_tag, %d, interval_end AS last FROM mysql.gtid_executed%s AND interval_end > %d) AS later"+
				" ON DUPLICATE KEY UPDATE interval_end = GREATEST(interval_end, later.last)", g.GNO+1, containing, g.GNO),
			fmt.Sprintf("DELETE FROM mysql.gtid_executed%s AND interval_start = %d", containing, g.GNO),
			fmt.Sprintf("UPDATE mysql.gtid_executed SET interval_end = %d%s", g.GNO-1, containing))
	}
	return append(statements, "COMMIT")
}

// WaitsForPrepared reports whether the applier waits for a lock that a prepared XA transaction
// holds. The applier would wait forever, because the XA COMMIT or XA ROLLBACK comes later in the
// log. This can happen because a replica may hold more locks than the master did. In a table
// without a key, a replica locks every row that it scans. A replica also keeps the transaction's
// metadata locks on tables that the transaction has not changed, whereas a master releases those
// locks when it restarts.
func (s *Controls) WaitsForPrepared(ctx context.Context) (bool, error) {
	if prepared, err := s.Prepared(ctx); err != nil || len(prepared) == 0 {
		return false, err
	}
	processes, err := s.Sessions.Processes(ctx)
	if err != nil {
		return false, err
	}
	c, err := s.Blockers.Contention(ctx, processes)
	isApplier := func(id uint32) bool { return processes[id].User == "system user" }
	isSession := func(id uint32) bool { return id != 0 && !isApplier(id) }
	for id, w := range c.Waits {
		switch {
		case !isApplier(id):
		case w.Lock == diagnostics.RowLock && slices.Contains(w.Blockers, 0):
			return true, nil
		// The applier waits for a metadata lock that no client holds. If the blocker seems to be
		// another worker, it is really a prepared transaction, whose locks the server shows under
		// the worker that applied it. A worker itself never blocks DDL, because DDL is not applied
		// in parallel with other transactions. A wait without an object has unknown blockers.
		case w.Lock == diagnostics.MetadataLock && w.Object != "" && !slices.ContainsFunc(w.Blockers, isSession):
			return true, nil
		}
	}
	return false, err
}

// EvictPrepared rolls back the prepared XA transactions on this replica only, to release their
// locks. Replication delivers these transactions again only after the server restarts. The server
// must therefore be restarted before a promotion. It must also be restarted as soon as the applier
// fails at the XA COMMIT or XA ROLLBACK of one of these transactions.
func (s *Controls) EvictPrepared(ctx context.Context) error {
	if !s.Life.Work.TryLock() {
		return sqladmin.ErrBusy
	}
	defer s.Life.Work.Unlock()
	prepared, err := s.Prepared(ctx)
	if err != nil || len(prepared) == 0 {
		return err
	}
	// Roll nothing back if the applier has stopped, because the server may become the master at any time.
	if st, err := s.Replica.Status(ctx); err != nil || !st.SQL {
		return err
	}
	return s.Local.Write(ctx, func(conn *sql.Conn) error {
		s.Logger().Warn("prepared XA transactions block replication; mysqld will restart to receive them again (hint: give their tables a primary key)")
		s.evicted.Store(true)
		for _, x := range prepared {
			if _, err := conn.ExecContext(ctx, "XA ROLLBACK "+x.String()); err != nil && !wire.HasCode(err, wire.CodeUnknownXID) {
				return fmt.Errorf("roll back prepared XA transaction %v: %w", x, err)
			}
		}
		return nil
	})
}

// Evicted reports whether EvictPrepared has rolled anything back since the server started.
func (s *Controls) Evicted() bool { return s.evicted.Load() }

// Prepared returns the IDs of the prepared XA transactions.
func (s *Controls) Prepared(ctx context.Context) ([]binlog.XAID, error) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	var list []binlog.XAID
	err := table.Each(ctx, s.DB(), "XA RECOVER CONVERT XID", nil, func(rows *sql.Rows) error {
		var format int64
		var global, branch int
		var text string
		if err := rows.Scan(&format, &global, &branch, &text); err != nil {
			return err
		}
		data, err := hex.DecodeString(strings.TrimPrefix(text, "0x"))
		if err != nil || global < 0 || branch < 0 || global+branch != len(data) {
			return fmt.Errorf("%q of %d and %d bytes cannot be read", text, global, branch)
		}
		list = append(list, binlog.XAID{Format: int32(format), Global: string(data[:global]), Branch: string(data[global:])})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list prepared transactions: %w", err)
	}
	return list, nil
}
