package restore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay/source"
	"github.com/phxsql/phxsql/paxos"
)

// stallTimeout is how long the server may do no work before a restore fails. Nothing else limits its duration.
const stallTimeout = time.Hour

// execute starts a server on the unpacked backup, replays the log, and then calls the given
// function to finish the restore.
func (r *restorer) execute(ctx context.Context, from baseBackup, finish finisher) (res Result, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	p := &replay{from: from, log: r.inventory.Log(ctx, from.base, r.o.Moment, r.o.Keys)}
	p.log.SetBackupAnchor(from.manifest.Anchor)
	p.log.OnRelease(r.releaseCheck())
	p.journal = newJournal(p.log, from.base)
	common, _ := settings.CommonKey.Decode(r.firstCommon(ctx, from.base)) // nil if the log has no value
	p.options, p.restart = newOptionHistory(r.o.Config, common, from.base), make(chan paxos.Instance)
	p.journal.OnSettings(p.options.observe)
	if r.temporary { // nobody has sized this server, and a node may be using most of the memory
		r.server.BufferPool = max(r.server.BufferPool, min(from.Bytes/4, proc.CurrentLimits().Memory/8)>>20<<20)
	}
	if p.server, err = mysqld.Open(r.server); err != nil {
		return res, err
	}
	defer p.server.Close() //nolint:errcheck // the server has been stopped, or its data is discarded
	res.From = r.archive.Cluster
	if res.Executed, err = r.replay(ctx, p, fail); err != nil {
		return res, cmp.Or(context.Cause(ctx), err)
	}
	_, _, res.Newest = p.log.Progress()
	// A backup may be usable only up to a certain time (from.To), for example because rows were
	// repaired later. Check that limit again. If the recovery target is a GTID, its commit time was
	// unknown before the replay.
	if from.Limit != nil && res.Newest.After(from.To) {
		return res, from.Limit
	}
	if !r.temporary { // the user of a temporary server may leave it idle
		var stop func()
		ctx, stop = p.server.WhileWorking(ctx, stallTimeout)
		defer stop()
	}
	if err = finish(ctx, p, &res); err != nil {
		return res, explainStall(ctx, err)
	}
	return res, nil
}

func explainStall(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), mysqld.ErrNoProgress) {
		return fmt.Errorf("wait for mysqld: %w for %v", mysqld.ErrNoProgress, stallTimeout)
	}
	return err
}

// replay applies the log up to the requested point in time and returns the server's GTID set.
// Background goroutines report errors by calling the fail function, which must cancel ctx.
func (r *restorer) replay(ctx context.Context, p *replay, fail func(error)) (*gtid.Set, error) {
	var err error
	if p.address, err = r.serve(ctx, p, fail); err != nil {
		return nil, err
	}
	end := make(chan paxos.Instance, 1)
	reading, ended := context.WithCancel(ctx)
	defer ended()
	go func() { _ = p.journal.Follow(ctx) }() // process each entry while its log object is still cached, so that no object is fetched twice
	go func() {
		defer ended()
		if last, err := p.log.Advance(ctx); err != nil {
			fail(err)
		} else {
			end <- last
		}
	}()
	// The server must start with the options that the master had at the backup's last log position
	// (Through), so wait until the log has been read that far. The wait fails if the recovery
	// target precedes that position, because reading then stops early. That case is valid, so the
	// error is ignored.
	_ = p.log.WaitChosen(reading, p.from.Through)
	if err := p.journal.Advance(ctx); err != nil {
		return nil, err
	}
	if err := r.startServer(ctx, p, p.from.Through); err != nil {
		return nil, startError{err}
	}
	working, stop := p.server.WhileWorking(ctx, stallTimeout)
	defer stop()
	executed, err := r.awaitApplied(working, p, end)
	if err == nil {
		r.refreshHistograms(working, p)
		err = p.stopReplica(working)
	}
	return executed, explainStall(working, err)
}

// refreshHistograms makes up for the master's automatic updates, which the log does not hold.
func (r *restorer) refreshHistograms(ctx context.Context, p *replay) {
	if r.temporary {
		return
	}
	if err := p.server.Histograms.Refresh(ctx); err != nil {
		p.server.Logger().Warn("histograms not updated", telemetry.KeyError, err, telemetry.KeyHint, "run ANALYZE TABLE after the restore")
	}
}

func (p *replay) stopReplica(ctx context.Context) error {
	_, err := sqladmin.Patiently(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, p.server.Replica.Stop(ctx, true) })
	return err
}

// replay holds the components that apply the archived log.
type replay struct {
	from    baseBackup
	server  *mysqld.Server
	log     *archive.Log
	journal *journal.Journal
	source  *source.Source
	address applier.Source // where the server finds the source
	options *optionHistory
	restart chan paxos.Instance // requests a restart with the options of an instance
}

