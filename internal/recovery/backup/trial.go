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
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

// A backup that was never restored is none. So a follower restores the newest one aside now and
// then, from what lies in the target, and compares all rows with what an audit found in the
// cluster at the same places of the log. It can open only what it has sealed itself: see
// archive.Memory. Where that does not reach, a new copy is made first.

const (
	// trialName is the folder in the data directory in which a trial restores.
	trialName = "trial"
	// trialLimit is how long a trial may take.
	trialLimit = 24 * time.Hour
	// recordFor is how long an audit is waited for. What it has not compared by then no trial does.
	recordFor = 2 * time.Hour
	// trialAgain is after how long a trial that could not be carried out is begun anew, at first;
	// each time twice as long, up to trialLater.
	trialAgain = time.Minute
	trialLater = time.Hour
)

// Trials is what trial restores need of a node.
type Trials struct {
	Config  func() *config.Config
	Install install.Install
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
	errNoFollower = errors.New("this node does not follow a master now")
	errCopyAsked  = errors.New("a new copy of the data was asked for")
)

// planTrial says whether the newest copy is to be restored now, and whether a new one has to be made
// before. Opens says that this process can open it.
func planTrial(last archive.Trial, newest archive.Copy, opens bool, every time.Duration, now time.Time) (try, anew bool) {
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
func (s *session) planTrial(copies []archive.Copy, asked bool) (try, anew bool) {
	if s.b.o.Trials.Record == nil || !s.b.o.Trials.Follows() || len(copies) == 0 {
		return false, false
	}
	newest := copies[len(copies)-1]
	opens := s.b.memory.HasCopy(newest)
	every := s.config.Verify.D()
	switch {
	case asked:
		return true, !opens
	case every == 0 || time.Now().Before(s.tryAgain):
		return false, false
	}
	return planTrial(s.trial, newest, opens, every, time.Now())
}

// try restores the newest copy aside, and notes what comes of it.
func (s *session) try(ctx context.Context, newest archive.Copy) {
	o, began := &s.b.o, time.Now()
	o.Logger.Info("trial restore begins", telemetry.KeyBytes, newest.Bytes)
	s.b.set(func(st *api.Backup) { st.Trying = true })
	defer s.b.set(func(st *api.Backup) { st.Trying = false })
	rows, wrong, err := s.restoreAside(ctx, newest)
	if ctx.Err() != nil {
		return
	}
	t := archive.Trial{At: time.Now(), Good: s.trial.Good, Copy: newest.ID}
	if err == nil && wrong == nil {
		t.Good = t.At
	} else if err == nil {
		t.Wrong, t.Failures = unnamed(wrong), s.trial.Failures+1
	}
	if err == nil {
		err = s.archive.PutTrial(ctx, t)
	}
	if errors.Is(err, archive.ErrForgotten) {
		s.b.memory.Clear() // a new copy is made first
	}
	if err != nil {
		s.tryPause = min(max(2*s.tryPause, trialAgain), trialLater)
		s.tryAgain = time.Now().Add(s.tryPause)
		o.Logger.Info("trial restore not finished", telemetry.KeyError, err)
		if !errors.Is(err, errNoFollower) && !errors.Is(err, errCopyAsked) {
			s.b.note("trial", err)
		}
		return
	}
	s.tryPause = 0
	s.b.note("trial", nil)
	s.b.note("restore", wrong)
	s.setTrial(t)
	e := events.Event{Kind: events.BackupTried, Took: time.Since(began)}
	if wrong != nil {
		e.Reason = wrong.Error()
		o.Logger.Error("the newest backup cannot be restored", telemetry.KeyError, wrong, telemetry.KeyHint, trialHint)
	} else {
		e.Reason = fmt.Sprintf("the newest backup was restored aside, and its rows are the cluster's: %d were compared", rows)
		o.Logger.Info("trial restore complete", telemetry.KeyCount, rows, telemetry.KeyDuration, time.Since(began))
	}
	o.Trials.Tell(e)
}

// trialHint is what to do about a backup that cannot be restored.
const trialHint = "a new copy of the data follows, and is tried, too; 'phxsql backup check' names what is damaged in the older ones"

func (s *session) setTrial(t archive.Trial) {
	s.trial = t
	s.b.set(func(st *api.Backup) { st.Trial = trialStatus(t) })
}

func trialStatus(t archive.Trial) *api.BackupTrial {
	if t.At.IsZero() {
		return nil
	}
	return &api.BackupTrial{At: t.At, Good: t.Good, Wrong: t.Wrong}
}

// unnamed says what is wrong without what clients have stored: the archive has it unsealed.
func unnamed(err error) string {
	var differs *restore.DifferError
	switch {
	case errors.Is(err, archive.ErrDamaged), errors.Is(err, archive.ErrNotFound):
		return err.Error()
	case errors.As(err, &differs), errors.Is(err, consistency.ErrDiffered):
		return "the restored rows are not the cluster's"
	}
	return "it could not be restored"
}

// restoreAside carries a trial out. Wrong is what is wrong with the backup; an error says that it
// is not known.
func (s *session) restoreAside(ctx context.Context, newest archive.Copy) (rows uint64, wrong, err error) {
	o := &s.b.o
	ctx, end := context.WithTimeout(ctx, trialLimit)
	defer end()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	cfg := *o.Trials.Config()
	cfg.Node.DataDir = s.b.trialDir()
	if err := errors.Join(os.RemoveAll(cfg.Node.DataDir), s.b.checkRoom(newest.Bytes)); err != nil {
		return rows, nil, err
	}
	go s.guardTrial(ctx, cancel)
	want, err := o.Trials.Record(ctx, recordFor)
	if errors.Is(err, consistency.ErrDiffered) {
		return rows, err, nil
	}
	if err == nil {
		err = s.awaitThrough(ctx, o.Log.Chosen())
	}
	if err != nil {
		return rows, nil, cmp.Or(context.Cause(ctx), err)
	}
	pace, done := o.Pace()
	defer done()
	store := &trialStore{Store: s.store, pace: pace}
	rows, wrong = restore.Try(ctx, restore.Options{
		Store: store, Cluster: s.archive.Cluster, Keys: s.b.memory.Keys(), Config: cfg, Install: o.Trials.Install,
		Tell: func(restore.Progress) {}, Logger: o.Logger,
	}, want, cfg.Audit.ProveRate)
	if ctx.Err() != nil || store.fails.Load() || errors.Is(wrong, archive.ErrForgotten) {
		return rows, nil, cmp.Or(context.Cause(ctx), wrong)
	}
	return rows, wrong, nil
}

// trialDir is where trials restore.
func (b *Backup) trialDir() string {
	return filepath.Join(filepath.Dir(filepath.Dir(b.o.Server.Socket())), trialName)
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
		case s.b.wishes.present().copy:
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
	if err != nil && ctx.Err() == nil && !errors.Is(err, archive.ErrNotFound) {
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
