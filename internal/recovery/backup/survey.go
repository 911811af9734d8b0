package backup

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// The sender lists the backup target periodically. To limit the request rate, the interval grows
// with the archive: it is surveyInterval, plus another surveyInterval for every surveyPage objects.
//
// A bucket's requests cost money, so bucketSurveyInterval replaces surveyInterval while there is nothing to
// repair. The manifests, and all that the latest point in time needs, are checked at that interval in an archive of any size.
const (
	surveyInterval       = 10 * time.Second
	bucketSurveyInterval = 5 * time.Minute
	surveyPage           = 4000
)

// listing is an inventory that the sender has taken.
type listing struct {
	*archive.Inventory
	began   time.Time
	expires time.Time
	changes uint64             // session.changes when it began
	base    archive.FullBackup // the backup that restores the latest point in time; zero if none does
	slow    bool               // bucketSurveyInterval applies
}

// invalidate records that the last inventory may be wrong. The restorable time in the status does not
// advance until watchTarget has taken another.
func (s *session) invalidate() { s.changes.Add(1) }

// validListing returns the last inventory, or nil if it has been invalidated.
func (s *session) validListing() *listing {
	if l := s.listing.Load(); l != nil && l.changes == s.changes.Load() {
		return l
	}
	return nil
}

func (s *session) restorable() bool {
	l := s.validListing()
	return l != nil && l.base.ID != ""
}

// watchTarget periodically checks the target and refills gaps in the archived log. It returns when
// either step fails.
func (s *session) watchTarget(ctx context.Context) error {
	since := time.Now()
	if _, err := s.awaitThrough(ctx, 1); err != nil {
		return err
	}
	for {
		if err := s.survey(ctx, since); err != nil {
			s.invalidate()
			return err
		}
		s.b.recordResult("survey", nil)
		if err := s.awaitSurvey(ctx); err != nil {
			return err
		}
		since = time.Now()
	}
}

func (s *session) awaitSurvey(ctx context.Context) error {
	began := time.Now()
	return retry.Until(ctx, pollInterval, func() bool {
		l := s.validListing()
		return l == nil || !time.Now().Before(l.expires) || (l.slow && time.Since(began) >= bucketSurveyInterval)
	})
}

// survey checks the target. It can use an inventory that was begun after the given time.
func (s *session) survey(ctx context.Context, since time.Time) error {
	if err := s.timeline.Register(ctx, s.store); err != nil {
		return err
	}
	confirmed, err := s.confirmListing(ctx)
	if err != nil {
		return err
	}
	if !confirmed {
		v, err := s.inventoryAfter(ctx, since)
		if err != nil {
			return err
		}
		if err := s.refillLog(ctx, v, v.FirstNeeded()); err != nil {
			return err
		}
	}
	if err := s.checkTimelines(ctx); err != nil {
		return err
	}
	return s.archive.PutMembers(ctx, s.b.o.Members())
}

// confirmListing reports whether the last inventory can remain in use.
func (s *session) confirmListing(ctx context.Context) (bool, error) {
	l := s.validListing()
	if l == nil || !l.slow || !time.Now().Before(l.expires) {
		return false, nil
	}
	intact, err := l.StillRestores(ctx, l.base, s.retention(s.b.now()).Horizon)
	if !intact {
		s.invalidate()
	}
	return intact, err
}

// refreshInventory takes the archive's inventory and publishes what can be restored.
func (s *session) refreshInventory(ctx context.Context) (*archive.Inventory, error) {
	return s.inventoryAfter(ctx, time.Now())
}

// inventoryAfter is like refreshInventory, but accepts the last inventory if it was begun after a time.
func (s *session) inventoryAfter(ctx context.Context, since time.Time) (v *archive.Inventory, err error) {
	if err := s.b.surveying.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.b.surveying.Release(1)
	if l := s.validListing(); l != nil && l.began.After(since) {
		return l.Inventory, nil
	}
	l := &listing{began: time.Now(), changes: s.changes.Load()}
	if l.Inventory, err = s.archive.Inventory(ctx); err != nil {
		s.invalidate()
		return nil, err
	}
	candidates, reason := l.Candidates(archive.RecoveryTarget{})
	interval := surveyInterval
	if reason == nil {
		l.base = candidates[0].FullBackup
	}
	if l.slow = s.isBucket() && reason == nil && !s.mayRefill(l.Inventory); l.slow {
		interval = bucketSurveyInterval
	}
	l.expires = time.Now().Add(interval * time.Duration(1+l.Objects/surveyPage))
	s.listing.Store(l)
	s.examine(l.Inventory, reason)
	return l.Inventory, nil
}

// examine reports what an inventory shows, and requests a full backup if necessary. The caller holds surveying.
func (s *session) examine(v *archive.Inventory, unrestorable error) {
	s.noticeLoss(v.FullBackups)
	s.publish(v, unrestorable)
	s.hadBackup = s.hadBackup || len(v.FullBackups) > 0 || !v.TestRestore.At.IsZero()
	if errors.Is(unrestorable, archive.ErrNoBackup) && !s.hadBackup {
		unrestorable = nil // waiting for the first full backup is not a problem
	}
	s.b.recordResult("archive", unrestorable)
	all := v.Coverage()
	s.replacement.set(len(all) == 0 || all[len(all)-1].Limit != nil || v.MayNeedOtherKey(s.to))
	if s.replacement.due() {
		s.b.requests.add(requestSet{}) // add an empty request, only to wake makeCopies
	}
}

func (s *session) publish(v *archive.Inventory, unrestorable error) {
	var end time.Time
	if ranges := v.Ranges(); len(ranges) > 0 {
		end = ranges[len(ranges)-1].To
	}
	defects := len(v.Defects())
	s.b.updateStatus(func(st *api.Backup) {
		st.Unexamined = false
		st.FullBackups = len(v.FullBackups)
		st.LastFullBackup = newestCopy(v).Completed
		st.Defects = defects
		if st.Trial == nil {
			st.Trial = testRestoreStatus(v.TestRestore)
		}
		st.Unrestorable = errorText(unrestorable)
		if unrestorable != nil || end.After(st.At) {
			st.At = end
		}
	})
}

// newestCopy returns the newest full backup, or the zero value.
func newestCopy(v *archive.Inventory) archive.FullBackup {
	if len(v.FullBackups) == 0 {
		return archive.FullBackup{}
	}
	return v.FullBackups[len(v.FullBackups)-1]
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
