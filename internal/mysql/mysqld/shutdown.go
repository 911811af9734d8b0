package mysqld

import (
	"context"
	"syscall"
	"time"
)

const (
	// unfencedGrace is how long a server may take to shut down if it is not known to be read-only.
	// After this time, the server is killed. The kill must come early: about 8 s after SIGTERM, the
	// server would report success for commits that still wait for a semi-sync acknowledgement.
	unfencedGrace = 4 * time.Second
	// shutdownStallTimeout applies to the shutdown of a read-only server. If the shutdown makes no
	// progress for this long, the server is killed.
	shutdownStallTimeout = 15 * time.Second
	// preparationTimeout limits the steps before the shutdown itself. After this time, the server is killed.
	preparationTimeout = time.Minute
)

// Shutdown stops the server normally. During a normal shutdown, mysqld reports success for commits
// that still wait for a semi-sync acknowledgement. The caller must therefore guarantee that no
// commit is waiting, and that no commit can begin.
//
// If the shutdown takes too long or ctx ends, Shutdown kills the server, which loses no data. A
// writable server is killed after unfencedGrace. A read-only server gets more time, for as long as
// its shutdown makes progress.
func (s *Server) Shutdown(ctx context.Context) error {
	stuck := time.AfterFunc(preparationTimeout, func() { _ = s.Kill() }) // a failure shows in the steps below
	defer stuck.Stop()
	s.work.Lock()
	defer s.work.Unlock()
	p := s.current()
	// Kill the server if it is executing an ALTER TABLE that must not commit yet
	// (applier.HeldAlter). Only the locks of other sessions keep that ALTER from committing, and a
	// normal shutdown would end those sessions.
	if p == nil || s.Alters.Holding() {
		return s.Kill()
	}
	ctx, cancel := s.prepareShutdown(ctx, p)
	defer cancel()
	complete := s.survivesRestart(ctx)
	erase := s.Encryption.planErasure(ctx)
	stuck.Stop()
	clean, err := s.terminate(ctx, p)
	if clean {
		erase()
	}
	if clean && complete {
		s.cfg.keepUUID()
	}
	return err
}

// terminate asks the server to shut down, and kills it when ctx ends. It reports whether the
// shutdown was normal. The caller holds s.work.
func (s *Server) terminate(ctx context.Context, p *process) (clean bool, err error) {
	p.exitRequested.Store(true)
	if err := p.signal(syscall.SIGTERM); err != nil {
		return false, err
	}
	select {
	case <-p.exited:
		if p.err == nil {
			s.FullText.StoppedCleanly()
		}
		return p.err == nil, nil
	case <-ctx.Done():
	}
	s.log.Warn("mysqld killed because it did not stop", "pid", p.pid)
	return false, p.kill()
}

// prepareShutdown returns the context that limits the duration of the shutdown. A read-only server
// may continue for as long as it makes progress. Any other server gets only a few seconds
// (unfencedGrace), because it may have commits that wait for a semi-sync acknowledgement.
func (s *Server) prepareShutdown(ctx context.Context, p *process) (context.Context, context.CancelFunc) {
	if fenced, err := s.ReadOnly(ctx); err != nil || !fenced {
		return context.WithTimeout(ctx, unfencedGrace)
	}
	s.Sessions.EndDumps(ctx)
	return withProgressTimeout(ctx, shutdownStallTimeout, func() resourceUsage { return usageOf(p.pid) })
}
