package rebuild

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

// BeginBackup tells that a copy is on its way out of the cluster, until done is called. Pace then
// waits until so many bytes more of it may be read: it keeps to copy.rate together with the copies
// for other members, and takes less while commits take longer than before.
func (s *Rebuilder) BeginBackup() (pace func(ctx context.Context, bytes int), done func()) {
	s.pacer.begin()
	return func(ctx context.Context, bytes int) {
		_ = retry.Sleep(ctx, s.pacer.wait(bytes, time.Now()))
	}, s.pacer.end
}
