package backup

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// retireTimeout limits the last upload with a key that has been replaced.
const retireTimeout = 5 * time.Second

// FileKey is backup.public_key in a member's configuration file or environment.
type FileKey struct {
	Key   string // empty if the member has none
	Known bool   // false if the member has not announced it
}

// AgreedKey returns the public key of a cluster that has no cluster-wide backup.public_key. The key in
// use changes only when all members that have a key have the same one. The first key is the most common
// one. The result is empty while the unknown members could still change that choice.
func AgreedKey(inUse string, members []FileKey) string {
	votes := map[string]int{}
	best, unknown := "", 0
	for _, m := range members {
		if !m.Known {
			unknown++
		} else if m.Key != "" {
			votes[m.Key]++
		}
		if votes[m.Key] > votes[best] {
			best = m.Key
		}
	}
	unanimous := unknown == 0 && len(votes) == 1
	decided := unknown == 0 || 2*votes[best] > len(members)
	if unanimous || (inUse == "" && decided) {
		return best
	}
	return inUse
}

// confirmKey keeps a member with outdated settings from bringing back an earlier key.
func (s *session) confirmKey(ctx context.Context) error {
	keys, err := s.archive.KeyHistory(ctx)
	if err != nil || keys.Since() == 0 || keys.Uses(s.to) {
		return err
	}
	if !s.configIsCurrent(ctx) {
		return errors.New("the archive has another key, and this node's settings may be outdated")
	}
	s.b.o.Logger.Info("backup key changed", telemetry.KeyTo, s.to.String())
	return nil
}

// retireKey is called when the session has ended. If the key has changed, it archives the rest of the
// log with the old key, so that the last seconds before the change do not need the new one.
func (s *session) retireKey(ctx context.Context) {
	now := s.b.o.Config()
	if now.PublicKey == s.config.PublicKey || now.Target != s.config.Target || s.archived.Load() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), retireTimeout)
	defer cancel()
	if err := s.archiveUntil(ctx, s.b.now()); err != nil {
		s.b.o.Logger.Warn("the last commits before the change of the backup key need both keys", telemetry.KeyError, err)
	}
}

// archiveUntil archives all commits up to a time, unless another sender has begun to use other keys.
func (s *session) archiveUntil(ctx context.Context, until time.Time) error {
	var p archive.Progress
	err := retry.Until(ctx, pollInterval/20, func() (known bool) {
		p.Through, p.At, known = s.b.o.Chosen()
		return known && !p.At.Before(until)
	})
	if err != nil {
		return err
	}
	if err := errors.Join(s.b.o.Log.WaitChosen(ctx, p.Through), s.verifyTimeline(ctx)); err != nil {
		return err
	}
	if keys, err := s.archive.KeyHistory(ctx); err != nil || !keys.Uses(s.to) {
		return err
	}
	w, end := s.writer(), s.archived.Load()
	w.next, w.newest = end.Last+1, end.Newest
	w.clock.Newest = end.Newest
	if err := w.upload(ctx, p.Through); err != nil {
		return err
	}
	p.End = w.next - 1
	return s.putCurrent(ctx, p)
}
