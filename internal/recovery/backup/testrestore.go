package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/cluster/verify/consistency"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/platform/staging"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/restore"
	"github.com/phxsql/phxsql/paxos"
)

// A test restore verifies a backup. A follower periodically restores the newest backup from the
// target into a scratch directory. Just before that, it runs a consistency check of the cluster and
// records the row checksums. The restored rows must have the same checksums at the same log
// positions.
//
// The follower can decrypt only objects that it has written itself; see archive.KeyCache. If the
// restore needs other objects, the follower takes a new full backup first.

const (
	// TestRestoreName is the scratch directory of test restores, in the staging or data directory.
	TestRestoreName = "trial"
	// The buffer pool of a test restore is at most the size of the data divided by dataPerPool.
	dataPerPool = 4
	// recordTimeout limits the wait for the consistency check that computes the expected row
	// checksums. If the check takes longer, the test restore compares only the rows whose checksums
	// have been computed.
	recordTimeout = 2 * time.Hour
	// minTestRestoreBackoff is the first retry delay after a test restore could not be completed. It
	// doubles each time, up to maxTestRestoreBackoff.
	minTestRestoreBackoff = time.Minute
	maxTestRestoreBackoff = time.Hour
)

// TestRestores holds the dependencies of test restores.
type TestRestores struct {
	Config  func() *config.Config
	Install func() install.Install
	Group   paxos.Group
	// BufferPool returns the largest buffer pool that the machine can spare.
	BufferPool func() int64
	// Serve starts the restored node, commits a write and stops the node; see restore.TestRestore.
	Serve func(context.Context, config.Config) error
	// Record runs a consistency check and returns the row checksums that this member has computed.
	// After the timeout, it returns the checksums computed so far.
	Record func(ctx context.Context, timeout time.Duration) (*consistency.Recording, error)
	// IsFollower reports whether this node is a follower that is not about to become the master.
	// Only such a node may run a test restore, because a test restore causes load.
	IsFollower func() bool
	// CheckKeyVolume returns an error if the key directory cannot take the keys of a test restore. It does not hang.
	CheckKeyVolume func(context.Context) error
	// Publish publishes an event, such as the result of a test restore, to all members.
	Publish func(events.Event)
}

// These errors abort a test restore.
var (
	errNoFollower    = errors.New("this node is not currently following a master")
	errCopyRequested = errors.New("a new full backup was requested")
)

// planTestRestore reports whether a test restore is due, and whether a new full backup must be taken
// first. The third argument says whether this process can decrypt the newest backup.
func planTestRestore(last archive.TestRestore, newest archive.FullBackup, decryptable bool, every time.Duration, now time.Time) (try, newBackup bool) {
	since := now.Sub(last.At)
	switch {
	case last.Failure != "" && last.Copy == newest.ID:
		// The newest backup failed its test restore. If this is the first failure since the last
		// success, take and verify a new backup immediately. Otherwise do so only once per
		// backup.verify interval.
		try = last.Failures == 1 || since >= every
		return try, try
	case last.Failure != "", since >= every:
		try = true
	case last.Copy != newest.ID: // the newest backup is unverified; verify it after half the interval, rather than shortly before the next backup replaces it
		try = since >= every/2
	}
	return try, try && !decryptable
}

// planTestRestore reports whether this node should run a test restore now, and whether it must take a
// new full backup first. The parameter asked is true if a test restore has been requested.
func (s *session) planTestRestore(newest archive.FullBackup, asked bool) (try, newBackup bool) {
	if s.b.o.TestRestores.Record == nil || !s.b.o.TestRestores.IsFollower() || newest.ID == "" {
		return false, false
	}
	decryptable := s.b.keyCache.HasCopy(newest)
	every := s.config.Verify.D()
	switch {
	case asked:
		return true, !decryptable
	case every == 0 || s.replacement.pending() || time.Now().Before(s.nextTestRestoreAt):
		return false, false
	case s.config.Time != "" && s.testRestore.Failure == "":
		// The operator has chosen a time of day for full backups (backup.time). Test restores
		// should run near that time too, so start one only right after a full backup.
		return decryptable && s.testRestore.Copy != newest.ID && s.b.now().Sub(s.testRestore.At) >= every/2, false
	}
	return planTestRestore(s.testRestore, newest, decryptable, every, s.b.now())
}

// testRestoreResult is the outcome of a test restore. At most one of its errors is set.
type testRestoreResult struct {
	rows    uint64
	partial bool  // not all rows were compared
	defect  error // why the backup cannot be restored
	err     error // why the test restore was not completed
}

// interrupted reports whether the test restore was aborted, but a retry may succeed. The retry may
// need a new full backup first, or may have to run on another member.
func (r testRestoreResult) interrupted() bool {
	_, repaired := errors.AsType[*archive.InexactError](r.err)
	return repaired || errors.Is(r.err, errCopyRequested) || errors.Is(r.err, archive.ErrKeyNotCached) ||
		errors.Is(r.err, errNoFollower) || errors.Is(r.err, context.Canceled)
}

