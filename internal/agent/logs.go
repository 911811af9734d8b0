package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// rotateEvery is how often the sizes of mysqld's log files are checked.
const rotateEvery = 5 * time.Second

// rotateLogs limits the size of mysqld's log files until ctx is canceled. It reports only repeated
// failures, because the server may stop at any time.
func rotateLogs(ctx context.Context, db *localServer, limit int64) {
	failures := 0
	for range retry.Every(ctx, rotateEvery) {
		if !db.Running() {
			continue
		}
		if err := db.Logs.Rotate(ctx, limit); err == nil {
			failures = 0
		} else if failures++; failures == 3 {
			db.log.Warn("log files are not rotated", telemetry.KeyError, err)
		}
	}
}
