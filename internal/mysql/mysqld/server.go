package mysqld

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

var (
	// ErrDirInUse is returned if another supervisor has locked the directory.
	ErrDirInUse = errors.New("another phxsql server uses this directory (hint: stop it, or choose another data directory)")
	// ErrRunning is returned by operations that need a stopped server.
	ErrRunning = errors.New("mysqld is running")
)

// Server is the MySQL server of one directory. The methods of Server and of the embedded supervisor
// manage the process lifecycle; all other operations belong to Controls and the other components. All
// methods may be called from any goroutine. Initialize, Start and Shutdown are mutually exclusive;
// Kill aborts any of them.
type Server struct {
	*supervisor
	*applier.Controls
	cfg  Config
	lock *os.File

	Tables      *diagnostics.Tables // client tables
	Diagnostics *diagnostics.Queries
	Data        *Data    // the data directory and replaced data
	Clones      *Clones  // cloning, as recipient and as donor
	Options     *Options // options that can change at run time
	Logs        *Logs    // the error log and the query logs
	Encryption  *Encryption
	Accounts    *account.Clients
	Agents      *account.Agents
}

// Open locks the server's directory, and creates the agent's secret if necessary. It also cleans up
// after an interrupted clone or replacement of the data directory. It starts no process.
func Open(cfg Config) (*Server, error) {
	cfg = cfg.withDefaults()
	dir, err := filepath.Abs(cfg.Dir)
	if err != nil {
		return nil, fmt.Errorf("open directory: %w", err)
	}
	cfg.Dir = dir
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(cfg.Dir, 0o750); err != nil {
		return nil, fmt.Errorf("create directory: %w", err)
	}
	if cfg.Dir, err = filepath.EvalSymlinks(dir); err != nil {
		return nil, fmt.Errorf("open directory: %w", err)
	}
	if err := cfg.check(); err != nil {
		return nil, err
	}
	lock, err := takeLock(cfg.path(lockName))
	if err != nil {
		return nil, err
	}
	s, err := open(cfg)
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	s.lock = lock
	if s.Encryption.ring, err = cfg.openKeyring(); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

// open builds the Server and its components. The caller has already locked the server's directory.
func open(cfg Config) (*Server, error) {
	if err := cfg.recoverCopy(); err != nil {
		return nil, err
	}
	err := cfg.checkData()
	if errors.Is(err, ErrForeignData) && cfg.hasSecret() {
		// The data directory lacks a valid phxsql.json. The file agent.secret shows that this
		// package has run a server here before, so the data must be damaged rather than someone
		// else's. Data.Damaged reports the damage, and no server is started on this data.
		cfg.Logger.Error("data directory is damaged", telemetry.KeyError, err)
	} else if err != nil && !errors.Is(err, ErrNotInitialized) {
		return nil, err
	}
	life := &supervisor{log: cfg.Logger, errorLog: cfg.path(errorLogName), plugins: pluginLink{cfg: cfg}}
	s := &Server{supervisor: life, cfg: cfg, Data: &Data{cfg}}
	admin, err := sqladmin.Open(s.adminConfig(), life.forAdmin())
	if err != nil {
		return nil, err
	}
	s.Controls = applier.New(admin)
	s.Tables = &diagnostics.Tables{Client: s.Client}
	s.Diagnostics = &diagnostics.Queries{Sessions: s.Sessions}
	files := account.Files{Secret: cfg.path(secretName), InitFile: cfg.path(accountsName)}
	if s.Agents, err = account.OpenAgents(s.Controls, life.forAdmin(), files, cfg.KeyDir != ""); err != nil {
		return nil, errors.Join(err, s.DB().Close())
	}
	s.Accounts = account.NewClients(s.Controls)
	s.Encryption = &Encryption{Client: s.Client, cfg: cfg, life: life, local: s.Local, installed: s.Install}
	s.Clones = &Clones{Client: s.Client, cfg: cfg, life: life, data: s.Data, agents: s.Agents, encryption: s.Encryption}
	s.Options = &Options{Client: s.Client, cfg: cfg, life: life, variables: s.Variables}
	s.Logs = &Logs{Client: s.Client, cfg: cfg, seen: map[string]os.FileInfo{}}
	return s, nil
}

func (s *Server) adminConfig() sqladmin.Config {
	return sqladmin.Config{
		Socket:         s.cfg.path(socketName),
		DataDir:        s.cfg.path(dataName),
		ServerID:       s.cfg.ServerID,
		OwnsDigests:    s.cfg.PerformanceSchema == PerformanceSchemaLean,
		EventScheduler: s.cfg.schedulerWanted(),
		NeverSearched:  s.cfg.NeverSearched,
		Password:       func() string { return s.Agents.Password() },
		CopiesAllowed:  func() bool { return s.Agents.CopiesAllowed() },
		Logger:         s.cfg.Logger,
	}
}

func takeLock(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open lock: %w", err)
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if err == nil {
		return f, nil
	}
	_ = f.Close()
	if errors.Is(err, unix.EWOULDBLOCK) {
		return nil, fmt.Errorf("lock %s: %w", path, ErrDirInUse)
	}
	return nil, fmt.Errorf("lock %s: %w", path, err)
}

// Close kills a running server and unlocks the directory.
func (s *Server) Close() error {
	first, err := s.close()
	if !first {
		return nil
	}
	_ = s.DB().Close() // the server is gone, and so are its connections
	return errors.Join(err, s.Encryption.close(), s.lock.Close())
}

// Initialize creates the data directory, with an empty gtid_executed. Set the parameter unproved to
// true if the directory will be filled with another member's rows; the data is then marked as
// unverified. If an earlier initialization was interrupted, Initialize starts over. If a data
// directory exists, Initialize returns ErrInitialized or ErrForeignData.
func (s *Server) Initialize(ctx context.Context, unproved bool) error {
	s.work.Lock()
	defer s.work.Unlock()
	err := s.cfg.checkData()
	if err == nil {
		return fmt.Errorf("initialize: %w", ErrInitialized)
	}
	if !errors.Is(err, ErrNotInitialized) {
		return fmt.Errorf("initialize: %w", err)
	}
	if err := s.cfg.killOrphans(ctx); err != nil {
		return fmt.Errorf("initialize: %w", err)
	}
	began := time.Now()
	if err := s.cfg.initialize(ctx, s.runInit, unproved); err != nil {
		return fmt.Errorf("initialize: %w", err)
	}
	s.cfg.Logger.Info("data directory created", "dir", s.cfg.path(dataName), "took", time.Since(began).Round(time.Millisecond))
	return nil
}

func (s *Server) runInit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, initTimeout)
	defer cancel()
	if err := s.Encryption.prepareKeyring(ctx); err != nil {
		return err
	}
	p, offset, err := s.launch(ctx, "--defaults-file="+s.cfg.path(initCnfName), "--initialize-insecure")
	if err != nil {
		return err
	}
	select {
	case <-p.exited:
	case <-ctx.Done():
		return errors.Join(ctx.Err(), p.kill())
	}
	if p.err != nil {
		return fmt.Errorf("run mysqld --initialize: %s: %s", p.reason(), lastErrors(s.errorLog, offset))
	}
	return nil
}

