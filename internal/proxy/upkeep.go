package proxy

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// What the proxy records about a session must not grow with the session's age, and neither must its doubts. This
// file schedules state.Session.Summarize and state.Session.Reconcile.

const (
	// upkeepInterval separates two rounds, in which the proxy examines its sessions.
	upkeepInterval = 2 * time.Second
	// A session is reconciled after minDoubtRounds rounds in doubt. If its statements keep causing doubts, the number
	// doubles up to maxDoubtRounds.
	minDoubtRounds, maxDoubtRounds = 2, 32
	// upkeepShare limits the rounds to one part in so many of the time.
	upkeepShare = 20
	// summaryPause follows a summary for which the catalog was late.
	summaryPause = 10 * time.Second
)

// upkeep belongs to the goroutine that has acquired the session's dispatcher.
type upkeep struct {
	summaryFailed time.Time
	examined      uint64 // session.activity when nothing was left to do
	undoubted     uint64 // session.activity at the last round without a doubt
	doubted       int    // the number of rounds in doubt
	backoff       int    // the rounds that are added to minDoubtRounds
}

// summarizeNames is the stage that keeps a busy session's identifiers few.
func (d *dispatcher) summarizeNames() result {
	if d.state.HasManyNames() {
		d.summarize()
	}
	return next()
}

func (d *dispatcher) summarize() bool {
	u := &d.s.stages.upkeep
	if time.Since(u.summaryFailed) < summaryPause {
		return false
	}
	socket.HandOff(d.s.socket)
	done := d.state.Summarize(d.s.port.proxy.opt.Programs)
	if !done {
		u.summaryFailed = time.Now()
	}
	return done
}

// runUpkeep examines the sessions that are between two commands, until the proxy is closed.
func (p *Proxy) runUpkeep() {
	for pause := upkeepInterval; await(nil, p.done, pause); {
		began := time.Now()
		var round sync.WaitGroup // concurrent sessions share an inspection
		for _, s := range p.rw.all() {
			if task := s.beginUpkeep(); task != nil {
				round.Go(func() { s.dispatcher.release(s.confine(task)) })
			}
		}
		round.Wait()
		pause = min(max(upkeepInterval, upkeepShare*time.Since(began)), maxDoubtRounds*upkeepInterval)
	}
}

// beginUpkeep returns what the session needs now, or nil. For the former, it acquires the dispatcher.
func (s *session) beginUpkeep() (task func() error) {
	d := &s.dispatcher
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.migration.applies() || !d.ready() || s.needsServer() {
		return nil
	}
	s.confineLocked(func() { task = d.chooseUpkeep() })
	if task != nil {
		d.acquire()
	}
	return task
}

// chooseUpkeep does not wait. The caller holds mu, and the dispatcher is ready.
func (d *dispatcher) chooseUpkeep() func() error {
	s, u := d.s, &d.s.stages.upkeep
	programs := s.port.proxy.opt.Programs
	switch {
	case d.state.NeedsSummary(programs):
		return func() error {
			d.summarize()
			return nil
		}
	case u.examined == s.activity, !isComplete(programs):
	case !d.state.InDoubt(programs):
		if u.undoubted == s.activity { // in the first round, the catalog may have lacked a new program
			u.examined = s.activity
		}
		u.undoubted, u.doubted = s.activity, 0
		u.backoff /= 2
	case u.doubted < minDoubtRounds+u.backoff:
		u.doubted++
	case d.state.MayReconcile():
		return d.reconcile
	}
	return nil
}

func isComplete(programs state.Catalog) bool {
	_, complete := programs.Effects(nil)
	return complete
}

// reconcile is not repeated for an idle session, because its queries restart wait_timeout.
func (d *dispatcher) reconcile() error {
	s, u := d.s, &d.s.stages.upkeep
	u.doubted, u.backoff = 0, min(2*u.backoff+minDoubtRounds, maxDoubtRounds-minDoubtRounds)
	if !d.summarize() {
		return nil
	}
	inventory, err := s.port.proxy.inspections.inventory(s)
	if inventory == nil {
		return err
	}
	err = d.state.Reconcile(d, inventory)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.needsServer() {
		u.examined = s.activity
	}
	return err
}
