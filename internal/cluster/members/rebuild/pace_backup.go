package rebuild

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// BeginBackup rate-limits a backup. It returns two functions. Call pace before each read, with the
// number of bytes to read; pace blocks until the rate limit allows the read. Call done when the
// backup ends. The backup shares the limit copy.rate with the clones that this node serves, and
// slows down while commit latency is elevated.
func (s *Rebuilder) BeginBackup() (pace func(ctx context.Context, bytes int), done func()) {
	s.pacer.begin()
	return func(ctx context.Context, bytes int) {
		_ = retry.Sleep(ctx, s.pacer.wait(bytes, time.Now()))
	}, s.pacer.end
}
