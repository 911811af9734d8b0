package mysqld

import (
	"context"
	"syscall"
	"time"
)

const (
	// unfencedGrace bounds the shutdown of a server that is not known to be read-only. If commits
	// were waiting after all, it would release them about 8 s after SIGTERM.
	unfencedGrace = 4 * time.Second
	// shutdownStallTimeout is how long a read-only server may make no progress during its shutdown.
	shutdownStallTimeout = 15 * time.Second
)

// Shutdown stops the server normally. The caller guarantees that no commit waits for an
// acknowledgement and that none can begin: such a commit would be released as committed. A read-only
// server may take as long as ctx allows, while it makes progress. Then it is killed, which loses
// nothing.
func (s *Server) Shutdown(ctx context.Context) error {
	s.work.Lock()
	defer s.work.Unlock()
	p := s.current()
	if p == nil || s.Alters.Holding() { // a shutdown would first end the sessions that keep the ALTER from committing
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
	_ = s.Batches.Settle(settle) // for an earlier release; this one completes the GTID set at the start
	s.Sessions.EndDumps(ctx)
	return withProgressTimeout(ctx, shutdownStallTimeout, func() resourceUsage { return usageOf(p.pid) })
}