// launch starts a server process and makes it the current process. It also returns the offset in
// the error log at which the output of this process begins.
func (s *Server) launch(ctx context.Context, args ...string) (p *process, offset int64, err error) {
	if err := s.Install().CheckUnchanged(ctx); err != nil {
		return nil, 0, err
	}
	plugins, err := s.plugins.open(ctx)
	if err != nil {
		return nil, 0, err
	}
	log, offset, err := s.cfg.openErrorLog()
	if err != nil {
		return nil, 0, err
	}
	defer log.Close() //nolint:errcheck // the child has its own descriptor
	cmd := s.plugins.command(args)
	// Append --plugin-dir last, to override the value that Install.Command adds for a downloaded
	// Debian package.
	cmd.Args = append(cmd.Args, plugins)
	if cmd.Env, err = s.Options.environment(cmd.Env); err != nil {
		return nil, 0, err
	}
	if err := os.MkdirAll(s.cfg.path(tempName), 0o750); err != nil {
		return nil, 0, fmt.Errorf("create the directory for temporary files: %w", err)
	}
	cmd.Dir = s.cfg.Dir
	cmd.Stdout = log
	cmd.Stderr = log
	if s.cfg.Wrap != nil {
		defer s.cfg.Wrap(cmd)()
	}
	s.ResetGlobals()
	p, err = s.spawn(ctx, cmd)
	if err == nil {
		s.ResetProcessState()
		s.Agents.EndCopies()
	}
	return p, offset, err
}

