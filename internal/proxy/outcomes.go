package proxy

import (
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/state"
)

// maxOutcomes limits the outcomes that wait for TakeOutcomes. Further ones appear only in Stats.
const maxOutcomes = 1 << 16

// Outcome is what has become of a session of this node's client, or of its transaction, after the
// session had to leave its master.
type Outcome struct {
	At time.Time
	// Left is a log position within the epoch of that master. For a session that has migrated,
	// Reached is one within the epoch of its next master, or 0.
	Left, Reached       uint64
	Migrated, KeptLocks bool
	Closed              state.Reason
	Replayed            bool
	RolledBack          state.ReplayFailure
}

type outcomes struct {
	mu   sync.Mutex
	list []Outcome
	last time.Time // of the latest outcome
}

// count adds an outcome to Stats and to the next result of TakeOutcomes.
func (p *Proxy) count(o Outcome) {
	switch {
	case o.Migrated:
		p.rw.stats.migrated.Add(1)
	case o.Closed != "":
		p.rw.stats.notMigrated[slices.Index(state.Reasons[:], o.Closed)].Add(1)
	case o.Replayed:
		p.replays.continued.Add(1)
	default:
		p.replays.rolledBack[slices.Index(state.ReplayFailures[:], o.RolledBack)].Add(1)
	}
	if o.KeptLocks {
		p.replays.locksMoved.Add(1)
	}
	o.At = time.Now()
	p.outcomes.mu.Lock()
	defer p.outcomes.mu.Unlock()
	p.outcomes.last = o.At
	if len(p.outcomes.list) < maxOutcomes {
		p.outcomes.list = append(p.outcomes.list, o)
	}
}

// TakeOutcomes returns the outcomes since its last call.
func (p *Proxy) TakeOutcomes() (list []Outcome) {
	p.outcomes.mu.Lock()
	defer p.outcomes.mu.Unlock()
	list, p.outcomes.list = p.outcomes.list, nil
	return list
}

// MigrationsProgress reports whether the sessions that are migrating are likely to get further: a
// master is about to serve them, or another session has just had its outcome.
func (p *Proxy) MigrationsProgress() bool {
	p.outcomes.mu.Lock()
	last := p.outcomes.last
	p.outcomes.mu.Unlock()
	return time.Since(last) < p.opt.LoginLimit || p.opt.Promoting() || p.masterRecovers()
}
