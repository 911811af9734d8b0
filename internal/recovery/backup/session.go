package backup

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// session is the state of the member that uploads the backups (the sender), for one backup target.
type session struct {
	b      *Backup
	config config.Backup
	// location is the result of Backup.Locate for the target.
	location string
	store    archive.Store
	to       archive.Recipients
	end      func(cause error)

	// The goroutine that sends the log initializes the next three fields. Other goroutines may read
	// them only after that goroutine has set session.archived.
	timeline archive.Timeline
	archive  *archive.Archive
	anchor   archive.Anchor // the anchor that was last stored

	archived atomic.Pointer[archive.Span] // Last and Newest describe the end of the archived log
	chosen   progressSamples              // samples of the master's chosen position; owned by the goroutine that sends the log
	grown    time.Time                    // when the archived log last grew; owned by the same goroutine

	testRestore        archive.TestRestore // the result of the latest test restore; owned by the goroutine that takes full backups
	copied             time.Time           // when this session completed its last full backup
	nextTestRestoreAt  time.Time           // no automatic test restore starts before this time
	testRestoreBackoff time.Duration       // current delay before an incomplete test restore is retried; see minTestRestoreBackoff
	restarts           int                 // number of restarts of the requested test restore

	rewriting   sync.Mutex           // held while log objects are uploaded again
	listed      []archive.FullBackup // at the last inventory
	hadBackup   bool
	listing     atomic.Pointer[listing] // the last inventory
	changes     atomic.Uint64           // see invalidate
	relocate    atomic.Bool             // objects were lost, so the log writer must record its keys again
	replacement replacement
}

// run uploads backups until ctx ends, or until it finds that another cluster has written a
// different log history to the archive.
func (s *session) run(ctx context.Context) error {
	ctx, s.end = context.WithCancelCause(ctx)
	defer s.end(nil)
	s.b.o.Logger.Info("backups started", telemetry.KeyTo, s.location)
	var wg sync.WaitGroup
	wg.Go(func() { s.b.repeat(ctx, "log", maxBackoff, s.followLog) })
	wg.Go(func() { s.b.repeat(ctx, "survey", maxBackoff, s.watchTarget) })
	wg.Go(func() { s.b.repeat(ctx, "copy", maxCopyBackoff, s.makeCopies) })
	wg.Wait()
	s.retireKey(ctx)
	return context.Cause(ctx)
}

func (s *session) writer() *logWriter {
	return &logWriter{archive: s.archive, to: s.to, log: s.b.o.Log, size: objectSize}
}

// followLog sends the log as it grows, until something fails.
func (s *session) followLog(ctx context.Context) error {
	if err := s.claimTarget(ctx); err != nil {
		return err
	}
	w := s.writer()
	if err := w.locate(ctx, s.b.now()); err != nil {
		return err
	}
	s.b.o.Logger.Info("log archiving started", telemetry.KeyInstance, uint64(w.next))
	stored, err := s.archive.Progress(ctx) // keep the stored restorable time until the master reports a newer one; there may be no master now
	if err != nil {
		return err
	}
	stored.End = 0
	next := batch{due: time.Now()}
	for more := false; ; {
		if s.relocate.Swap(false) {
			if err := w.locate(ctx, s.b.now()); err != nil {
				return err
			}
		}
		if err := s.advance(ctx, w, &stored); err != nil {
			return err
		}
		if w.next > w.log.Chosen() {
			s.b.recordResult("log", nil)
		}
		if !more && !next.await(ctx, w, s.config.LogDelay.D(), &s.b.flush) {
			if err := ctx.Err(); err != nil {
				return err
			}
			continue
		}
		if err := s.verifyTimeline(ctx); err != nil {
			return err
		}
		if more, err = w.write(ctx); err != nil {
			return err
		}
		next = batch{}
		s.b.recordResult("log", nil)
	}
}

// advance records how far the log has been uploaded, first in the archive and then in the backup
// status. The last argument points to the archive.Progress that was last written to the archive.
// advance updates it after each write.
func (s *session) advance(ctx context.Context, w *logWriter, stored *archive.Progress) error {
	if chosen, at, ok := s.b.o.Chosen(); ok {
		s.chosen.add(archive.Progress{Through: chosen, At: at})
	}
	now, ok := s.chosen.reached(w.next - 1)
	if !ok {
		now = *stored
	}
	if now.End = w.next - 1; now.End != stored.End {
		s.grown = time.Now()
	}
	if now.End != stored.End || now.At.Sub(stored.At) >= s.updateInterval() {
		if err := s.putCurrent(ctx, now); err != nil {
			return err
		}
		*stored = now
	}
	if w.interrupted {
		s.invalidate()
		w.interrupted = false
	}
	s.b.recordAdvance()
	s.archived.Store(&archive.Span{Last: now.End, Newest: w.newest})
	s.b.updateStatus(func(st *api.Backup) {
		st.Through = now.End
		if s.restorable() && stored.At.After(st.At) {
			st.At = stored.At
		}
	})
	return nil
}

// updateInterval returns how often archive.Progress is rewritten while the archived log does not grow.
func (s *session) updateInterval() time.Duration {
	if time.Since(s.grown) > quietAfter && s.isBucket() {
		return quietUpdateInterval
	}
	return min(max(idleUpdateInterval, s.config.LogDelay.D()), quietUpdateInterval)
}

// putCurrent stores the archive's end position, together with the fingerprint of the log at that
// position. It fails if a cluster with a different history has written to the archive.
func (s *session) putCurrent(ctx context.Context, c archive.Progress) (err error) {
	if err := s.verifyTimeline(ctx); err != nil {
		return err
	}
	if c.Anchor = s.anchor; c.Anchor.Last != c.End {
		if c.Anchor, err = archive.AnchorAt(s.b.o.Log, c.End); err != nil {
			return err
		}
	}
	if err := s.archive.PutCurrent(ctx, c); err != nil {
		return err
	}
	s.anchor = c.Anchor
	return nil
}
