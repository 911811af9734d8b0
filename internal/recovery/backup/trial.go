package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/consistency"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/restore"
	"github.com/phxsql/phxsql/paxos"
)

// A backup that was never restored is none. So a follower restores the newest one aside now and
// then, from what lies in the target, and compares all rows with what an audit found in the
// cluster at the same places of the log. It can open only what it has sealed itself: see
// archive.Memory. Where that does not reach, a new copy is made first.

const (
	// trialName is the folder in the staging or data directory in which a trial restores.
	trialName = "trial"
	// trialLimit is how long a trial may take.
	trialLimit = 24 * time.Hour
	// recordFor is how long an audit is waited for. What it has not compared by then no trial does.
	recordFor = 2 * time.Hour
	// trialAgain is after how long a trial that could not be carried out is retried, at first;
	// each time twice as long, up to trialLater.
	trialAgain = time.Minute
	trialLater = time.Hour
)

// Trials is what trial restores need of a node.
type Trials struct {
	Config  func() *config.Config
	Install install.Install
	Group   paxos.Group
	// Serve is described at restore.Trial.
	Serve func(context.Context, config.Config) error
	// Record runs an audit, and returns what this member found, or what it has found after most.
	Record func(ctx context.Context, most time.Duration) (*consistency.Recording, error)
	// Follows reports that this node is no master, nor about to be one: only then it may be
	// kept busy.
	Follows func() bool
	// Tell tells all members what came of one.
	Tell func(events.Event)
}

// These end a trial.
var (
	errNoFollower = errors.New("this node is not currently following a master")
	errCopyAsked  = errors.New("a new full backup was requested")
)

// planTrial says whether the newest copy is to be restored now, and whether a new one has to be made
// before. Opens says that this process can open it.
func planTrial(last archive.Trial, newest archive.Copy, opens bool, every time.Duration, now time.Time) (try, newBackup bool) {
	since := now.Sub(last.At)
	switch {
	case last.Wrong != "" && last.Copy == newest.ID: // it is of no use: another one, but not again and again
		try = last.Failures == 1 || since >= every
		return try, try
	case last.Wrong != "", since >= every:
		try = true
	case last.Copy != newest.ID: // so that a copy is tried when it is new, and not before the next one
		try = since >= every/2
	}
	return try, try && !opens
}

// planTrial does so for this node.
func (s *session) planTrial(newest archive.Copy, asked bool) (try, newBackup bool) {
	if s.b.o.Trials.Record == nil || !s.b.o.Trials.Follows() || newest.ID == "" {
		return false, false
	}
	opens := s.b.memory.HasCopy(newest)
	every := s.config.Verify.D()
	switch {
	case asked:
		return true, !opens
	case every == 0 || s.replacement.pending() || time.Now().Before(s.tryAgain):
		return false, false
	case s.config.Time != "" && s.trial.Wrong == "": // only after a full backup, which keeps it near that time
		return opens && s.trial.Copy != newest.ID && time.Since(s.trial.At) >= every/2, false
	}
	return planTrial(s.trial, newest, opens, every, time.Now())
}

// trialResult is the outcome of a trial restore. At most one of its errors is set.
type trialResult struct {
	rows  uint64
	wrong error // why the backup cannot be restored
	err   error // why the trial was not completed
}

// interrupted reports whether the trial ended for a reason that a new full backup or another member
// resolves.
func (r trialResult) interrupted() bool {
	_, repaired := errors.AsType[*archive.InexactError](r.err)
	return repaired || errors.Is(r.err, errCopyAsked) || errors.Is(r.err, archive.ErrForgotten) ||
		errors.Is(r.err, errNoFollower) || errors.Is(r.err, context.Canceled)
}

// try runs a trial restore of the newest full backup and publishes the result.
func (s *session) try(ctx context.Context, newest archive.Copy) trialResult {
	o, began := &s.b.o, time.Now()
	o.Logger.Info("trial restore started", telemetry.KeyBytes, newest.Bytes)
	s.b.set(func(st *api.Backup) { st.Trying = true })
	defer s.b.set(func(st *api.Backup) { st.Trying, st.TrialProgress = false, nil })
	r := s.restoreAside(ctx, newest)
	if r.err == nil {
		if err := s.saveTrial(ctx, newest, r.wrong); err != nil {
			r = trialResult{err: err}
		}
	}
	if r.err != nil {
		s.postponeTrial(r)
		return r
	}
	s.tryPause, s.tryAgain = 0, time.Time{}
	s.b.note("trial", nil)
	e := events.Event{Kind: events.BackupTried, Took: time.Since(began), Reason: errorText(r.wrong)}
	if r.wrong != nil {
		o.Logger.Error("the latest backup cannot be restored", telemetry.KeyError, r.wrong, telemetry.KeyHint, trialHint)
	} else {
		e.Reason = fmt.Sprintf("the latest backup was restored and served a write, and its rows match the cluster's: %d were compared", r.rows)
		o.Logger.Info("trial restore complete", telemetry.KeyCount, r.rows, telemetry.KeyDuration, e.Took)
	}
	o.Trials.Tell(e)
	return r
}

// saveTrial records a completed trial in the status and in the archive.
func (s *session) saveTrial(ctx context.Context, backup archive.Copy, wrong error) error {
	s.b.note("restore", wrong)
	t := archive.Trial{At: time.Now(), Good: s.trial.Good, Copy: backup.ID}
	if wrong == nil {
		t.Good = t.At
	} else {
		t.Wrong, t.Failures = unnamed(wrong), s.trial.Failures+1
	}
	if err := errors.Join(s.archive.MarkDamaged(ctx, wrong), s.archive.PutTrial(ctx, t)); err != nil {
		return err
	}
	s.setTrial(t)
	return nil
}

