package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// sizeCheckInterval is the pause between two checks for transactions that exceed
// flow.max_transaction_rows. A transaction escapes detection if it both exceeds the limit and
// commits between two checks.
const sizeCheckInterval = 100 * time.Millisecond

// refuseOversizedTransactions enforces flow.max_transaction_rows while this node is the master, until
// ctx is canceled.
func (a *Agent) refuseOversizedTransactions(ctx context.Context) {
	failing := false
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; {
		limit := a.settings.Now().Flow.MaxTransactionRows
		if limit == 0 {
			pause = time.Second
			continue
		}
		pause = sizeCheckInterval
		if !a.serves() {
			continue
		}
		limited, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
		err := a.proxy.RefuseOversized(limited, a.db.Sessions, limit)
		cancel()
		if err != nil && !failing && ctx.Err() == nil {
			a.log.Warn("size of transactions not checked", telemetry.KeyError, err)
		}
		failing = err != nil
	}
}