// runTestRestore runs a test restore of the newest full backup and publishes the result.
func (s *session) runTestRestore(ctx context.Context, newest archive.FullBackup) testRestoreResult {
	o, began := &s.b.o, time.Now()
	o.Logger.Info("test restore started", telemetry.KeyBytes, newest.Bytes)
	s.b.updateStatus(func(st *api.Backup) { st.TrialRunning = true })
	defer s.b.updateStatus(func(st *api.Backup) { st.TrialRunning, st.TrialProgress = false, nil })
	r := s.recordAndRestore(ctx, newest)
	if r.err == nil {
		if err := s.saveTestRestore(ctx, newest, r); err != nil {
			r = testRestoreResult{err: err}
		}
	}
	if r.err == nil && r.defect == nil {
		s.b.recordResult("test", nil)
	} else if !r.interrupted() {
		s.b.recordResult("test", errTestsFailed)
	}
	if r.err != nil {
		s.postponeTestRestore(r)
		return r
	}
	s.testRestoreBackoff, s.nextTestRestoreAt = 0, time.Time{}
	s.b.recordResult("trial", nil)
	e := events.Event{Kind: events.TrialRestoreRan, Took: time.Since(began), Reason: errorText(r.defect)}
	if r.defect != nil {
		o.Logger.Error("the latest backup cannot be restored", telemetry.KeyError, r.defect,
			telemetry.KeyHint, remedy.Of(problem.BackupNotRestorable, remedy.English))
	} else {
		e.Reason = fmt.Sprintf("the latest backup was restored and served a write, and its rows match the cluster's: %d compared", r.rows)
		if r.partial {
			e.Reason += ", which is not all of them"
		}
		o.Logger.Info("test restore complete", telemetry.KeyCount, r.rows, telemetry.KeyDuration, e.Took)
	}
	o.TestRestores.Publish(e)
	return r
}

// saveTestRestore records a completed test restore in the status and in the archive.
func (s *session) saveTestRestore(ctx context.Context, backup archive.FullBackup, r testRestoreResult) error {
	defect := r.defect
	s.b.recordResult("restore", defect)
	t := archive.TestRestore{At: s.b.now(), LastSuccess: s.testRestore.LastSuccess, Copy: backup.ID, Partial: r.partial}
	if defect == nil {
		t.LastSuccess = t.At
	} else {
		t.Failure, t.Failures = redactedReason(defect), s.testRestore.Failures+1
	}
	if err := errors.Join(s.archive.MarkDamaged(ctx, defect), s.archive.PutTestRestore(ctx, t)); err != nil {
		return err
	}
	if defect != nil {
		s.invalidate() // the inventory lacks the damage marker
	}
	s.setTestRestore(t)
	return nil
}

// postponeTestRestore schedules another attempt after a test restore that was not completed.
func (s *session) postponeTestRestore(r testRestoreResult) {
	s.b.o.Logger.Info("test restore not finished", telemetry.KeyError, r.err)
	if errors.Is(r.err, errCopyRequested) {
		return // no delay is needed: the test restore runs again after the new full backup
	}
	if errors.Is(r.err, archive.ErrKeyNotCached) {
		s.b.keyCache.Clear() // dropping the cached keys forces a new full backup
	}
	s.testRestoreBackoff = min(max(2*s.testRestoreBackoff, minTestRestoreBackoff), maxTestRestoreBackoff)
	s.nextTestRestoreAt = time.Now().Add(s.testRestoreBackoff)
	if !errors.Is(r.err, errNoFollower) {
		s.b.recordResult("trial", r.err)
	}
}

func (s *session) setTestRestore(t archive.TestRestore) {
	s.testRestore = t
	s.b.updateStatus(func(st *api.Backup) { st.Trial = testRestoreStatus(t) })
}

func testRestoreStatus(t archive.TestRestore) *api.BackupTrial {
	if t.At.IsZero() {
		return nil
	}
	return &api.BackupTrial{At: t.At, LastSuccess: t.LastSuccess, Partial: t.Partial, Defect: rowdata.Message(t.Failure)}
}

// redactedReason describes a failure without user data, because the archive stores the text
// unencrypted.
func redactedReason(err error) string {
	var differs *restore.MismatchError
	var gap *archive.GapError
	switch {
	case archive.IsLost(err), errors.Is(err, archive.ErrMixed), errors.As(err, &gap):
		return err.Error()
	case errors.As(err, &differs), errors.Is(err, consistency.ErrDiffered):
		return "the restored rows differ from the cluster's"
	}
	return "it could not be restored"
}