// postponeTrial schedules another attempt after a trial that was not completed.
func (s *session) postponeTrial(r trialResult) {
	s.b.o.Logger.Info("trial restore not finished", telemetry.KeyError, r.err)
	if errors.Is(r.err, errCopyAsked) {
		return // it follows the new full backup
	}
	if errors.Is(r.err, archive.ErrForgotten) {
		s.b.memory.Clear() // forces a new full backup
	}
	s.tryPause = min(max(2*s.tryPause, trialAgain), trialLater)
	s.tryAgain = time.Now().Add(s.tryPause)
	if !errors.Is(r.err, errNoFollower) {
		s.b.note("trial", r.err)
	}
}

// trialHint is what to do about a backup that cannot be restored.
const trialHint = "a new full backup is taken and verified automatically; 'phxsql backup check' lists damaged objects in the older ones"

func (s *session) setTrial(t archive.Trial) {
	s.trial = t
	s.b.set(func(st *api.Backup) { st.Trial = trialStatus(t) })
}

func trialStatus(t archive.Trial) *api.BackupTrial {
	if t.At.IsZero() {
		return nil
	}
	return &api.BackupTrial{At: t.At, Good: t.Good, Wrong: rowdata.Message(t.Wrong)}
}

// unnamed says what is wrong without what clients have stored: the archive has it unsealed.
func unnamed(err error) string {
	var differs *restore.DifferError
	var gap *archive.GapError
	switch {
	case archive.IsLost(err), errors.Is(err, archive.ErrMixed), errors.As(err, &gap):
		return err.Error()
	case errors.As(err, &differs), errors.Is(err, consistency.ErrDiffered):
		return "the restored rows differ from the cluster's"
	}
	return "it could not be restored"
}

// restoreAside records the cluster's checksums and restores a full backup against them.
func (s *session) restoreAside(ctx context.Context, backup archive.Copy) trialResult {
	o := &s.b.o
	ctx, end := context.WithTimeout(ctx, trialLimit)
	defer end()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if err := errors.Join(os.RemoveAll(s.b.trialDir()), s.b.checkRoom(backup.Bytes)); err != nil {
		return trialResult{err: err}
	}
	go s.guardTrial(ctx, cancel)
	want, err := o.Trials.Record(ctx, recordFor)
	if errors.Is(err, consistency.ErrDiffered) {
		return trialResult{wrong: err}
	}
	if err == nil {
		_, err = s.awaitThrough(ctx, o.Log.Chosen())
	}
	if err == nil {
		err = s.resealLog(ctx, backup.Next)
	}
	if err != nil {
		return trialResult{err: cmp.Or(context.Cause(ctx), err)}
	}
	return s.restoreAgainst(ctx, backup, want)
}

func (s *session) restoreAgainst(ctx context.Context, backup archive.Copy, want *consistency.Recording) trialResult {
	o := &s.b.o
	pace, done := o.Pace()
	defer done()
	store := &trialStore{Store: s.store, pace: pace}
	rows, err := restore.Try(ctx, restore.Options{
		Store: store, Cluster: s.timeline.ID(), Backup: backup.ID, Keys: s.b.memory.Keys(),
		Config: restore.TrialConfig(*o.Trials.Config(), s.b.trialDir()), Group: o.Trials.Group, Install: o.Trials.Install,
		Logger: o.Logger,
		Tell: func(p restore.Progress) {
			s.b.set(func(st *api.Backup) { st.TrialProgress = new(api.RestoreProgress(p)) })
		},
	}, restore.Trial{Want: want, Serve: o.Trials.Serve})
	if r := (trialResult{err: cmp.Or(context.Cause(ctx), err)}); err != nil && (ctx.Err() != nil || store.fails.Load() || r.interrupted()) {
		return r
	}
	return trialResult{rows: rows, wrong: err}
}

// trialDir is where trials restore.
func (b *Backup) trialDir() string {
	return filepath.Join(cmp.Or(b.o.StagingDir, b.dataDir()), trialName)
}

// guardTrial ends a trial when the node is needed for something else, or its disk gets full.
func (s *session) guardTrial(ctx context.Context, cancel func(error)) {
	t := time.NewTicker(lookEvery)
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		err := s.b.checkRoom(0)
		switch {
		case !s.b.o.Trials.Follows():
			err = errNoFollower
		case s.b.wishes.present().copy, s.replacement.due():
			err = errCopyAsked
		}
		if err != nil {
			cancel(err)
			return
		}
	}
}

// trialStore reads at the pace of copies, and knows whether the store failed.
type trialStore struct {
	archive.Store
	pace  func(ctx context.Context, bytes int)
	fails atomic.Bool
}

func (t *trialStore) note(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !archive.IsLost(err) {
		t.fails.Store(true)
	}
}

func (t *trialStore) Get(ctx context.Context, name string) ([]byte, error) {
	b, err := t.Store.Get(ctx, name)
	t.note(ctx, err)
	t.pace(ctx, len(b))
	return b, err
}

func (t *trialStore) List(ctx context.Context, folder, after string) iter.Seq2[archive.Object, error] {
	return func(yield func(archive.Object, error) bool) {
		for o, err := range t.Store.List(ctx, folder, after) {
			t.note(ctx, err)
			if !yield(o, err) {
				return
			}
		}
	}
}