// Start kills any orphaned server, resets the binary log, starts the server, and waits until the
// server responds. If ctx ends during that wait, the server is killed. If Start is called too soon
// after repeated crashes, it returns a *CrashLoopError. After a crash, the server has a new UUID;
// see renewUUID.
func (s *Server) Start(ctx context.Context) error {
	s.work.Lock()
	defer s.work.Unlock()
	if err := s.checkStart(); err != nil {
		return err
	}
	if err := s.beforeStart(ctx); err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	data, version := s.cfg.path(dataName), s.Install().Version.Release()
	s.keepBinlog()
	if err := errors.Join(s.cfg.renewUUID(), resetBinlog(data, version, s.cfg.ServerID, time.Now()), removeExportFiles(data)); err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	if err := s.run(ctx); err != nil {
		return errors.Join(s.Encryption.explainStart(err), s.Encryption.undoErasure())
	}
	if err := errors.Join(s.migrate(ctx), s.Recover(ctx), removeDroppedDirectories(ctx, s.DB(), data), s.Binlog.RotateIfMisordered(ctx)); err != nil {
		return errors.Join(fmt.Errorf("start mysqld: %w", err), s.Kill(), s.Encryption.undoErasure())
	}
	s.Encryption.confirmErasure()
	s.Encryption.eraseUndo(ctx)
	return nil
}

// run starts the server, and waits until it responds. The caller has prepared the server's files,
// and holds s.work. The arguments are command-line options, which override the option file.
func (s *Server) run(ctx context.Context, args ...string) error {
	if err := emptyDir(s.cfg.path(loadName)); err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	encrypting, err := s.Options.encryptionArgs()
	if err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	p, offset, err := s.launch(ctx, slices.Concat([]string{"--defaults-file=" + s.cfg.path(cnfName), permanentClone}, encrypting, args)...)
	if err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	s.watch(p, offset)
	defer s.awaitRecord() // the server may crash during its start
	ctx, cancel := withProgressTimeout(ctx, s.cfg.StartTimeout, func() resourceUsage { return usageOf(p.pid) })
	defer cancel()
	if err := s.waitReady(ctx, p, offset); err != nil {
		if kerr := p.kill(); kerr != nil {
			return errors.Join(err, kerr)
		}
		return err
	}
	if err := s.plugins.restrict(); err != nil {
		return errors.Join(fmt.Errorf("start mysqld: %w", err), p.kill())
	}
	s.markReady()
	s.Batches.SilenceGTIDMessages(ctx)
	s.cfg.Logger.Info("mysqld started", "pid", p.pid, "took", time.Since(p.start).Round(time.Millisecond))
	return nil
}

// beforeStart prepares everything for a start except the new binary log.
func (s *Server) beforeStart(ctx context.Context) error {
	if err := s.cfg.checkData(); err != nil {
		return err
	}
	if err := s.cfg.killOrphans(ctx); err != nil {
		return err
	}
	if err := s.Encryption.prepareKeyring(ctx); err != nil {
		return err
	}
	if err := errors.Join(s.Encryption.repairErasure(), s.cfg.notePlainLogs()); err != nil {
		return err
	}
	if err := s.syncData(ctx); err != nil {
		return err
	}
	s.readBinlogs()
	return s.prepareFiles()
}

