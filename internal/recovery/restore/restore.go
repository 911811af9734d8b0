package restore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/replication/relay"
	"github.com/phxsql/phxsql/paxos"
)

// Options say what is restored, and into which node.
type Options struct {
	Store   archive.Store
	Cluster string // whose backups; empty if there are only one's
	Moment  archive.Moment
	Keys    archive.Keys
	Config  config.Config // of the node; its data directory is empty or absent
	Group   paxos.Group
	Install install.Install
	// Tell is called with how far it is, about every second.
	Tell func(Progress)
	// Adjust, if set, changes how the server is run that executes the log.
	Adjust func(*mysqld.Config)
	// AtAudit, if set, is called with the text of each audit notice where the server is sent
	// everything before it, and nothing behind. An error ends the restore.
	AtAudit func(ctx context.Context, s *mysqld.Server, text []byte) error
	Logger  *slog.Logger
}

// Progress is how far a restore is.
type Progress struct {
	Phase       string // copy, log, table
	Done, Total int64  // bytes of the copy, instances of the log, rows of the table (about so many)
	At          time.Time
}

// Result says what was restored.
type Result struct {
	From    string    // the old cluster
	Cluster string    // the new one
	Newest  time.Time // when the last transaction was committed that it has; zero: before the copy
	// Executed is what it holds.
	Executed *gtid.Set
}

type restorer struct {
	o       Options
	archive *archive.Archive
	server  mysqld.Config
	use     func(context.Context, *mysqld.Server) error // what the server is for; nil: a new cluster
}

// Run restores. The node is not started.
func Run(ctx context.Context, o Options) (Result, error) {
	r := &restorer{o: o}
	from, err := r.begin(ctx)
	if err != nil {
		return Result{}, err
	}
	res, base, err := r.fill(ctx, from)
	if err != nil {
		return res, err
	}
	return res, r.found(&res, base)
}

// Aside restores for as long as use takes. The server that use gets holds exactly what the moment
// had, and takes no clients. Afterwards the folder is the caller's, to be removed.
func Aside(ctx context.Context, o Options, use func(context.Context, *mysqld.Server) error) (Result, error) {
	r := &restorer{o: o, use: use}
	from, err := r.begin(ctx)
	if err != nil {
		return Result{}, err
	}
	res, _, err := r.fill(ctx, from)
	return res, err
}

// begin chooses the copy to begin with, and takes the folder.
func (r *restorer) begin(ctx context.Context) (beginning, error) {
	var err error
	if r.archive, err = chooseCluster(ctx, r.o.Store, r.o.Cluster); err != nil {
		return beginning{}, err
	}
	from, err := r.choose(ctx)
	if err != nil {
		return from, err
	}
	return from, r.prepare(from)
}

func (r *restorer) fill(ctx context.Context, from beginning) (Result, journal.Base, error) {
	if err := r.unpack(ctx, from); err != nil {
		return Result{}, journal.Base{}, err
	}
	return r.execute(ctx, from)
}

// prepare makes the folder ready, and refuses one that holds anything.
func (r *restorer) prepare(from beginning) error {
	if err := r.checkEngine(from.manifest.Engine); err != nil {
		return err
	}
	dir := r.o.Config.Node.DataDir
	c, err := settings.Resolve(r.o.Config, from.base.Settings)
	if err != nil {
		r.o.Logger.Warn("settings of the old cluster do not fit this node's file", "error", err)
	}
	r.server = c.Server(r.o.Install)
	r.server.Logger = r.o.Logger
	if r.o.Adjust != nil {
		r.o.Adjust(&r.server)
	}
	if r.o.Config.Running() {
		return hint.Add(fmt.Errorf("a node runs in %s", dir), "restore into an empty folder: another node.data_dir")
	}
	if !datadir.Restoring(dir) {
		if err := r.claim(dir); err != nil {
			return err
		}
	}
	if err := errors.Join(os.RemoveAll(r.server.Dir), os.RemoveAll(datadir.LogDir(dir)), os.MkdirAll(r.server.Dir, 0o750)); err != nil {
		return fmt.Errorf("prepare the data directory: %w", err)
	}
	if err := datadir.CheckRoom(dir, from.Bytes, "free space there, or restore into a folder on another disk"); err != nil {
		return err
	}
	server, err := mysqld.Open(r.server) // what it refuses is told before hours of work
	if err != nil {
		return err
	}
	return server.Close()
}

