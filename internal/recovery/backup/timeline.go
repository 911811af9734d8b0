package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// aheadConfirmDelay applies when the master reports that its log is shorter than the archived log.
// A single report may be stale. The cluster is therefore considered to have lost entries only if
// the master keeps reporting a shorter log for this long.
const aheadConfirmDelay = 5 * time.Second

// errDiverged stops the uploads when another cluster with the same ID, such as a copy of this
// cluster, has written a different log history to this cluster's archive.
var errDiverged = errors.New("another cluster with the same ID writes to the target")

// enterTimeline selects the timeline whose archive matches this member's log. If no timeline
// matches, it begins a new timeline.
func (s *session) enterTimeline(ctx context.Context) error {
	t, isNew, err := s.findTimeline(ctx)
	if err != nil {
		return err
	}
	if err := t.Register(ctx, s.store); err != nil {
		return err
	}
	if isNew {
		s.b.o.Logger.Warn("backups continue in a new timeline", telemetry.KeyName, t.ID(), telemetry.KeyReason, t.Reason)
		if publish := s.b.o.TestRestores.Publish; publish != nil {
			publish(events.Event{Kind: events.BackupTimeline,
				Reason: fmt.Sprintf("backups continue in the new timeline %s, and the earlier ones are kept: %s", t.ID(), t.Reason)})
		}
	}
	if s.b.timeline != t.Name() {
		s.b.keyCache.Clear() // the cache is indexed by object name, and different timelines use the same names
		s.b.timeline = t.Name()
	}
	s.timeline = t
	s.archive = archive.Of(s.store, t.Name())
	s.hadBackup = t.Number > 1
	s.archive.SetKeyCache(s.b.keyCache)
	if t.Number > 1 {
		s.b.updateStatus(func(st *api.Backup) { st.Timeline = timelineStatus(t) })
	}
	return nil
}

// findTimeline returns the newest timeline (see archive.Timeline) whose archived log matches this
// member's log. If none matches, it returns a new timeline. An archive that cannot be compared,
// such as an empty one, counts as a match only if it belongs to the newest timeline.
func (s *session) findTimeline(ctx context.Context) (t archive.Timeline, isNew bool, err error) {
	all, err := archive.Timelines(ctx, s.store, s.timeline.Cluster)
	if err != nil || len(all) == 0 {
		return archive.Timeline{Cluster: s.timeline.Cluster, Number: 1}, false, err
	}
	newest, reason := all[len(all)-1], ""
	for _, t := range slices.Backward(all) {
		c, err := s.compare(ctx, archive.Of(s.store, t.Name()))
		switch {
		case err != nil:
			return t, false, err
		case c.Relation == archive.Prefix, c.Relation == archive.Unverified && t == newest:
			return t, false, nil
		case t == newest && c.Relation == archive.Ahead:
			reason = fmt.Sprintf("the cluster's log ends before position %d, which timeline %d has", c.At, t.Number)
		case t == newest:
			reason = fmt.Sprintf("the cluster's log differs from timeline %d at or before position %d", t.Number, c.At)
		}
	}
	return archive.Timeline{
		Cluster: newest.Cluster, Number: newest.Number + 1, Began: s.b.now().UTC(), Reason: reason + "; the cluster's disks were reverted or copied",
	}, true, nil
}

// compare compares an archive with this member's log. If the member is merely lagging, compare
// waits for it to catch up. The result Ahead therefore means that the archive has instances that
// the whole cluster lacks.
func (s *session) compare(ctx context.Context, a *archive.Archive) (archive.Comparison, error) {
	for {
		c, err := a.Compare(ctx, s.b.o.Log)
		if err != nil || c.Relation != archive.Ahead {
			return c, err
		}
		if lost, err := s.awaitChosen(ctx, c.At); err != nil || lost {
			return c, err
		}
	}
}

// awaitChosen waits until this member's log contains instance i, which is already in the archive.
// It stops waiting and returns true if even the master lacks that instance.
func (s *session) awaitChosen(ctx context.Context, i paxos.Instance) (lost bool, err error) {
	var since time.Time // time of the master's first report that lacks the instance
	for began := time.Now(); s.b.o.Log.Chosen() < i; {
		switch chosen, at, ok := s.b.o.Chosen(); {
		case !ok || chosen >= i || at.Before(began):
			since = time.Time{}
		case since.IsZero():
			since = at
		case at.Sub(since) >= aheadConfirmDelay:
			return true, nil
		}
		s.b.recordResult("log", fmt.Errorf("the archive has position %d, and this member's log ends at %d", i, s.b.o.Log.Chosen()))
		if err := retry.Sleep(ctx, pollInterval/4); err != nil {
			return false, err
		}
	}
	return false, nil
}

// verifyTimeline stops the uploads of this session if another cluster has written a different
// history to the archive. Usually the archive still has the log fingerprint (archive.Anchor) that
// this member last wrote, and no further check is needed. Otherwise verifyTimeline compares the
// archive with this member's log.
func (s *session) verifyTimeline(ctx context.Context) error {
	stored, err := s.archive.Anchor(ctx)
	if err != nil || stored == s.anchor {
		return err
	}
	if stored == (archive.Anchor{}) {
		s.invalidate() // the record has been lost, and other objects may have been too
	}
	c, err := s.compare(ctx, s.archive)
	if err != nil {
		return err
	}
	if c.Relation == archive.Diverged || c.Relation == archive.Ahead {
		s.end(errDiverged)
		return errDiverged
	}
	return nil
}

// checkTimelines reports a problem if a restore of the latest point in time would not automatically
// select the timeline to which this member uploads.
func (s *session) checkTimelines(ctx context.Context) error {
	all, err := archive.Timelines(ctx, s.store, s.timeline.Cluster)
	if err != nil || len(all) == 0 {
		return err
	}
	latest, err := archive.ChooseTimeline(ctx, s.store, all, archive.RecoveryTarget{})
	if err != nil && !errors.Is(err, archive.ErrAmbiguous) {
		return err
	}
	var problem error
	if err != nil || latest.Number != s.timeline.Number {
		problem = hint.Add(fmt.Errorf("the target has another recent history of this cluster, so a restore must specify --cluster %s", s.timeline.ID()),
			"stop any copy of this cluster, and delete the timelines that you do not need")
	}
	s.b.recordResult("timelines", problem)
	return nil
}

func timelineStatus(t archive.Timeline) *api.BackupTimeline {
	return &api.BackupTimeline{ID: t.ID(), Began: t.Began, Reason: t.Reason}
}
