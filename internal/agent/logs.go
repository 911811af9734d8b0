package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// rotateEvery is how often the sizes of mysqld's log files are checked.
const rotateEvery = 5 * time.Second

// logRotator limits the size of mysqld's log files, and removes password hashes from its error log.
type logRotator struct {
	db    *localServer
	limit int64 // in bytes
}

// Run rotates the files until ctx is canceled. It reports only repeated failures, because a single
// failure can simply mean that the server has stopped.
func (r logRotator) Run(ctx context.Context) {
	failures := 0
	for range retry.Every(ctx, rotateEvery) {
		if err := r.db.Logs.MaskHashes(); err != nil {
			r.db.log.Warn("password hashes in the error log are not masked", telemetry.KeyError, err)
		}
		if !r.db.Running() {
			continue
		}
		if err := r.db.Logs.Rotate(ctx, r.limit); err == nil {
			failures = 0
		} else if failures++; failures == 3 {
			r.db.log.Warn("log files are not rotated", telemetry.KeyError, err)
		}
	}
}
