package sqladmin

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// A read-only server still writes some statements, such as FLUSH STATUS, to its binary log. Such a
// commit would wait for an acknowledgement that never arrives, and block replication. Semi-sync is
// therefore disabled while super_read_only is set, and enabled before that variable is cleared.

const semiSyncOn = "SET GLOBAL rpl_semi_sync_source_enabled = ON"

// semiSyncOff is a statement that disables semi-sync, but only if the server is read-only when the
// statement executes. The statement is therefore harmless even if its execution is delayed until
// the server is writable again.
const semiSyncOff = "SET GLOBAL rpl_semi_sync_source_enabled = IF(@@GLOBAL.super_read_only AND @@GLOBAL.read_only, 0, 1)"

// DisableSemiSync stops commits from waiting for acknowledgements. The server must be read-only. No
// commit may be waiting whose transaction might be missing from the replicated log, because
// disabling semi-sync would complete that commit.
func (b *Binlog) DisableSemiSync(ctx context.Context) error {
	b.switching.Lock()
	defer b.switching.Unlock()
	return b.Exec(ctx, "switch semi-synchronous replication off", semiSyncOff)
}

// EnableSemiSync makes every later commit wait for its acknowledgement.
func (b *Binlog) EnableSemiSync(ctx context.Context) error {
	if err := b.Exec(ctx, "switch semi-synchronous replication on", semiSyncOn); err != nil {
		return err
	}
	return b.CheckSemiSync(ctx)
}

// CheckSemiSync checks that semi-sync is enabled. It returns an error if commits do not wait for
// acknowledgements.
func (b *Binlog) CheckSemiSync(ctx context.Context) error {
	var on bool
	if err := b.QueryRow(ctx, "read rpl_semi_sync_source_enabled", "SELECT @@GLOBAL.rpl_semi_sync_source_enabled", &on); err != nil {
		return err
	}
	if !on {
		return errors.New("commits do not wait for acknowledgements")
	}
	return nil
}

// SemiSync holds the server's semi-sync status counters.
type SemiSync struct {
	Clients int64 // attached replicas
	Waiting int64 // sessions that wait for an acknowledgement
	Yes     int64 // commits that were acknowledged
	No      int64 // commits that completed without an acknowledgement; must always be 0
}

// SemiSync reads the server's semi-sync counters.
func (b *Binlog) SemiSync(ctx context.Context) (SemiSync, error) {
	ctx, cancel := context.WithTimeout(ctx, QueryTimeout)
	defer cancel()
	rows, err := table.Strings(ctx, b.db, "SHOW GLOBAL STATUS LIKE 'Rpl\\_semi\\_sync\\_source\\_%'")
	if err != nil {
		return SemiSync{}, fmt.Errorf("read semi-sync status: %w", err)
	}
	var out SemiSync
	fields := map[string]*int64{
		"Rpl_semi_sync_source_clients":       &out.Clients,
		"Rpl_semi_sync_source_wait_sessions": &out.Waiting,
		"Rpl_semi_sync_source_yes_tx":        &out.Yes,
		"Rpl_semi_sync_source_no_tx":         &out.No,
	}
	for _, row := range rows {
		name, value := row[0], row[1]
		if dst := fields[name]; dst != nil {
			if _, err := fmt.Sscan(value, dst); err != nil {
				return SemiSync{}, fmt.Errorf("read semi-sync status %s: %w", name, err)
			}
		}
	}
	return out, nil
}
