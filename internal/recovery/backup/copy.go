package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/rebuild"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// cloneName is the folder, beside the server's data, in which a copy waits for the target.
const cloneName = "data.backup"

func (b *Backup) cloneDir() string {
	return filepath.Join(filepath.Dir(b.o.Server.Socket()), cloneName)
}

// makeCopy has the server copy its data beside them, and sends the copy. The log that it needs is
// in the archive when the copy counts.
func (s *session) makeCopy(ctx context.Context) error {
	o, began := &s.b.o, time.Now()
	base, err := s.locate(ctx)
	if err == nil {
		err = s.resealLog(ctx, base.Next)
	}
	if err != nil {
		return err
	}
	total, err := o.Size()
	if err != nil {
		return err
	}
	dir := s.b.cloneDir()
	if err := errors.Join(os.RemoveAll(dir), s.b.checkRoom(total)); err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // the next copy begins with that, too
	s.progress(0, total)
	defer s.b.set(func(st *api.Backup) { st.Copying = nil })
	o.Logger.Info("copy for the target begins", telemetry.KeyBytes, total)
	if err := clone(ctx, o.Server, dir); err != nil {
		return err
	}
	executed, err := o.Server.GTIDExecuted(ctx)
	if err != nil {
		return err
	}
	c := archive.Copy{Through: o.Log.Chosen(), Next: base.Next, Bytes: total}
	if err := s.awaitThrough(ctx, c.Through); err != nil {
		return err
	}
	c.Newest = time.UnixMicro(s.newest.Load())
	m := archive.Manifest{Executed: executed, Engine: o.Engine}
	if m.Base, err = rebuild.EncodeBase(base); err != nil {
		return err
	}
	c, err = s.archive.PutCopy(ctx, c, m, s.to, func(w io.Writer) error { return s.send(ctx, w, dir, total) })
	if err != nil {
		return err
	}
	o.Logger.Info("copy for the target complete", telemetry.KeyBytes, total, telemetry.KeyDuration, time.Since(began))
	return nil
}

// locate returns where the log goes on for what the server holds now, and so for what it holds a
// little later, too.
func (s *session) locate(ctx context.Context) (base journal.Base, err error) {
	text, err := s.b.o.Server.GTIDExecuted(ctx)
	if err != nil {
		return base, err
	}
	set, err := gtid.ParseSet(text)
	if err != nil {
		return base, err
	}
	return s.b.o.Journal.Locate(set)
}

func (s *session) progress(sent, total int64) {
	s.b.set(func(st *api.Backup) { st.Copying = &api.BackupCopy{Bytes: min(sent, total), Total: total} })
}

// send packs a folder at the pace of copies.
func (s *session) send(ctx context.Context, w io.Writer, dir string, total int64) error {
	pace, done := s.b.o.Pace()
	defer done()
	sent, told := int64(0), time.Now()
	return archive.WriteTree(w, dir, func(r io.Reader) io.Reader {
		return readerFunc(func(b []byte) (int, error) {
			if err := ctx.Err(); err != nil {
				return 0, err
			}
			n, err := r.Read(b)
			if n > 0 {
				pace(ctx, n)
			}
			if sent += int64(n); time.Since(told) > lookEvery {
				told = time.Now()
				s.progress(sent, total)
			}
			return n, err
		})
	})
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// awaitThrough waits until the log is in the archive through an instance.
func (s *session) awaitThrough(ctx context.Context, i paxos.Instance) error {
	t := time.NewTicker(lookEvery)
	defer t.Stop()
	for paxos.Instance(s.through.Load()) < i {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
	}
	return nil
}

// checkRoom makes sure that a copy fits beside the server's data: one waits there until it is sent,
// and one is restored there on trial.
func (b *Backup) checkRoom(bytes int64) error {
	return datadir.CheckRoom(filepath.Dir(b.o.Server.Socket()), bytes, "free space there: a backup takes as much as the data for the time being")
}

// clone has the server copy its data into a new folder. It goes on serving.
func clone(ctx context.Context, s Server, dir string) error {
	conn, end, err := s.Session(ctx)
	if err != nil {
		return fmt.Errorf("copy the data: %w", err)
	}
	defer end()
	var id uint64
	if err := conn.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&id); err != nil {
		return fmt.Errorf("copy the data: %w", err)
	}
	stop := context.AfterFunc(ctx, func() { // the server itself does not notice
		bound, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
		defer cancel()
		if other, end, err := s.Session(bound); err == nil {
			defer end()
			_, _ = other.ExecContext(bound, "KILL ?", id) // one that has ended is as good
		}
	})
	defer stop()
	_, err = conn.ExecContext(context.WithoutCancel(ctx), "CLONE LOCAL DATA DIRECTORY = ?", dir)
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	if err != nil {
		return fmt.Errorf("copy the data: %w", err)
	}
	return nil
}
