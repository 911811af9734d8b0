package backup

import (
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// maxMarks limits the number of samples in a marks queue. At the limit, a new sample replaces the
// last sample, which loses precision but not correctness.
const maxMarks = 1000

// marks is a queue of samples of the master's chosen position over time. Under write load the
// archive always lags the chosen log, so the point in time that it has reached is known only from
// earlier samples.
type marks struct{ list []archive.Current }

func (m *marks) add(c archive.Current) {
	if n := len(m.list); n > 0 && (m.list[n-1].Through >= c.Through || n == maxMarks) {
		m.list[n-1] = archive.Current{Through: max(m.list[n-1].Through, c.Through), At: c.At}
		return
	}
	m.list = append(m.list, c)
}

// reached returns the last sample that the archive covers, given the last archived instance. It
// removes that sample and all earlier samples from the queue.
func (m *marks) reached(through paxos.Instance) (last archive.Current, ok bool) {
	for len(m.list) > 0 && m.list[0].Through <= through {
		last, ok = m.list[0], true
		m.list = m.list[1:]
	}
	return last, ok
}
