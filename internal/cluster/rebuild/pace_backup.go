package rebuild

import (
	"context"
	"time"
)

// BeginBackup tells that a copy is on its way out of the cluster, until done is called. Pace then
// waits until so many bytes more of it may be read: it keeps to copy.rate together with the copies
// for other members, and takes less while commits take longer than before.
func (s *Rebuilder) BeginBackup() (pace func(ctx context.Context, bytes int), done func()) {
	s.pacer.begin()
	return func(ctx context.Context, bytes int) {
		d := s.pacer.wait(bytes, time.Now())
		if d <= 0 {
			return
		}
		t := time.NewTimer(d)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
		}
	}, s.pacer.end
}