// syncData makes the writes of earlier server processes durable. InnoDB syncs only the writes of
// its own process. A page that a killed server wrote can therefore exist only in the kernel's page
// cache, for up to 30 seconds. Without syncData, the next server would read that page, find the
// redo log's changes already applied, and assume that the page is durable. Its next checkpoint
// would discard that part of the redo log, so a power failure would lose the changes.
func (s *Server) syncData(ctx context.Context) error {
	done := make(chan error, 1) // sync in a goroutine, so that a canceled caller can return even if the disk hangs
	go func() { done <- syncTree(s.cfg.path(dataName)) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("sync the data of the previous run: %w", ctx.Err())
	}
}

// prepareFiles removes the stale socket, and the mysqld-auto.cnf that SET PERSIST writes. It then
// writes my.cnf and the init file, which creates the agent's accounts.
func (s *Server) prepareFiles() error {
	if err := s.cfg.clearSocket(); err != nil {
		return err
	}
	if err := s.cfg.removePersisted(); err != nil {
		return err
	}
	if err := s.Agents.WriteInitFile(); err != nil {
		return err
	}
	if err := os.WriteFile(s.cfg.path(cnfName), []byte(s.Options.configured().runOptionFile()), 0o640); err != nil {
		return fmt.Errorf("write option file: %w", err)
	}
	return nil
}

// waitReady waits until the server responds, and verifies its configuration.
func (s *Server) waitReady(ctx context.Context, p *process, offset int64) error {
	var last error
	ready := waitUntil(ctx, func() bool {
		if !p.running() {
			return true
		}
		last = s.verify(ctx)
		return last == nil || errors.Is(last, errWrongServer)
	})
	switch {
	case !p.running():
		return fmt.Errorf("start mysqld: it exited immediately, %s: %s (hint: see %s)", p.reason(), lastErrors(s.errorLog, offset), s.errorLog)
	case !ready && errors.Is(context.Cause(ctx), ErrNoProgress):
		return fmt.Errorf("start mysqld: %w for %v: %w (hint: see %s)", ErrNoProgress, s.cfg.StartTimeout, last, s.errorLog)
	case !ready:
		return fmt.Errorf("start mysqld: %w", context.Cause(ctx))
	}
	return last
}

// errWrongServer is returned if the server that responds does not have the required configuration.
var errWrongServer = errors.New("the server is misconfigured")

// verify checks that a newly started server has the expected server_id and does not accept writes.
func (s *Server) verify(ctx context.Context) error {
	var id uint64
	var readOnly, semiSync, wait, replicaUpdates int
	err := s.QueryRow(ctx, "verify the configuration of mysqld", `SELECT @@GLOBAL.server_id, @@GLOBAL.super_read_only,
		@@GLOBAL.rpl_semi_sync_source_enabled, @@GLOBAL.rpl_semi_sync_source_wait_no_replica,
		@@GLOBAL.log_replica_updates`, &id, &readOnly, &semiSync, &wait, &replicaUpdates)
	if wire.HasCode(err, wire.CodeAccessDenied, wire.CodeUnknownVariable) {
		return fmt.Errorf("%w: %w", errWrongServer, err) // the account or a variable is missing
	}
	if err != nil {
		return err
	}
	if id != uint64(s.cfg.ServerID) || readOnly != 1 || semiSync != 1 || wait != 1 || replicaUpdates != 0 {
		return fmt.Errorf("start mysqld: server_id=%d super_read_only=%d semi_sync=%d wait_no_replica=%d log_replica_updates=%d: %w",
			id, readOnly, semiSync, wait, replicaUpdates, errWrongServer)
	}
	return nil
}
