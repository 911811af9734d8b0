package activity

import (
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// longestDrain is how long before the end of its master's service a session can be closed for a
// switchover. If the master serves for longer, the session has not been lost to a change of master.
const longestDrain = 30 * time.Second

// sessionOutcomes turns the outcomes of this node's sessions into a few events for the cluster's
// history. An outcome belongs to the epoch after the one that the session has left, however late
// it occurs.
type sessionOutcomes struct {
	epochAfter func(paxos.Instance) (begin paxos.Instance, number uint64, err error)

	early      []proxy.Outcome                    // their next epoch has not begun
	unreported map[uint64]*events.SessionOutcomes // by epoch
	newest     uint64                             // the newest epoch with an outcome
	reports    int                                // since that epoch has got its first outcome
	reported   time.Time
}

// observe adds new outcomes, and returns the events that are due. Each further event waits longer.
func (o *sessionOutcomes) observe(now time.Time, members []api.MemberStatus, outcomes []proxy.Outcome) (due []events.Event) {
	serves := slices.ContainsFunc(members, func(m api.MemberStatus) bool { return m.Master })
	o.early = slices.DeleteFunc(append(o.early, outcomes...), func(x proxy.Outcome) bool {
		begin, epoch, err := o.epochAfter(paxos.Instance(x.Left))
		switch {
		case err != nil:
		case begin == 0:
			return serves && now.Sub(x.At) > longestDrain
		case x.Reached == 0 || x.Reached >= uint64(begin): // otherwise the session has returned to the same master
			o.add(epoch, x)
		}
		return true
	})
	if len(o.unreported) == 0 || now.Sub(o.reported) < time.Duration(o.reports)*sampleEvery/4 {
		return nil
	}
	for _, epoch := range slices.Sorted(maps.Keys(o.unreported)) {
		due = append(due, events.Event{Kind: events.SessionsMoved, Epoch: epoch, Sessions: o.unreported[epoch]})
	}
	o.unreported = nil
	o.reports, o.reported = o.reports+1, now
	return due
}

func (o *sessionOutcomes) add(epoch uint64, x proxy.Outcome) {
	if epoch > o.newest {
		o.newest, o.reports = epoch, 0
	}
	if o.unreported == nil {
		o.unreported = map[uint64]*events.SessionOutcomes{}
	}
	s := o.unreported[epoch]
	if s == nil {
		s = &events.SessionOutcomes{Closed: map[string]uint64{}, RolledBack: map[string]uint64{}}
		o.unreported[epoch] = s
	}
	switch {
	case x.Migrated:
		s.Migrated++
	case x.Closed != "":
		s.Closed[string(x.Closed)]++
	case x.Replayed:
		s.Replayed++
	default:
		s.RolledBack[string(x.RolledBack)]++
	}
	if x.KeptLocks {
		s.KeptLocks++
	}
}
