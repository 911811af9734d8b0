package placement

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// member is what the master knows about a member. Before it switches over to a preferred member,
// the master waits until none of these fields has changed for switchover.return_after.
type member struct {
	id     paxos.NodeID
	role   paxos.Role
	boot   string    // empty while the member is down
	state  api.State // empty while the member is down
	series string    // MySQL series; empty if the member is a witness, or is down
	rank   int       // 0 is the most preferred
	fit    bool      // the member ranks higher than the current master, and could take over now
}

// maxDoublings limits the backoff after failed switchovers. Each failure doubles the time for which
// the cluster must be stable, at most this many times.
const maxDoublings = 6

// quietPeriod measures how long the cluster has been unchanged. The zero value is ready for use.
type quietPeriod struct {
	epoch    uint64
	members  []member
	since    time.Time
	failures int // failed switchovers in this epoch
}

// interrupt resets the measurement of how long the cluster has been unchanged. The measurement
// restarts at the next call of quietPeriod.target.
func (q *quietPeriod) interrupt() { q.members = nil }

// failed records a failed switchover, and doubles the wait before the next attempt, because each
// attempt interrupts the clients.
func (q *quietPeriod) failed() {
	q.failures = min(q.failures+1, maxDoublings)
	q.interrupt()
}

// target returns the preferred member to which the master should switch over now. It returns zero
// if there is none, or if the cluster has not been stable for long enough.
func (q *quietPeriod) target(epoch uint64, members []member, period time.Duration, now time.Time) paxos.NodeID {
	if epoch != q.epoch {
		*q = quietPeriod{epoch: epoch}
	}
	if !slices.Equal(members, q.members) {
		q.members, q.since = members, now
	}
	if now.Sub(q.since) < period<<q.failures {
		return 0
	}
	var best member
	series := ""
	for _, m := range members {
		if m.series != "" && series != "" && m.series != series {
			return 0 // MySQL is being upgraded, and the upgrade procedure chooses the master
		}
		if m.series != "" {
			series = m.series
		}
		if m.fit && (best.id == 0 || m.rank < best.rank) {
			best = m
		}
	}
	return best.id
}