// recordAndRestore records the cluster's row checksums, restores a full backup, and compares the
// restored rows with those checksums.
func (s *session) recordAndRestore(ctx context.Context, backup archive.FullBackup) testRestoreResult {
	o := &s.b.o
	if err := o.TestRestores.CheckKeyVolume(ctx); err != nil {
		return testRestoreResult{err: err}
	}
	ctx, unstage, err := s.b.stage(ctx, staging.Copy{Purpose: "a test restore", Dir: s.b.testRestoreDir(), Bytes: backup.Bytes})
	if err != nil {
		return testRestoreResult{err: err}
	}
	defer unstage()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go s.guardTestRestore(ctx, cancel)
	want, err := o.TestRestores.Record(ctx, recordTimeout)
	if errors.Is(err, consistency.ErrDiffered) {
		return testRestoreResult{defect: err}
	}
	if err == nil {
		_, err = s.awaitThrough(ctx, o.Log.Chosen())
	}
	if err == nil {
		err = s.resealLog(ctx, backup.Next)
	}
	if err != nil {
		return testRestoreResult{err: cmp.Or(context.Cause(ctx), err)}
	}
	return s.restoreAgainst(ctx, backup, want)
}

func (s *session) restoreAgainst(ctx context.Context, backup archive.FullBackup, want *consistency.Recording) testRestoreResult {
	o := &s.b.o
	pace, done := o.Pace()
	defer done()
	store := &testRestoreStore{Store: s.store, pace: pace}
	pool := max(staging.MinBufferPool, min(o.TestRestores.BufferPool(), backup.Bytes/dataPerPool>>20<<20))
	rows, err := restore.RunTestRestore(ctx, restore.Options{
		Store: store, Cluster: s.timeline.ID(), Backup: backup.ID, Keys: s.b.keyCache.Keys(),
		Config: restore.TestRestoreConfig(*o.TestRestores.Config(), s.b.testRestoreDir(), pool),
		Group:  o.TestRestores.Group, Install: o.TestRestores.Install(), Logger: o.Logger,
		OnProgress: func(p restore.Progress) {
			s.b.updateStatus(func(st *api.Backup) { st.TrialProgress = new(api.RestoreProgress(p)) })
			if p.Phase == "copy" {
				store.paceUnpacked(ctx, p.Done)
			}
		},
	}, restore.TestRestore{Want: want, Serve: o.TestRestores.Serve, Expendable: o.Space.Expendable})
	r := testRestoreResult{err: cmp.Or(context.Cause(ctx), err)}
	if err != nil && (ctx.Err() != nil || store.failed.Load() || r.interrupted() || overloaded(err) || o.TestRestores.CheckKeyVolume(ctx) != nil) {
		return r
	}
	return testRestoreResult{rows: rows, partial: want.Partial(), defect: err}
}

// overloaded reports whether an error says more about the machine than about the backup.
func overloaded(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, mysqld.ErrNoProgress) || errors.Is(err, syscall.ENOSPC)
}

// testRestoreDir returns the scratch directory of test restores.
func (b *Backup) testRestoreDir() string {
	return filepath.Join(cmp.Or(b.o.StagingDir, b.dataDir()), TestRestoreName)
}

// guardTestRestore cancels a test restore when the node stops being a follower, or a full backup is needed.
func (s *session) guardTestRestore(ctx context.Context, cancel func(error)) {
	for retry.Sleep(ctx, pollInterval) == nil {
		var err error
		switch {
		case !s.b.o.TestRestores.IsFollower():
			err = errNoFollower
		case s.b.requests.get().copy, s.replacement.due():
			err = errCopyRequested
		}
		if err != nil {
			cancel(err)
			return
		}
	}
}

// testRestoreStore wraps a store for a test restore. It throttles downloads with the same limit that
// applies to the upload of a full backup. It also records whether the store has failed.
type testRestoreStore struct {
	archive.Store
	pace   func(ctx context.Context, bytes int)
	paced  atomic.Int64 // bytes
	failed atomic.Bool
}

// paceUnpacked limits the rate at which the backup is written to the disk, which exceeds that of its compressed download.
func (t *testRestoreStore) paceUnpacked(ctx context.Context, total int64) {
	if more := total - t.paced.Load(); more > 0 {
		t.paced.Add(more)
		t.pace(ctx, int(more))
	}
}

func (t *testRestoreStore) recordError(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !archive.IsLost(err) {
		t.failed.Store(true)
	}
}

func (t *testRestoreStore) Get(ctx context.Context, name string) ([]byte, error) {
	b, err := t.Store.Get(ctx, name)
	t.recordError(ctx, err)
	t.paced.Add(int64(len(b)))
	t.pace(ctx, len(b))
	return b, err
}

func (t *testRestoreStore) List(ctx context.Context, folder, after string) iter.Seq2[archive.Object, error] {
	return func(yield func(archive.Object, error) bool) {
		for o, err := range t.Store.List(ctx, folder, after) {
			t.recordError(ctx, err)
			if !yield(o, err) {
				return
			}
		}
	}
}
