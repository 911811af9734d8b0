package standbys

import (
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

const key journal.Key[list] = settings.StandbysKey

// maxStandbys limits the list. At the limit, a new standby replaces a dismissed one, or is refused.
const maxStandbys = 256

// list maps the cluster ID of each standby to its state.
type list map[string]state

type state string

const (
	replicating state = "replicating"
	// awaited means that the standby has not reported since an outage.
	awaited state = "awaited"
	// dismissed means that an operator has ended the wait for the standby. No later outage waits for
	// it, but its promotion still stops the writes.
	dismissed state = "dismissed"
)

// in returns the standbys that are in a state, in order.
func (l list) in(s state) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l)), func(id string) bool { return l[id] != s })
}

func (l list) moved(from, to state) list {
	next := maps.Clone(l)
	for _, id := range l.in(from) {
		next[id] = to
	}
	return next
}

// refusesWrites decides about writes. The argument is false after an outage that is not recorded yet.
func (l list) refusesWrites(running bool) bool {
	return len(l.in(awaited)) > 0 || (!running && len(l.in(replicating)) > 0)
}

// after returns the list after a report. The promotion of an unknown standby changes nothing: the
// address of its primary now leads to another cluster, possibly even to the promoted one.
func (l list) after(r binlogserver.StandbyReport) (list, error) {
	next := list{}
	maps.Copy(next, l)
	delete(next, r.Cluster)
	if r.Event != binlogserver.StandbyReplicates {
		return next, nil
	}
	if len(next) >= maxStandbys {
		unused := next.in(dismissed)
		if len(unused) == 0 {
			return nil, fmt.Errorf("record the standby: the cluster already has %d", len(next))
		}
		delete(next, unused[0])
	}
	next[r.Cluster] = replicating
	return next, nil
}
