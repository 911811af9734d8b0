package consistency

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
)

const (
	// restFactor is the ratio of the interval to the duration of a long check. Checks then run for a
	// tenth of the time.
	restFactor = 9
	// longCheck is the duration from which a check extends the interval.
	longCheck = time.Minute
)

// intervalAfter returns the interval that follows a check of the given duration.
func intervalAfter(took time.Duration, c config.Audit) time.Duration {
	if took < longCheck {
		return c.Interval.D()
	}
	return max(c.Interval.D(), min(restFactor*took, c.MaxInterval.D()))
}

// schedule determines when the master starts a check automatically.
type schedule struct {
	last   time.Time // start of the current waiting period between checks
	resume time.Time // when to look for an interrupted check to resume; zero means at the end of the waiting period
	// previous is the latest checkpoint of any master. It is read when audit.interval has passed.
	previous *checkpoint
}

// restart resets the schedule of consistency checks when this node becomes the master. A new master
// waits for at least audit.interval before it starts a new check. If a check was interrupted, the
// new master resumes it sooner, after resumeAfter.
func (s *schedule) restart(now time.Time) { *s = schedule{last: now, resume: now.Add(resumeAfter)} }

// rested reports whether the interval that follows the previous check has passed. It is counted from
// the end of that check, so that changes of the master do not postpone checks indefinitely. It is also
// counted from s.last, because the end is known only by another member's clock.
func (s *schedule) rested(now time.Time, c config.Audit) bool {
	if s.previous.From != nil { // that check has not finished
		return true
	}
	interval := intervalAfter(time.Duration(s.previous.Result.Took), c)
	return now.Sub(s.previous.At) >= interval || now.Sub(s.last) >= interval
}

// due reports whether it is time to start a consistency check. If an interrupted check should be
// resumed instead, it also returns the checkpoint from which to continue.
func (a *Checker) due(ctx context.Context, s *schedule, now time.Time) (*checkpoint, bool) {
	switch c := a.o.Settings(); {
	case !a.o.State().Master:
		s.restart(now)
	case !c.Enabled:
	case a.soon.Swap(false):
		return nil, true
	case now.Sub(s.last) >= c.Interval.D():
		if s.previous == nil {
			s.previous = new(a.newestCheckpoint(ctx))
		}
		if s.rested(now, c) {
			return a.interrupted(ctx), true
		}
	case !s.resume.IsZero() && !now.Before(s.resume):
		s.resume = time.Time{}
		from := a.interrupted(ctx)
		return from, from != nil
	}
	return nil, false
}
