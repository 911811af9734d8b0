package sqladmin

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// ServerID returns the server_id of the server's own transactions.
func (i *Inspector) ServerID() uint32 { return i.cfg.ServerID }

// LockConflicts returns the number of deadlocks and lock wait timeouts in InnoDB.
func (i *Inspector) LockConflicts(ctx context.Context) (count uint64, err error) {
	var enabled bool
	err = i.QueryRow(ctx, "count lock conflicts", `SELECT SUM(count), MIN(status = 'enabled') FROM information_schema.innodb_metrics
		WHERE name IN ('lock_deadlocks', 'lock_timeouts')`, &count, &enabled)
	if err == nil && !enabled {
		err = errors.New("count lock conflicts: the counters are disabled")
	}
	return count, err
}

// UndoRecords returns the number of undo log records of a connection that is waiting in its commit.
// It reads SHOW ENGINE INNODB STATUS, because the number in INNODB_TRX can be arbitrarily stale.
func (i *Inspector) UndoRecords(ctx context.Context, connection uint32) (int, error) {
	status, err := i.innodbStatus(ctx)
	if err != nil {
		return 0, err
	}
	_, list, complete := strings.Cut(status, transactionsHeading)
	for _, match := range listedTransaction.FindAllStringSubmatch(list, -1) {
		if match[1] != "" && match[2] == strconv.FormatUint(uint64(connection), 10) {
			return strconv.Atoi(match[1])
		}
	}
	if !complete || strings.Contains(list, "\n... truncated...\n") || !strings.Contains(list, "\nEND OF INNODB MONITOR OUTPUT\n") {
		return 0, errors.New("read the InnoDB status: the list of transactions is truncated")
	}
	// The InnoDB status lists no undo log records for the session. Either the transaction has
	// changed nothing, or it has already ended. Return zero only in the first case, in which the
	// session is still committing.
	var commits bool
	err = i.QueryRow(ctx, "read the process list", fmt.Sprintf(`SELECT COUNT(*) > 0 FROM information_schema.processlist
		WHERE id = %d AND state RLIKE '%s'`, connection, committingState), &commits)
	if err == nil && !commits {
		err = fmt.Errorf("read the InnoDB status: connection %d is not committing", connection)
	}
	return 0, err
}