// startServer starts the server with the options of a log instance, and starts replication.
func (r *restorer) startServer(ctx context.Context, p *replay, i paxos.Instance) error {
	if err := p.options.start(ctx, p.server, r.server.Options, i); err != nil {
		return err
	}
	return errors.Join(p.server.Binlog.DisableSemiSync(ctx), p.server.Replica.Start(ctx, p.address))
}

func (r *restorer) restartServer(ctx context.Context, p *replay, i paxos.Instance) error {
	r.o.Logger.Info("restarting mysqld with the options that the master had", "instance", i)
	if err := p.stopReplica(ctx); err != nil {
		return err
	}
	if err := p.server.Shutdown(ctx); err != nil {
		return err
	}
	return r.startServer(ctx, p, i)
}

// NeedsRestart implements source.ServerOptions.
func (p *replay) NeedsRestart(ctx context.Context, at journal.Point) (bool, error) {
	if err := p.journal.WaitThrough(ctx, at.Instance); err != nil {
		return false, err
	}
	return p.options.differs(ctx, p.server, at.Instance)
}

// Change implements source.ServerOptions.
func (p *replay) Change(ctx context.Context, executed string, at journal.Point) error {
	if err := p.server.Replica.AwaitExecuted(ctx, executed); err != nil {
		return err
	}
	select {
	case p.restart <- at.Instance:
		<-ctx.Done()
	case <-ctx.Done():
	}
	return ctx.Err()
}

// serve starts a replication source that serves the archived log to the server.
func (r *restorer) serve(ctx context.Context, p *replay, fail func(error)) (applier.Source, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return applier.Source{}, fmt.Errorf("listen for the server: %w", err)
	}
	src := applier.Source{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, User: "phxsql_source", Password: rand.Text()}
	options := source.Options{
		User: src.User, Password: src.Password, ServerID: 1<<32 - 2, ServerUUID: sourceUUID, ServerVersion: r.o.Install.Version.Release,
		Options: p, BatchedApply: func() bool { return r.batched },
		Logger: r.o.Logger,
		// The log counts as up to date at the backup's last position, or at the end of the log if
		// that comes first. The server is started only after the log has been read that far.
		CaughtUp: func() (paxos.Instance, bool) { return min(p.from.Through, p.log.Chosen()), true },
		// Accept all errant transactions, that is, transactions that the server has but the log
		// lacks. They come from statements that ran only on the backed-up server and changed no
		// data.
		Errant:   func(_ context.Context, extra *gtid.Set) (*gtid.Set, error) { return extra, nil },
		OnRefuse: fail,
	}
	if r.o.AtCheck != nil {
		options.HoldForCheck = func(ctx context.Context, text []byte) bool {
			if err := r.o.AtCheck(ctx, p.server, text); err != nil {
				fail(err)
			}
			return false
		}
	}
	p.source = source.New(p.log, p.journal, options.For(p.server.Applier()))
	go func() { _ = p.source.Serve(ctx, ln) }()
	return src, nil
}

// sourceUUID is the server UUID of the replication source that serves the archived log.
var sourceUUID = gtid.UUID{0x70, 0x68, 0x78, 0x73, 0x71, 0x6c, 0x80, 0, 0x80, 0, 0, 0, 0, 0, 0, 1}

// awaitApplied waits until the server has applied all transactions before the target point, and has
// no transaction in progress. It returns the server's GTID set.
func (r *restorer) awaitApplied(ctx context.Context, p *replay, end <-chan paxos.Instance) (*gtid.Set, error) {
	t := time.NewTicker(200 * time.Millisecond)
	defer t.Stop()
	var want *gtid.Set
	var last paxos.Instance
	for lastReport := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case last = <-end:
			if err := p.journal.WaitThrough(ctx, last); err != nil {
				return nil, err
			}
			want = p.journal.Executed()
		case i := <-p.restart:
			if err := r.restartServer(ctx, p, i); err != nil {
				return nil, err
			}
		case <-t.C:
		}
		if time.Since(lastReport) > time.Second {
			lastReport = time.Now()
			done, all, at := p.log.Progress()
			r.o.OnProgress(Progress{Phase: "log", Done: int64(done), Total: int64(all), At: at})
		}
		st, err := sqladmin.Patiently(ctx, p.server.Replica.Status)
		if st.SQLErrno == wire.CodeKeyNotInKeyring && r.server.KeyDir == "" {
			return nil, fmt.Errorf("apply the log: %s: %w", st.SQLError, refuseWithoutKeyDir())
		}
		if err == nil {
			err = st.Err()
		}
		if err != nil && ctx.Err() == nil {
			return nil, fmt.Errorf("apply the log: %w", err)
		}
		if want == nil || p.source.Stats().Through < last {
			continue
		}
		if has, err := sqladmin.Patiently(ctx, p.server.ExecutedSet); err != nil || has.ContainsSet(want) {
			return has, err
		}
	}
}

// newJournal returns a journal of an archived log. It logs nothing: with the current time, the old
// cluster's failovers and changes of settings would look like new ones.
func newJournal(log journal.Log, base journal.Base) *journal.Journal {
	return journal.New(log, base, slog.New(slog.DiscardHandler))
}
