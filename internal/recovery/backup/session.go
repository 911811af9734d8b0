package backup

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// session is the time for which this node sends backups to one target.
type session struct {
	b       *Backup
	config  config.Backup
	store   archive.Store
	archive *archive.Archive
	to      archive.Recipients

	through atomic.Uint64 // where the log ends in the archive
	chosen  marks         // of the goroutine that sends the log
	newest  atomic.Int64  // not before the commit time of anything there, in microseconds since 1970

	trial    archive.Trial // the newest one; of the goroutine that makes copies
	tryAgain time.Time     // none is begun by itself before
	tryPause time.Duration // see trialAgain
}

// followLog sends the log as it grows, until something fails.
func (s *session) followLog(ctx context.Context) error {
	if err := archive.Register(ctx, s.store, s.archive.Cluster); err != nil {
		return err
	}
	w := &logWriter{archive: s.archive, to: s.to, log: s.b.o.Log, size: objectSize}
	if err := w.locate(ctx, time.Now()); err != nil {
		return err
	}
	s.b.o.Logger.Info("the log is sent to the target", telemetry.KeyInstance, uint64(w.next))
	var told archive.Current
	for more := false; ; {
		s.reached(w)
		s.b.note("log", nil)
		if err := s.tellCurrent(ctx, &told); err != nil {
			return err
		}
		if !more && !s.awaitLog(ctx, w.next) {
			if err := ctx.Err(); err != nil {
				return err
			}
			continue
		}
		var err error
		if more, err = w.write(ctx); err != nil {
			return err
		}
	}
}

func (s *session) reached(w *logWriter) {
	s.newest.Store(w.newest.UnixMicro())
	s.through.Store(uint64(w.next - 1))
}

// awaitLog waits for an instance, but not for long, and then for what comes with it.
func (s *session) awaitLog(ctx context.Context, next paxos.Instance) bool {
	wait, cancel := context.WithTimeout(ctx, lookEvery)
	defer cancel()
	if s.b.o.Log.WaitChosen(wait, next) != nil {
		return false
	}
	return retry.Sleep(ctx, gatherFor) == nil
}

// tellCurrent notes until when everything is in the archive, and tells the archive now and then.
func (s *session) tellCurrent(ctx context.Context, told *archive.Current) error {
	if chosen, at, ok := s.b.o.Chosen(); ok {
		s.chosen.add(archive.Current{Through: chosen, At: at})
	}
	through := paxos.Instance(s.through.Load())
	now, ok := s.chosen.reached(through)
	s.b.set(func(st *api.Backup) {
		if st.Through = through; now.At.After(st.At) {
			st.At = now.At
		}
	})
	if !ok || now.At.Sub(told.At) < currentEvery {
		return nil
	}
	if err := s.archive.PutCurrent(ctx, now); err != nil {
		return err
	}
	*told = now
	return nil
}

// copyLook is how often it is looked whether a copy is due.
const copyLook = 10 * time.Second

// makeCopies makes a copy whenever one is due or asked for, and has it restored on trial, until
// something fails.
func (s *session) makeCopies(ctx context.Context) error {
	err := s.awaitFirst(ctx)
	if err != nil {
		return err
	}
	t, err := s.archive.Trial(ctx)
	if err != nil {
		return err
	}
	if s.setTrial(t); t.Wrong != "" {
		s.b.note("restore", errors.New(t.Wrong))
	}
	for {
		asked := s.b.wishes.present()
		copies, due, err := s.due(ctx)
		try, anew := s.planTrial(copies, asked.trial)
		if err == nil && (due || asked.copy || anew) {
			if err = s.makeCopy(ctx); err == nil {
				copies, err = s.sweep(ctx)
			}
			s.b.wishes.fulfilled(wish{copy: err == nil})
			try, _ = s.planTrial(copies, asked.trial)
		}
		if err != nil {
			return err
		}
		s.b.note("copy", nil)
		s.b.set(func(st *api.Backup) {
			if st.Copies = len(copies); st.Copies > 0 {
				st.Copied = copies[len(copies)-1].Made
			}
		})
		if try {
			s.try(ctx, copies[len(copies)-1])
		}
		s.b.wishes.fulfilled(wish{trial: asked.trial})
		if _, anew := s.planTrial(copies, false); anew && try {
			continue // it was of no use
		}
		if err := s.b.wishes.await(ctx, s.nextLook(copies)); err != nil {
			return err
		}
	}
}

// nextLook is how long no copy is due, and no trial again: the store is asked seldom.
func (s *session) nextLook(copies []archive.Copy) time.Duration {
	if len(copies) == 0 {
		return copyLook
	}
	left := s.config.Interval.D() - time.Since(copies[len(copies)-1].Made)
	if again := time.Until(s.tryAgain); again > 0 {
		left = min(left, again)
	}
	return min(max(left, copyLook), time.Hour)
}

// awaitFirst waits until the log follows: a copy is worth nothing without it.
func (s *session) awaitFirst(ctx context.Context) error {
	t := time.NewTicker(lookEvery)
	defer t.Stop()
	for s.through.Load() == 0 {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
	}
	return nil
}

// sweep deletes what is older than is to be kept, and returns the copies that are left.
func (s *session) sweep(ctx context.Context) ([]archive.Copy, error) {
	return s.archive.Sweep(ctx, time.Now().Add(-s.config.Keep.D()), time.Now())
}

// due reports whether a copy is to be made: the newest one is old, or the log does not lead from
// it to now. What is old goes before, so that a target that is full gets room.
func (s *session) due(ctx context.Context) ([]archive.Copy, bool, error) {
	copies, err := s.sweep(ctx)
	if err != nil || len(copies) == 0 {
		return copies, true, err
	}
	newest := copies[len(copies)-1]
	if time.Since(newest.Made) >= s.config.Interval.D() {
		return copies, true, nil
	}
	through := paxos.Instance(s.through.Load())
	spans, err := s.archive.Spans(ctx, newest.Next)
	if err != nil {
		return copies, false, err
	}
	last, _, _ := newest.Reach(spans)
	if last >= through {
		return copies, false, nil
	}
	s.b.o.Logger.Warn("the archive has a gap in the log: a new copy of the data follows",
		telemetry.KeyFrom, uint64(last+1), telemetry.KeyHint, "moments between the gap and the new copy cannot be restored; log.limit says how much of the log is kept for a target that does not answer")
	return copies, true, nil
}