// checkEngine refuses data of a newer release: only an older one's can be opened.
func (r *restorer) checkEngine(release string) error {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil || r.o.Install.Version.AtLeast(major, minor) {
		return nil //nolint:nilerr // a release that is not known is tried
	}
	return hint.Add(fmt.Errorf("the backup is of MySQL %s, and this machine has %s", release, r.o.Install.Version),
		"install that release or a newer one, and name it in engine.basedir if it is not on PATH")
}

func (r *restorer) claim(dir string) error {
	if err := datadir.Claim(dir, r.o.Config.Node.ID); err != nil {
		return err
	}
	for _, name := range []string{r.server.Dir, datadir.LogDir(dir)} {
		if _, err := os.Stat(name); !errors.Is(err, os.ErrNotExist) {
			return hint.Add(fmt.Errorf("%s holds the data of a node", dir), "nothing was touched; restore into an empty folder: another node.data_dir")
		}
	}
	if err := datadir.BeginRestore(dir); err != nil {
		return fmt.Errorf("prepare the data directory: %w", err)
	}
	return nil
}

// unpack fetches the copy and puts it in the place of the server's data.
func (r *restorer) unpack(ctx context.Context, from beginning) error {
	data, err := r.archive.Data(ctx, from.Copy, from.manifest, r.o.Keys)
	if err != nil {
		return err
	}
	defer data.Close() //nolint:errcheck // only read
	dir := filepath.Join(r.server.Dir, "data")
	if err := archive.ReadTree(ctx, &meter{Reader: data, r: r, total: from.Bytes}, dir); err != nil {
		return err
	}
	return r.server.MarkData(dir)
}

// meter tells how much was read.
type meter struct {
	io.Reader
	r     *restorer
	done  int64
	total int64
	told  time.Time
}

func (m *meter) Read(b []byte) (int, error) {
	n, err := m.Reader.Read(b)
	m.done += int64(n)
	if time.Since(m.told) > time.Second {
		m.told = time.Now()
		m.r.o.Tell(Progress{Phase: "copy", Done: min(m.done, m.total), Total: m.total})
	}
	return n, err
}

