package backup

import (
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// maxProgressSamples limits the length of a progressSamples queue. When the queue is full, a new
// sample replaces the newest queued sample. The reported restorable time then advances in larger
// steps, but it is still safe to restore to that time.
const maxProgressSamples = 1000

// progressSamples determines which point in time the archive has reached. It is a queue of samples
// such as "at 12:00:05, the master's last chosen instance was 900". Once instance 900 is archived,
// the archive has every commit up to 12:00:05. Older samples must be kept, because under write load
// the archive is always behind the newest sample.
type progressSamples struct{ list []archive.Progress }

func (m *progressSamples) add(c archive.Progress) {
	if n := len(m.list); n > 0 && (m.list[n-1].Through >= c.Through || n == maxProgressSamples) {
		m.list[n-1] = archive.Progress{Through: max(m.list[n-1].Through, c.Through), At: c.At}
		return
	}
	m.list = append(m.list, c)
}

// reached tells which point in time the archive has reached, given the last archived log instance.
// It returns the newest queued sample whose instance has been archived, and removes that sample and
// all earlier samples from the queue.
func (m *progressSamples) reached(through paxos.Instance) (last archive.Progress, ok bool) {
	for len(m.list) > 0 && m.list[0].Through <= through {
		last, ok = m.list[0], true
		m.list = m.list[1:]
	}
	return last, ok
}
