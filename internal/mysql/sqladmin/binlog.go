package sqladmin

import (
	"context"
	"fmt"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Binlog manages the server's binary log: whether writes are allowed, whether commits wait for an
// acknowledgement, and which transactions were logged.
type Binlog struct {
	*Client

	// switching is held by DisableSemiSync, and by a LocalWriter while it changes semi-sync and
	// super_read_only. It keeps their statements from interleaving.
	switching sync.Mutex

	mu sync.Mutex
	// readOnlyAt is the position at which the binary log ended when the current server process
	// became read-only.
	readOnlyAt binlogPosition
}

// ResetState clears the state that belongs to the previous server process.
func (b *Binlog) ResetState() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.readOnlyAt = binlogPosition{}
}

// Rotate starts a new binary log file, so that a replica that connects next gets its first events
// quickly. If a binlog dump begins at the start of a file, the server responds immediately. If the
// dump begins within a file, the server first reads all earlier events, at about 10 ms per MB.
func (b *Binlog) Rotate(ctx context.Context) error {
	return b.Exec(ctx, "rotate the binary log", "FLUSH LOCAL BINARY LOGS")
}

// previousGTIDs is the type of the event that normally follows the format description in each file.
const previousGTIDs = "Previous_gtids"

// RotateIfMisordered starts a new file if the current one has a transaction before its Previous_gtids event, because
// the server refuses a binlog dump by GTIDs from such a file. A starting server writes that event late, and
// can complete an interrupted ALTER TABLESPACE before it.
func (b *Binlog) RotateIfMisordered(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	status, err := table.FirstRecord(ctx, b.db, "SHOW BINARY LOG STATUS")
	if err != nil {
		return fmt.Errorf("read the name of the binary log: %w", err)
	}
	second, err := table.FirstRecord(ctx, b.db, "SHOW BINLOG EVENTS IN '"+status["file"]+"' LIMIT 1, 1")
	if err != nil {
		return fmt.Errorf("read binary log: %w", err)
	}
	if second["event_type"] == previousGTIDs {
		return nil
	}
	return b.Rotate(ctx)
}

// SetReadOnly sets or clears both super_read_only and read_only. Setting them blocks new writers,
// and waits until all pending commits have been acknowledged.
func (b *Binlog) SetReadOnly(ctx context.Context, on bool) error {
	if on {
		if err := b.Exec(ctx, "set super_read_only", "SET GLOBAL super_read_only = ON"); err != nil {
			return err
		}
		return b.recordReadOnlyPosition(ctx)
	}
	if err := b.Exec(ctx, "clear super_read_only", "SET GLOBAL read_only = OFF"); err != nil {
		return err
	}
	b.enforcePasswordPolicy(ctx)
	return nil
}
