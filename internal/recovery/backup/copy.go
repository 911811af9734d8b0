package backup

import (
	"cmp"
	"context"
	"io"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/rebuild"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/staging"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// cloneName is the name of the directory into which the server clones its data for a full
// backup. It is created in Options.StagingDir, or by default next to the server's data.
const cloneName = "data.backup"

func (b *Backup) serverDir() string { return filepath.Dir(b.o.Server.Socket()) }

func (b *Backup) cloneDir() string {
	return filepath.Join(cmp.Or(b.o.StagingDir, b.serverDir()), cloneName)
}

// makeCopy takes a full backup: it clones the server's data and uploads the clone. The log entries
// that the backup needs are archived before the backup's manifest is written.
func (s *session) makeCopy(ctx context.Context, v *archive.Inventory) error {
	o, began := &s.b.o, time.Now()
	cloned, err := o.Settle(ctx)
	if err != nil {
		return err
	}
	defer cloned()
	base, err := s.locate(ctx)
	if err != nil {
		return err
	}
	if v.MayNeedOtherKey(s.to) {
		s.b.keyCache.Clear() // a sender of an earlier release may have rewritten this process's log objects, so resealLog must not skip them
	}
	if err := s.refillLog(ctx, v, min(base.Next, v.FirstNeeded())); err != nil {
		return err
	}
	if err := retry.Until(ctx, pollInterval/4, func() bool { return o.Repaired() >= v.LastRepair() }); err != nil {
		return err
	}
	total, err := o.Size()
	if err != nil {
		return err
	}
	dir := s.b.cloneDir()
	ctx, unstage, err := s.b.stage(ctx, staging.Copy{Purpose: "a full backup", Dir: dir, Bytes: total})
	if err != nil {
		return err
	}
	defer unstage()
	s.progress(0, 0, total)
	defer s.b.updateStatus(func(st *api.Backup) { st.FullBackupProgress = nil })
	o.Logger.Info("full backup started", telemetry.KeyBytes, total)
	if err := s.cloneAndUpload(ctx, base, dir, total, cloned); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	o.Logger.Info("full backup complete", telemetry.KeyBytes, total, telemetry.KeyDuration, time.Since(began))
	return nil
}

func (s *session) cloneAndUpload(ctx context.Context, base journal.Base, dir string, total int64, cloned func()) (err error) {
	o := &s.b.o
	m := archive.Manifest{Engine: o.Engine(), Repaired: o.Repaired()}
	if m.Base, err = rebuild.EncodeBase(base); err != nil {
		return err
	}
	if err := o.Clone(ctx, dir, func(staged int64) { s.progress(staged, 0, total) }); err != nil {
		return err
	}
	if m.Executed, err = sqladmin.Patiently(ctx, o.Server.GTIDExecuted); err != nil {
		return err
	}
	cloned()
	m.Keyring = o.DataKeys()
	c := archive.FullBackup{Through: o.Log.Chosen(), Next: base.Next, Bytes: total}
	archived, err := s.awaitThrough(ctx, c.Through)
	if err != nil {
		return err
	}
	// Label the backup with the last archived instance (c.Through) and the latest archived commit
	// time (c.Newest). This gives two guarantees: every commit up to that time is at or before that
	// instance, and no commit in the cloned data is later than that time.
	c.Through, c.Newest = archived.Last, archived.Newest
	if m.Anchor, err = archive.AnchorAt(o.Log, c.Through); err != nil {
		return err
	}
	// Upload the log objects of other processes again, because they may be encrypted for an earlier
	// public key.
	if err := s.resealLog(ctx, base.Next); err != nil {
		return err
	}
	_, err = s.archive.PutFullBackup(ctx, c, m, s.to, func(w io.Writer) error { return s.send(ctx, w, dir, total) })
	return err
}

// locate returns the log position at which a restore of the server's current data must begin to
// replay the log. The position is also valid for a clone that is taken slightly later, because the
// replay skips the transactions that the clone already has.
func (s *session) locate(ctx context.Context) (base journal.Base, err error) {
	set, err := s.b.o.Server.ExecutedSet(ctx)
	if err != nil {
		return base, err
	}
	return s.b.o.Journal.Locate(set)
}

func (s *session) progress(staged, sent, total int64) {
	s.b.updateStatus(func(st *api.Backup) {
		st.FullBackupProgress = &api.FullBackupProgress{Staged: min(staged, total), Bytes: min(sent, total), Total: total}
	})
}

// send writes a directory as a tar stream, throttled by Options.Pace.
func (s *session) send(ctx context.Context, w io.Writer, dir string, total int64) error {
	pace, done := s.b.o.Pace()
	defer done()
	sent, reported := int64(0), time.Now()
	return archive.WriteTree(w, dir, func(r io.Reader) io.Reader {
		return readerFunc(func(b []byte) (int, error) {
			if err := ctx.Err(); err != nil {
				return 0, err
			}
			n, err := r.Read(b)
			if n > 0 {
				pace(ctx, n)
			}
			sent += int64(n)
			if time.Since(reported) > pollInterval {
				reported = time.Now()
				s.progress(total, sent, total)
			}
			return n, err
		})
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// awaitThrough waits until the log is archived through instance i, and returns the end of the
// archived log.
func (s *session) awaitThrough(ctx context.Context, i paxos.Instance) (archived *archive.Span, err error) {
	err = retry.Until(ctx, pollInterval/4, func() bool {
		archived = s.archived.Load()
		return archived != nil && archived.Last >= i
	})
	return archived, err
}
