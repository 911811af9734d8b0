package noderestart

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/staging"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// A later series changes the data irreversibly when it opens it, and a package upgrade may already
// have removed the earlier series. A member therefore tries the later series on a copy first.

// The server of a trial runs beside the member's own, and must use few resources.
const (
	trialBufferPool  = 64 << 20
	trialConnections = 10
)

// TryEngine has a member resolve all objects. It can be called on any member.
func (r *Restarter) TryEngine(ctx context.Context, req api.TrialRequest) (api.TrialResult, error) {
	var res api.TrialResult
	err := callTrial.Call(ctx, r.o.Peers, req.Member, req, &res)
	return res, err
}

func (r *Restarter) onTrial(ctx context.Context, _ paxos.NodeID, req api.TrialRequest) (api.TrialResult, error) {
	switch {
	case r.o.Runs() == "":
		return api.TrialResult{}, api.Refused("no_server", "the member runs no MySQL", "")
	case !req.Later:
		return ResolveAll(ctx, r.o.Server)
	}
	t, err := r.BeginTrial()
	if err != nil {
		return api.TrialResult{}, err
	}
	defer t.End()
	ctx, cancel := r.o.Space.Guard(ctx, t.Dir())
	defer cancel()
	later, err := r.copyForTrial(ctx, t)
	if err != nil {
		return api.TrialResult{}, api.Refused("no_trial", err.Error(),
			"correct this and repeat the command; --no-trial upgrades without a copy").Because(err)
	}
	res, err := tryServer(ctx, later)
	if err := t.CheckMemory(); err != nil {
		reason, next := hint.Split(err)
		return res, api.Refused("no_trial", reason, next).Because(err)
	}
	if err != nil && ctx.Err() != nil {
		return res, context.Cause(ctx)
	}
	if err != nil {
		reason, _ := hint.Split(err) // the hint names a file that is about to be removed
		return res, api.Refused("trial_failed", fmt.Sprintf("%v fails on a copy of the data: %s", later.Install.Version, reason),
			"no member has changed; "+t.KeepLog()).Because(err)
	}
	return res, nil
}

// copyForTrial clones the member's data, and returns the configuration of a later server for it.
func (r *Restarter) copyForTrial(ctx context.Context, t *Trial) (mysqld.Config, error) {
	later, err := r.laterServer(ctx)
	if err != nil {
		return later, err
	}
	if !install.NewerSeries(later.Install.Version.Release(), r.o.Runs()) {
		return later, errors.New("no later series of MySQL is installed")
	}
	if err := t.Reserve("an upgrade trial"); err != nil {
		return later, err
	}
	later.BufferPool = trialBufferPool
	later.MaxConnections = trialConnections
	later.NeverSearched = true
	return t.Copy(ctx, later, func(int64) {})
}

// Trial is the exclusive use of the directory in which a member runs a second server. The directory is also
// removed at each start of the node.
type Trial struct {
	r       *Restarter
	release func() // frees the reserved space
}

// BeginTrial reserves the directory until Trial.End is called.
func (r *Restarter) BeginTrial() (*Trial, error) {
	if !r.trial.TryLock() {
		return nil, api.Refused("trial_running", "the member is still running an earlier trial or a rehearsal", "repeat the command when it has ended")
	}
	return &Trial{r, func() {}}, nil
}

// Dir returns the directory, which may not exist yet.
func (t *Trial) Dir() string { return t.r.o.TrialDir }

// Reserve sets disk space aside for Copy, until End is called. The purpose appears in messages.
func (t *Trial) Reserve(purpose string) error {
	size, err := t.r.o.Server.Data.Size()
	if err = errors.Join(err, os.MkdirAll(t.Dir(), 0o750)); err != nil {
		return err
	}
	release, err := t.r.o.Space.Reserve(staging.Copy{Purpose: purpose, Dir: t.Dir(), Bytes: size})
	if err == nil {
		t.release = release
	}
	return err
}

// CheckSpace returns an error if the trial must end, because the member is about to need its disk space.
func (t *Trial) CheckSpace() error { return t.r.o.Space.CheckFloor(t.Dir()) }

// CheckMemory returns an error if the second server was ended, because the member needed its memory.
func (t *Trial) CheckMemory() error { return t.r.o.Space.CheckMemory(t.Dir()) }

// Copy clones the member's data for a second server, and returns that server's configuration with the directory.
func (t *Trial) Copy(ctx context.Context, second mysqld.Config, progress func(bytes int64)) (mysqld.Config, error) {
	o := &t.r.o
	second.Dir = t.Dir()
	second.KeyDir = o.TrialKeyDir
	second.Wrap = o.Space.Expendable
	end, err := o.Settle(ctx)
	if err != nil {
		return second, err
	}
	defer end()
	return second, o.Server.Clones.CopyTo(second, func(dir string) error { return o.Clone(ctx, dir, progress) })
}

// KeepLog moves the second server's error log out of the directory, and says where it is.
func (t *Trial) KeepLog() string {
	kept := t.Dir() + ".log"
	if err := os.Rename(t.Dir()+"/error.log", kept); err != nil {
		return "the server has left no error log"
	}
	if _, err := mysqld.MaskErrorLog(kept, 0); err != nil {
		return "the error log " + kept + " on the member's machine may contain password hashes: " + err.Error()
	}
	return "the error log was moved to " + kept + " on the member's machine"
}

// End removes the directory. The second server must have exited.
func (t *Trial) End() {
	t.r.removeTrial()
	t.release()
	t.r.trial.Unlock()
}

func tryServer(ctx context.Context, c mysqld.Config) (api.TrialResult, error) {
	s, err := mysqld.Open(c)
	if err != nil {
		return api.TrialResult{}, err
	}
	defer s.Close() //nolint:errcheck // its data is discarded
	if err := s.Start(ctx); err != nil {
		return api.TrialResult{}, err
	}
	return ResolveAll(ctx, s)
}

// ResolveAll has a server open all tables, resolve all views and load all stored programs.
func ResolveAll(ctx context.Context, s *mysqld.Server) (api.TrialResult, error) {
	session, end, err := s.Session(ctx)
	if err != nil {
		return api.TrialResult{}, err
	}
	defer end()
	unresolved, err := defects.Unresolved(ctx, session)
	return api.TrialResult{Unresolved: unresolved}, err
}

func (r *Restarter) removeTrial() {
	if err := errors.Join(os.RemoveAll(r.o.TrialDir), datadir.RemoveTree(r.o.TrialKeyDir)); err != nil {
		r.o.Logger.Warn("copy of an upgrade trial not removed", telemetry.KeyDir, r.o.TrialDir, telemetry.KeyError, err)
	}
}
