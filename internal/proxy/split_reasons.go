package proxy

import (
	"cmp"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
)

// This file decides whether a query that may run on a follower should do so, and counts the reads that do not.

const (
	// minSessionAge is the age from which a session is expected to last, so that a link pays for short queries.
	minSessionAge = time.Second
	// lockedPause is how long all reads stay on the master after LOCK TABLES has made a result unusable.
	lockedPause = time.Second
	// The master is asked what a session holds after minRecheck, and then at intervals that double up to
	// maxRecheck. These inspections take at most one part in recheckShare of the time.
	minRecheck, maxRecheck = time.Second, time.Minute
	recheckShare           = 50
	// maxShownStatement limits the text of a statement in Proxy.MasterReads, in bytes.
	maxShownStatement = 1000
)

// placements is what the sessions of a node's splitting port share.
type placements struct {
	memory placement.Memory
	tally  placement.Tally

	mu          sync.Mutex
	lockedUntil time.Time // see lockedPause
	nextRecheck time.Time
}

// masterRead is a query that runs on the master, although a follower could run it.
type masterRead struct {
	placement.Read
	began time.Time
	done  func() // nil if there is no such query
}

// shape returns the shape of the current command, which is never 0. Followers can answer less in a transaction, so
// the same statement has another shape there.
func (d *dispatcher) shape(o *state.Offload) placement.Shape {
	const prime = 1099511628211 // of the hash function FNV-1a
	hash := uint64(statement.NameOf(d.s.handshake.Login.User))*prime ^ uint64(statement.NameOf(d.command.Schema))
	if o != nil && o.InTransaction() {
		hash = ^hash
	}
	for _, name := range d.command.Analysis.Names {
		hash = (hash*prime ^ uint64(name)) * prime
	}
	return placement.Shape(max(hash, 1))
}

// identify returns the identity of a query that a follower may run.
func (d *dispatcher) identify(o *state.Offload, now time.Time) placement.Read {
	s, read := d.s, placement.Read{Shape: d.shape(o)}
	if now.Sub(s.accepted) >= minSessionAge {
		return read
	}
	if s.split.opening == 0 {
		s.split.opening = read.Shape
		s.port.proxy.placements.memory.Opened(read.Shape)
	}
	read.Opening = s.split.opening
	return read
}

// reasonToStay returns a reason if a follower would probably run the query in vain, or at a higher cost to the master.
func (d *dispatcher) reasonToStay(o *state.Offload, read placement.Read, now time.Time) placement.Reason {
	s, p := d.s, d.s.port.proxy
	advice := p.placements.memory.Recall(read, now)
	if why := cmp.Or(advice.Stay, s.split.pause.Reason(now)); why != "" {
		return why
	}
	switch {
	case s.stages.guard.watched():
		return placement.Setting
	case p.placements.tablesLocked(now):
		return placement.LockedTables
	case o.InSnapshot && o.Floor() != 0 && !p.opt.Split.Changes.Unchanged(o.Names, o.Floor()):
		return placement.Snapshot
	case o.InSnapshot && o.Floor() == 0 && !p.opt.Split.Changes.Unchanged(nil, endOfLog): // the foreign keys are not known yet
		return placement.Loading
	case advice.Short && (o.InTransaction() || o.FirstExecution()), advice.Brief && !s.split.linked:
		return placement.Short
	}
	return ""
}

func (p *placements) tablesLocked(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return now.Before(p.lockedUntil)
}

// learn keeps similar queries on the master, after a follower has run one in vain.
func (d *dispatcher) learn(shape placement.Shape, why placement.Reason) {
	p, now := &d.s.port.proxy.placements, time.Now()
	switch why {
	case placement.Warning, placement.LargeResult, placement.Error, placement.Snapshot:
		p.memory.Avoid(shape, why, now)
	case placement.Login, placement.Setting:
		d.s.split.pause.Begin(why, now)
	case placement.LockedTables:
		p.mu.Lock()
		defer p.mu.Unlock()
		p.lockedUntil = now.Add(lockedPause)
	}
}

// recheck asks the master, from time to time, whether the session still has the state that keeps its reads there.
func (d *dispatcher) recheck(now time.Time) error {
	split, p := &d.s.split, d.s.port.proxy
	if split.recheckInterval == 0 {
		split.recheckInterval, split.recheckAt = minRecheck, now.Add(minRecheck)
	}
	if now.Before(split.recheckAt) || !p.placements.beginRecheck(now) {
		return nil
	}
	split.recheckInterval = min(2*split.recheckInterval, maxRecheck)
	split.recheckAt = now.Add(split.recheckInterval)
	inventory, err := p.inspections.inventory(d.s)
	p.placements.endRecheck(now)
	if inventory == nil {
		return err
	}
	return d.command.Recheck(d, inventory, p.opt.Programs)
}

func (p *placements) beginRecheck(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Before(p.nextRecheck) {
		return false
	}
	p.nextRecheck = now.Add(maxRecheck)
	return true
}

func (p *placements) endRecheck(began time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nextRecheck = began.Add(min(recheckShare*time.Since(began), maxRecheck))
}

// countMasterRead counts the current command, which is a read that the master is about to run. The identity is zero
// unless a follower could have run it.
func (d *dispatcher) countMasterRead(identity placement.Read, why placement.Reason) {
	s, p := d.s, d.s.port.proxy
	read := masterRead{Read: identity, began: time.Now(), done: p.balancer.useMaster()}
	p.placements.tally.Add(why, d.shape(nil), read.began, d.describeRead)
	if identity.Shape == 0 {
		read.done()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	d.endMasterRead() // a later stage may have restarted the command
	s.split.onMaster = read
}

// endMasterRead is called when a command has ended. The caller holds the session's mu.
func (d *dispatcher) endMasterRead() {
	if read := &d.s.split.onMaster; read.done != nil {
		read.done()
		read.done = nil
		d.s.port.proxy.placements.memory.Ran(read.Read, time.Since(read.began), false)
	}
}

// describeRead adds the current command to a count.
func (d *dispatcher) describeRead(c *placement.Count) {
	c.Schema = d.command.Schema
	for f := range fingerprint.Each(d.command.Text, d.command.Mode) {
		text := logtext.Line(string(f.Exact), rewrite.Syntax{}, logtext.Unproven, logtext.MaxLength) // a name can be a value without its quotes
		c.Statement = cmp.Or(logtext.Summary(text), display.Prefix(text, maxShownStatement))
		c.Fingerprint = f.Digest()
	}
}

// MasterReads returns the reads of this node's splitting port that the master has run in the last minute.
func (p *Proxy) MasterReads() []placement.Count { return p.placements.tally.Recent(time.Now()) }
