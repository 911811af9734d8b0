package activity

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// reportAfter holds the delays, counted from a change of master, at which a node reports the
// outcomes of its client sessions (migrated or closed). There are several reports, because idle
// sessions may migrate late.
var reportAfter = []time.Duration{2 * time.Second, 30 * time.Second, 10 * time.Minute}

// sessionOutcomes reports how many client sessions migrated or were closed at each change of
// master. It turns the proxy's counters into a few records for the cluster's event history.
type sessionOutcomes struct {
	epoch    uint64
	since    time.Time
	reports  int
	reported proxy.Stats
}

// observe reads the proxy's counters, and returns an event if it is time to report the session
// outcomes.
func (o *sessionOutcomes) observe(now time.Time, members []api.MemberStatus, stats proxy.Stats) (events.Event, bool) {
	i := slices.IndexFunc(members, func(m api.MemberStatus) bool { return m.Master })
	if i < 0 {
		return events.Event{}, false
	}
	if members[i].Epoch != o.epoch {
		o.epoch = members[i].Epoch
		o.since = now
		o.reports = 0
	}
	if o.reports == len(reportAfter) {
		o.reported = stats // discard the new counts, because the last change of master is too long ago to have caused them
		return events.Event{}, false
	}
	if now.Sub(o.since) < reportAfter[o.reports]-sampleEvery/2 {
		return events.Event{}, false
	}
	before := &o.reported
	s := events.SessionOutcomes{
		Migrated:   stats.RW.Migrated - before.RW.Migrated,
		Closed:     increases(state.Reasons[:], before.RW.NotMigrated[:], stats.RW.NotMigrated[:]),
		KeptLocks:  stats.Replays.LocksMoved - before.Replays.LocksMoved,
		Replayed:   stats.Replays.Continued - before.Replays.Continued,
		RolledBack: increases(state.ReplayFailures[:], before.Replays.RolledBack[:], stats.Replays.RolledBack[:]),
	}
	o.reports, o.reported = o.reports+1, stats
	changed := s.Migrated > 0 || len(s.Closed) > 0 || s.Replayed > 0 || len(s.RolledBack) > 0
	return events.Event{Kind: events.SessionsMoved, Epoch: o.epoch, Sessions: &s}, changed
}

// increases returns the counters that have grown, by reason.
func increases[Reason ~string](reasons []Reason, before, after []uint64) map[string]uint64 {
	grown := map[string]uint64{}
	for i, reason := range reasons {
		if n := after[i] - before[i]; n > 0 {
			grown[string(reason)] = n
		}
	}
	return grown
}
