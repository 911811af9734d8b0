package rebuild

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// BeginBackup registers a backup transfer, and returns two functions. The first blocks until the
// given number of bytes may be read. The second ends the transfer. The backup shares copy.rate with
// clones for other members, and slows down while commit latency is elevated.
func (s *Rebuilder) BeginBackup() (pace func(ctx context.Context, bytes int), done func()) {
	s.pacer.begin()
	return func(ctx context.Context, bytes int) {
		_ = retry.Sleep(ctx, s.pacer.wait(bytes, time.Now()))
	}, s.pacer.end
}
