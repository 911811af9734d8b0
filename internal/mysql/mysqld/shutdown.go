package mysqld

import (
	"context"
	"syscall"
	"time"
)

const (
	// unfencedGrace limits the shutdown time of a server that may still be writable. The server
	// must be killed in time: about 8 s after SIGTERM, it would report success for commits that
	// still wait for an acknowledgement.
	unfencedGrace = 4 * time.Second
	// shutdownStallTimeout is how long a read-only server may make no progress during its shutdown.
	shutdownStallTimeout = 15 * time.Second
)

// Shutdown stops the server normally. The caller guarantees that no commit is waiting for an
// acknowledgement, and that no commit can begin, because a shutdown reports waiting commits as
// successful. A read-only server may continue its shutdown until it stops making progress or ctx
// ends. It is then killed, which loses no data.
func (s *Server) Shutdown(ctx context.Context) error {
	s.work.Lock()
	defer s.work.Unlock()
	p := s.current()
	if p == nil || s.Alters.Holding() { // a normal shutdown would end the sessions that block a HeldAlter, so its ALTER TABLE would commit
		return s.Kill()
	}
	ctx, cancel := s.prepareShutdown(ctx, p)
	defer cancel()
	p.exitRequested.Store(true)
	if err := p.signal(syscall.SIGTERM); err != nil {
		return err
	}
	select {
	case <-p.exited:
		if p.err == nil {
			s.FullText.StoppedCleanly()
		}
		return nil
	case <-ctx.Done():
	}
	s.log.Warn("mysqld killed because it did not stop", "pid", p.pid)
	return p.kill()
}

// prepareShutdown returns the context that limits the shutdown.
func (s *Server) prepareShutdown(ctx context.Context, p *process) (context.Context, context.CancelFunc) {
	if fenced, err := s.ReadOnly(ctx); err != nil || !fenced {
		return context.WithTimeout(ctx, unfencedGrace)
	}
	settle, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = s.Batches.Settle(settle) // fill the gaps in gtid_executed now, because after a downgrade an earlier release would not fill them
	s.Sessions.EndDumps(ctx)
	return withProgressTimeout(ctx, shutdownStallTimeout, func() resourceUsage { return usageOf(p.pid) })
}
