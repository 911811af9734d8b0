package placement

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// member is what the master knows about a member. Any change begins a new quiet period.
type member struct {
	id     paxos.NodeID
	role   paxos.Role
	boot   string    // empty while the member is down
	state  api.State // empty while the member is down
	series string    // of its MySQL; empty if it has none, or is down
	rank   int       // 0 is the most preferred
	fit    bool      // the member is preferred to the master, and could take over now
}

// maxDoublings limits how often the quiet period doubles after switchovers that have failed.
const maxDoublings = 6

// quietPeriod measures how long the cluster has been unchanged. The zero value is ready for use.
type quietPeriod struct {
	epoch    uint64
	members  []member
	since    time.Time
	failures int // in this epoch
}

// interrupt begins a new quiet period at the next call of target.
func (q *quietPeriod) interrupt() { q.members = nil }

// failed records a failed switchover. Each one interrupts the clients, so the next waits longer.
func (q *quietPeriod) failed() {
	q.failures = min(q.failures+1, maxDoublings)
	q.interrupt()
}

// target returns the member to which the master role should return now, or zero.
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
			return 0 // an upgrade of MySQL is in progress, and decides where the master is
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