// execute has a server execute the log up to the moment, and stops it.
func (r *restorer) execute(ctx context.Context, from beginning) (res Result, base journal.Base, err error) {
	res.From = r.archive.Cluster
	log, err := r.archive.Log(ctx, from.base, r.o.Moment, r.o.Keys)
	if err != nil {
		return res, journal.Base{}, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer func() { // else it would only say that something else has ended it
		if cause := context.Cause(ctx); err != nil && cause != nil {
			err = cause
		}
	}()
	j := journal.New(log, from.base, r.o.Logger)
	server, err := mysqld.Open(r.server)
	if err != nil {
		return res, journal.Base{}, err
	}
	defer server.Close() //nolint:errcheck // it was stopped, or what it holds is given up
	p := replay{server: server, log: log, journal: j}
	source, err := r.serve(ctx, &p, from, cancel)
	if err != nil {
		return res, journal.Base{}, err
	}
	if err := server.Start(ctx); err != nil {
		return res, journal.Base{}, err
	}
	if err := errors.Join(server.Binlog.ReleaseCommits(ctx), server.Replica.Start(ctx, source)); err != nil {
		return res, journal.Base{}, err
	}
	end := make(chan paxos.Instance, 1)
	go func() { _ = j.Follow(ctx) }() // close behind, so that nothing is fetched twice
	go func() {
		i, err := log.Advance(ctx)
		if err != nil {
			cancel(err)
			return
		}
		end <- i
	}()
	if res.Executed, err = r.follow(ctx, &p, end); err != nil {
		return res, journal.Base{}, err
	}
	_, _, res.Newest = log.Progress()
	if err := server.Replica.Stop(ctx, true); err != nil {
		return res, journal.Base{}, err
	}
	if r.use != nil {
		return res, journal.Base{}, r.use(ctx, server)
	}
	if err := server.Shutdown(ctx); err != nil {
		return res, journal.Base{}, err
	}
	kept, _ := j.Settings()
	return res, journal.Base{Next: j.Through() + 1, Executed: res.Executed, Settings: Inherited(kept), Disabled: j.Disabled()}, nil
}

// replay are the parts that execute the log.
type replay struct {
	server  *mysqld.Server
	log     *archive.Log
	journal *journal.Journal
	source  *relay.Source
}

// serve makes the log a source that the server replicates from.
func (r *restorer) serve(ctx context.Context, p *replay, from beginning, fail func(error)) (mysqld.Source, error) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return mysqld.Source{}, fmt.Errorf("listen for the server: %w", err)
	}
	src := mysqld.Source{Host: "127.0.0.1", Port: ln.Addr().(*net.TCPAddr).Port, User: "phxsql_source", Password: rand.Text()}
	options := relay.SourceOptions{
		User: src.User, Password: src.Password, ServerID: 1<<32 - 2, ServerUUID: sourceUUID, ServerVersion: r.o.Install.Version.Release(),
		Workers: mysqld.ApplierWorkers(), MendCascades: rowevent.MendCascades, Logger: r.o.Logger,
		CaughtUp: func() (paxos.Instance, bool) { return from.Through, true },
		// What the copied server held beyond the log were statements without changes, of its own.
		Errant:   func(_ context.Context, extra *gtid.Set) *gtid.Set { return extra },
		OnRefuse: fail,
	}
	if r.o.AtAudit != nil {
		options.HoldForAudit = func(ctx context.Context, text []byte) {
			if err := r.o.AtAudit(ctx, p.server, text); err != nil {
				fail(err)
			}
		}
	}
	p.source = relay.NewSource(p.log, p.journal, options)
	go func() { _ = p.source.Serve(ctx, ln) }()
	return src, nil
}

// sourceUUID is the identity under which the archive's log is served.
var sourceUUID = gtid.UUID{0x70, 0x68, 0x78, 0x73, 0x71, 0x6c, 0x80, 0, 0x80, 0, 0, 0, 0, 0, 0, 1}

// follow returns what the server holds when that is everything before the moment, and nothing is on
// its way any more.
func (r *restorer) follow(ctx context.Context, p *replay, end <-chan paxos.Instance) (*gtid.Set, error) {
	t := time.NewTicker(200 * time.Millisecond)
	defer t.Stop()
	var want *gtid.Set
	var last paxos.Instance
	for told := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case last = <-end:
			if err := p.journal.WaitThrough(ctx, last); err != nil {
				return nil, err
			}
			want = p.journal.Executed()
		case <-t.C:
		}
		if time.Since(told) > time.Second {
			told = time.Now()
			done, all, at := p.log.Progress()
			r.o.Tell(Progress{Phase: "log", Done: int64(done), Total: int64(all), At: at})
		}
		st, err := p.server.Replica.Status(ctx)
		if err == nil {
			err = st.Err()
		}
		if err != nil && ctx.Err() == nil {
			return nil, fmt.Errorf("execute the log: %w", err)
		}
		if want == nil || p.source.Stats().Through < last {
			continue
		}
		text, err := p.server.GTIDExecuted(ctx)
		if err != nil {
			return nil, err
		}
		if has, err := gtid.ParseSet(text); err != nil || has.ContainsSet(want) {
			return has, err
		}
	}
}

// found makes the new cluster.
func (r *restorer) found(res *Result, base journal.Base) error {
	addr, err := r.o.Config.Advertised()
	if err != nil {
		return err
	}
	c := &r.o.Config
	res.Cluster, err = bootstrap(bootstrapOptions{
		Dir: c.Node.DataDir, Group: r.o.Group, Self: c.Node.ID, Name: c.DisplayName(), Peer: addr.Peer, Base: base, Logger: r.o.Logger,
	})
	if err != nil {
		return err
	}
	return datadir.EndRestore(c.Node.DataDir)
}
