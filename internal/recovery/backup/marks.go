package backup

import (
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// maxMarks limits marks. When there are as many the newest one takes the place of the last: the
// answer gets coarser, not wrong.
const maxMarks = 1000

// marks are what was chosen at times, in order. While clients write there is always more chosen
// than archived; which moment the archive has reached can only be told later.
type marks struct{ list []archive.Current }

func (m *marks) add(c archive.Current) {
	if n := len(m.list); n > 0 && (m.list[n-1].Through >= c.Through || n == maxMarks) {
		m.list[n-1] = archive.Current{Through: max(m.list[n-1].Through, c.Through), At: c.At}
		return
	}
	m.list = append(m.list, c)
}

// reached returns the last mark that an archive has come to with everything through an instance,
// and forgets those before it.
func (m *marks) reached(through paxos.Instance) (last archive.Current, ok bool) {
	for len(m.list) > 0 && m.list[0].Through <= through {
		last, ok = m.list[0], true
		m.list = m.list[1:]
	}
	return last, ok
}
