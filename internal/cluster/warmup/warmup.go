// Package warmup keeps the buffer pools of followers and restarted servers warm.
//
// Replication brings only the pages that are written into a follower's memory. So that a new master
// can also serve the previous one's reads at full speed, the master periodically lists its cached
// pages, and the voters load their own pages with the same keys. A wrong page costs one read.
//
// Every server is left with a list that it loads after a restart. Nothing here affects data, and
// every failure only delays the next attempt.
package warmup

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// period is the shortest interval between two refreshes.
	period = 5 * time.Second
	// restFactor is the pause after a refresh, as a multiple of its duration. It limits the cost for
	// any size of buffer pool and any speed of disk.
	restFactor = 20
	// fillingPercent is the growth of the buffer pool during a load above which the pause is
	// skipped. Those reads are not repeated, and the master may still have been filling its own
	// pool when it made the list.
	fillingPercent = 1
)

// Pool is the local server's buffer pool; see sqladmin.BufferPool.
type Pool interface {
	Available(ctx context.Context) (bool, error)
	Turnover(ctx context.Context) (uint64, error)
	Size(ctx context.Context) (uint64, error)
	Save(ctx context.Context) (sqladmin.PageSet, error)
	Describe(ctx context.Context, pages sqladmin.PageSet) (sqladmin.WorkingSet, error)
	Load(ctx context.Context, set sqladmin.WorkingSet) error
}

// Options are the dependencies of a Warmer.
type Options struct {
	Pool Pool
	// Running reports whether the local server accepts connections.
	Running func() bool
	// Candidate reports whether another node is the master and this one could succeed it.
	Candidate func() bool
	// AskMaster calls Warmer.Answer on the master.
	AskMaster func(ctx context.Context, req Request) (Chunk, error)
	Logger    *slog.Logger
}

// Warmer refreshes one node's list of pages.
type Warmer struct {
	o     Options
	saved atomic.Pointer[snapshot] // of the local pool; nil while this node follows the master's

	latest   sqladmin.PageSet // of the last save; nil before the first
	turnover uint64           // of the local pool at that time
	settled  bool             // no page entered the pool between the last two saves
	loaded   string           // version of the master's snapshot that was loaded last
	filling  bool             // the last refresh made the local pool grow
}

// New returns a Warmer that does nothing until Run.
func New(o Options) *Warmer { return &Warmer{o: o} }

// Run refreshes the list until ctx ends. It blocks while the disk hangs.
func (w *Warmer) Run(ctx context.Context) {
	var restUntil time.Time
	for range retry.Every(ctx, period) {
		now := time.Now() // a tick can be as old as the previous refresh
		if now.Before(restUntil) || !w.o.Running() {
			continue
		}
		if err := w.refresh(ctx); err != nil && ctx.Err() == nil {
			w.o.Logger.Debug("buffer pool list not refreshed", telemetry.KeyError, err)
		}
		if !w.filling {
			restUntil = time.Now().Add(restFactor * time.Since(now))
		}
	}
}

func (w *Warmer) refresh(ctx context.Context) error {
	w.filling = false
	if available, err := w.o.Pool.Available(ctx); err != nil || !available {
		return err
	}
	if w.o.Candidate() {
		w.saved.Store(nil)
		w.latest, w.settled = nil, false
		return w.follow(ctx)
	}
	w.loaded = ""
	return w.save(ctx)
}

// save offers followers the pages that are in two successive lists. With data larger than the buffer
// pool, the others are soon evicted, and loading them would only keep the followers' disks busy.
func (w *Warmer) save(ctx context.Context) error {
	turnover, err := w.o.Pool.Turnover(ctx)
	if err != nil || w.settled && turnover == w.turnover {
		return err
	}
	pages, err := w.o.Pool.Save(ctx)
	if err != nil {
		return err
	}
	if w.latest != nil {
		set, err := w.o.Pool.Describe(ctx, intersect(w.latest, pages))
		if err != nil {
			return err
		}
		s, err := encode(set)
		if err != nil {
			return err
		}
		w.saved.Store(s)
		w.settled = turnover == w.turnover
	}
	w.latest, w.turnover = pages, turnover
	return nil
}

func intersect(a, b sqladmin.PageSet) sqladmin.PageSet {
	both := sqladmin.PageSet{}
	for name, pages := range a {
		both[name] = pages.Intersect(b[name])
	}
	return both
}

func (w *Warmer) follow(ctx context.Context) error {
	s, err := w.fetch(ctx)
	if err != nil || s == nil {
		return err
	}
	set, err := s.decode()
	if err != nil {
		return err
	}
	before, err := w.o.Pool.Size(ctx)
	if err != nil {
		return err
	}
	if err := w.o.Pool.Load(ctx, set); err != nil {
		return err
	}
	after, err := w.o.Pool.Size(ctx)
	w.loaded, w.filling = s.version, 100*after > (100+fillingPercent)*before
	return err
}
