package source

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// TestLocksOnGTIDTable locks mysql.gtid_executed while the GTIDs of batches must be added. A server
// hangs if SET GLOBAL gtid_purged waits for such a lock.
func TestLocksOnGTIDTable(t *testing.T) {
	testenv.OnlyFull(t)
	b := newBatchRig(t)
	b.cached.Store(true)
	defer func() {
		if t.Failed() {
			must(t, b.follower.Kill()) // it may be unable to shut down
		}
	}()
	b.checkClientLocksGTIDTable()
	b.checkStatementsLockGTIDTable()

	// The server does not report a failure to write the table, so only a restart would reveal it.
	b.kill()
	b.compare()
}

// checkClientLocksGTIDTable takes the lock of mysqldump --lock-tables.
func (b *batchRig) checkClientLocksGTIDTable() {
	const waitsForTable = sqladmin.IsAgentSession + " AND state = 'Waiting for table metadata lock'"
	lockBeforeBatch := func() (end func()) {
		_, end = b.reader("LOCK TABLES mysql.gtid_executed READ")
		b.sendBatch()
		testenv.Eventually(b.t, "the agent waits for the table", func() bool { return len(b.sessions(waitsForTable)) > 0 })
		b.checkResponds()
		return end
	}

	end := lockBeforeBatch()
	end()
	b.catchUp()

	// A stop of replication ends the client.
	defer lockBeforeBatch()()
	must(b.t, b.follower.Replica.Stop(b.ctx, false))
	b.checkPrefix("after a stop")
	b.restartReplication()

	// So does the limit on the delay.
	defer lockBeforeBatch()()
	_, stop := b.endReaders()
	b.catchUp()
	stop()

	// FLUSH TABLES WITH READ LOCK holds the global read lock while it waits for the client.
	end = lockBeforeBatch()
	conn, unlock, err := b.follower.Session(b.ctx)
	must(b.t, err)
	defer unlock()
	flushed := make(chan error, 1)
	go func() {
		_, err := conn.ExecContext(b.ctx, "FLUSH TABLES WITH READ LOCK")
		flushed <- err
	}()
	testenv.Eventually(b.t, "the agent has waited for the global read lock", func() bool {
		// An attempt that began earlier delays the FLUSH until its timeout.
		for _, id := range b.sessions(waitsForTable) {
			must(b.t, b.follower.Sessions.End(b.ctx, uint64(id)))
		}
		b.checkResponds()
		return len(b.sessions("info LIKE '%FOR UPDATE' AND state = 'Waiting for global read lock' AND time > 0")) > 0
	})
	end()
	must(b.t, <-flushed)
	must(b.t, b.follower.Batches.Settle(b.ctx))
	b.checkPrefix("under the global read lock")
}

// checkStatementsLockGTIDTable replicates statements that lock the table. None may be sent while the
// GTIDs of an earlier batch are missing, even after a restart of the receiver.
func (b *batchRig) checkStatementsLockGTIDTable() {
	for _, statement := range []string{
		"OPTIMIZE TABLE mysql.gtid_executed",
		"ANALYZE TABLE mysql.gtid_executed",
		"ALTER TABLESPACE mysql AUTOEXTEND_SIZE = 4M", // unlike ENCRYPTION, this needs no keyring
	} {
		release := b.lock("LOCK TABLES b.marks READ")
		b.sendBatch()
		sent := b.source.Stats().Transactions
		b.master.exec(statement)
		b.drain()
		for range 2 {
			testenv.Eventually(b.t, "the source has reached the statement", func() bool {
				return b.source.Stats().Transactions > sent || b.follower.Batches.Ledger().WaiterArrived() == nil
			})
			dumps := b.source.Stats().Dumps
			b.reconnect()
			testenv.Eventually(b.t, "the receiver has reconnected", func() bool { return b.source.Stats().Dumps > dumps })
		}
		if b.source.Stats().Transactions > sent {
			b.t.Fatalf("%s was sent before the GTIDs of a batch were stored", statement)
		}
		b.insertMarks()
		release()
		b.catchUp()
	}
}

// sendBatch commits transactions as a backlog, and waits until the follower has received them in batches.
func (b *batchRig) sendBatch() {
	ledger := b.follower.Batches.Ledger()
	gathers := func() bool { return ledger.WaiterArrived() != nil }
	testenv.Eventually(b.t, "batches have resumed", gathers)
	must(b.t, b.follower.Exec(b.ctx, "stop the receiver", "STOP REPLICA IO_THREAD"))
	b.insertMarks()
	done := ledger.AddWaiter() // the source must not wait for a blocked applier
	must(b.t, b.follower.Exec(b.ctx, "start the receiver", "START REPLICA IO_THREAD USER = ? PASSWORD = ?", b.from.User, b.from.Password))
	testenv.Eventually(b.t, "the follower has received the log", func() bool {
		status, err := b.follower.Replica.Status(b.ctx)
		must(b.t, err)
		return strings.HasSuffix(status.Retrieved, fmt.Sprint(b.journal.Executed().Count()))
	})
	done()
	testenv.Eventually(b.t, "no caller waits for the applier", gathers)
	if ledger.Pending() == 0 {
		b.t.Fatal("no batch is pending")
	}
}

func (b *batchRig) insertMarks() {
	for range 60 {
		b.master.exec("INSERT INTO b.marks VALUES ()")
	}
	b.drain()
}

// sessions returns the follower's sessions that meet a condition on the process list.
func (b *batchRig) sessions(condition string) []uint32 {
	ids, err := b.follower.Sessions.Where(b.ctx, condition)
	must(b.t, err)
	return ids
}

// checkResponds checks that the follower accepts a connection, and that nothing blocks its GTID state.
func (b *batchRig) checkResponds() {
	if len(b.sessions("info LIKE 'SET GLOBAL gtid_purged%' AND "+sqladmin.WaitsForLock)) > 0 {
		b.t.Fatal("SET GLOBAL gtid_purged waits for a lock")
	}
	ctx, cancel := context.WithTimeout(b.ctx, sqladmin.QueryTimeout)
	defer cancel()
	must(b.t, b.follower.Greets(ctx))
}
