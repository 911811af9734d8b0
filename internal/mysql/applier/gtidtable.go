package applier

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// lockForWrite takes the metadata lock of a writer on mysql.gtid_executed. A read-only server then
	// refuses the statement, but the transaction keeps the lock.
	lockForWrite = "SELECT 1 FROM mysql.gtid_executed WHERE FALSE FOR UPDATE"
	// locksGTIDTable is the SQL condition for the session that executes lockForWrite.
	locksGTIDTable = "(" + sqladmin.IsAgentSession + " AND info = '" + lockForWrite + "')"
)

// addGTIDs adds a set to gtid_executed.
//
// SET GLOBAL gtid_purged opens mysql.gtid_executed while it holds mutexes that every commit and every new
// connection needs. If it waits for a metadata lock there, the server hangs. addGTIDs therefore waits for
// that lock in another session first, which then keeps out LOCK TABLES ... READ.
//
// That is not enough for an exclusive lock, because even a pending one blocks the statement. Only the applier
// requests those on a follower, and the source holds such statements back until no batch is pending.
func (b *Batches) addGTIDs(ctx context.Context, set *gtid.Set) error {
	unlock, err := b.lockGTIDTable(ctx)
	if err != nil {
		return fmt.Errorf("lock mysql.gtid_executed: %w", err)
	}
	defer unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sqladmin.QueryTimeout) // the lock must outlast the statement
	defer cancel()
	return b.replica.Exec(ctx, "add the GTIDs of batches", "SET GLOBAL gtid_purged = ?", "+"+set.String())
}

// lockGTIDTable waits up to QueryTimeout for the lock of lockForWrite. The global read lock makes that lock
// unavailable, although GTIDs must still be added. It is then enough that no session uses the table.
func (b *Batches) lockGTIDTable(ctx context.Context) (unlock func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	conn, err := b.replica.DB().Conn(ctx)
	if err != nil {
		return nil, err
	}
	var id uint64
	if err := conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&id); err != nil {
		reconnect.Discard(conn)
		return nil, err
	}
	result := make(chan error, 1)
	go func() {
		result <- sqladmin.IgnoreCode(table.Exec(ctx, conn, "BEGIN", lockForWrite), wire.CodePreventedByOption)
	}()
	for backoff := (retry.Backoff{Min: 10 * time.Millisecond, Max: 100 * time.Millisecond}); ; {
		select {
		case err := <-result:
			if err != nil {
				b.abandon(ctx, conn, id)
				return nil, err
			}
			return func() { rollBack(ctx, conn) }, nil
		case <-time.After(backoff.Next()):
		}
		if b.unusedUnderReadLock(ctx, id) {
			cancel()
			_ = <-result // the connection is abandoned, whatever the result
			b.abandon(ctx, conn, id)
			return func() {}, nil
		}
	}
}

// unusedUnderReadLock reports whether the given session waits for the global read lock, and no session has
// mysql.gtid_executed open.
func (b *Batches) unusedUnderReadLock(ctx context.Context, id uint64) bool {
	waiting, err := b.replica.blockers.Where(ctx, fmt.Sprintf("id = %d AND state = 'Waiting for global read lock'", id))
	if err != nil || len(waiting) == 0 {
		return false
	}
	row, err := table.FirstRecord(ctx, b.replica.DB(), "SHOW OPEN TABLES FROM mysql LIKE 'gtid_executed'")
	return err == nil && (row == nil || row["in_use"] == "0")
}

// abandon kills a session, because closing its connection does not end a wait for a metadata lock.
func (b *Batches) abandon(ctx context.Context, conn *sql.Conn, id uint64) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = b.replica.blockers.End(ctx, id) // fails only if the server is down or hangs
	reconnect.Discard(conn)
}

// rollBack ends the transaction of a connection, and returns the connection to its pool.
func rollBack(ctx context.Context, conn *sql.Conn) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sqladmin.QueryTimeout)
	defer cancel()
	if table.Exec(ctx, conn, "ROLLBACK") != nil {
		reconnect.Discard(conn)
		return
	}
	_ = conn.Close()
}
