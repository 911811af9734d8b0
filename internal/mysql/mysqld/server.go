package mysqld

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

var (
	// ErrDirInUse is returned if another supervisor has locked the directory.
	ErrDirInUse = errors.New("another phxsql server uses this directory (hint: stop it, or choose another data directory)")
	// ErrRunning is returned by operations that need a stopped server.
	ErrRunning = errors.New("mysqld is running")
	// ErrNotRunning is returned by operations that need a running server.
	ErrNotRunning = errors.New("mysqld is not running")
)

// Server is the MySQL server of one directory. Its own methods and those of the supervisor manage
// the process lifecycle; all other operations belong to its exported components. All methods may be
// called from any goroutine. Initialize, Start and Shutdown are mutually exclusive; Kill aborts any
// of them.
type Server struct {
	*supervisor
	*agentClient
	lock  *os.File
	local *localWriter
	// evicted is set from EvictPrepared until the next start.
	evicted atomic.Bool

	Data      *Data          // the data directory and replaced data
	Copies    *Copies        // cloning, as recipient and as donor
	Options   *Options       // options that can change at run time
	Replica   *Replica       // replication from the node's own log
	Binlog    *Binlog        // the binary log, read-only mode and semi-sync
	Sessions  *Sessions      // client sessions
	Accounts  *Accounts      // client accounts
	Agents    *AgentAccounts // agent accounts
	Events    *Events        // scheduled events
	Zones     *TimeZones
	Tables    *Tables         // client tables
	Repairs   *Repairs        // data changes that are local to this server
	Alters    *Alters         // ALTER TABLE statements that run on the master and its followers at once
	Spatial   *SpatialIndexes // indexes that are hidden from the applier
	FullText  *FullTextIndexes
	Logs      *Logs
	Batches   *Batches          // transactions that replication applies as one
	Variables *ApplierVariables // the session variables of replication
}

// Open locks the server's directory. It starts no process, and changes only the lock file and the
// agent's secret.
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
	return s, nil
}

// open creates the components of a server whose directory is already locked.
func open(cfg Config) (*Server, error) {
	if err := cfg.recoverCopy(); err != nil {
		return nil, err
	}
	err := cfg.checkData()
	if errors.Is(err, ErrForeignData) && cfg.hasSecret() {
		// This package has used the directory before, so the data is damaged. Data.Damaged reports
		// that, and no server is started on it.
		cfg.Logger.Error("data directory is damaged", telemetry.KeyError, err)
	} else if err != nil && !errors.Is(err, ErrNotInitialized) {
		return nil, err
	}
	agents := &AgentAccounts{}
	if agents.secret, err = cfg.loadSecret(); err != nil {
		return nil, err
	}
	c := &agentClient{cfg: cfg}
	if c.db, err = openPool(cfg.path(socketName), agents); err != nil {
		return nil, err
	}
	life := &supervisor{log: cfg.Logger, errorLog: cfg.path(errorLogName)}
	s := &Server{
		supervisor: life, agentClient: c, Agents: agents, local: &localWriter{agentClient: c, life: life},
		Data: &Data{cfg}, Options: &Options{agentClient: c, life: life}, Binlog: &Binlog{agentClient: c},
		Sessions: &Sessions{c}, Accounts: &Accounts{c}, Events: &Events{c}, Zones: &TimeZones{c}, Tables: &Tables{c},
	}
	s.Logs = &Logs{agentClient: c, seen: map[string]os.FileInfo{}}
	s.FullText = &FullTextIndexes{agentClient: c, local: s.local}
	s.Spatial = &SpatialIndexes{server: s}
	s.Replica = &Replica{agentClient: c, sessions: s.Sessions, spatial: s.Spatial}
	s.Variables = &ApplierVariables{replica: s.Replica, defaults: &agents.defaults}
	s.Batches = &Batches{replica: s.Replica}
	s.Replica.variables, s.Replica.batched = s.Variables, s.Batches
	agents.agentClient, agents.life, agents.local, agents.replica = c, life, s.local, s.Replica
	s.Copies = &Copies{agentClient: c, life: life, data: s.Data, agents: agents}
	s.Repairs = &Repairs{agentClient: c, life: life, local: s.local, replica: s.Replica}
	s.Alters = &Alters{agentClient: c, life: life, agents: agents, replica: s.Replica}
	return s, nil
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
	_ = s.db.Close() // the server is gone, and so are its connections
	return errors.Join(err, s.lock.Close())
}

// Agent returns the agent's own account.
func (s *Server) Agent() (user, password string) { return AgentUser, s.Agents.password() }

// Initialize creates the data directory, with an empty gtid_executed. Unproved means that it will
// be filled with another member's rows, which must then be verified. An interrupted initialization
// is redone. If a data directory exists, Initialize returns ErrInitialized or ErrForeignData.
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

// launch starts a server process and makes it the current one. Offset is where
// its part of the error log begins.
func (s *Server) launch(ctx context.Context, args ...string) (p *process, offset int64, err error) {
	if err := s.cfg.Install.CheckUnchanged(ctx); err != nil {
		return nil, 0, err
	}
	log, offset, err := s.cfg.openErrorLog()
	if err != nil {
		return nil, 0, err
	}
	defer log.Close() //nolint:errcheck // the child has its own descriptor
	cmd := s.cfg.Install.Command(context.Background(), "mysqld", args...)
	cmd.Dir, cmd.Env = s.cfg.Dir, s.Options.environment(cmd.Env)
	cmd.Stdout, cmd.Stderr = log, log
	if s.cfg.Wrap != nil {
		defer s.cfg.Wrap(cmd)()
	}
	p, err = s.spawn(ctx, cmd)
	if err == nil {
		s.Binlog.resetState()
		s.Agents.endCopies()
		s.evicted.Store(false)
		s.FullText.record = nil
	}
	return p, offset, err
}

// Start kills any orphaned server, resets the binary log, starts the server and waits until it
// responds. It returns a *CrashLoopError if it is called too soon after repeated crashes. If ctx
// ends first, the server is killed.
func (s *Server) Start(ctx context.Context) error {
	s.work.Lock()
	defer s.work.Unlock()
	if err := s.checkStart(); err != nil {
		return err
	}
	if err := s.beforeStart(ctx); err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	data, version := s.cfg.path(dataName), s.cfg.Install.Version.Release()
	s.keepBinlog(data)
	if err := resetBinlog(data, version, s.cfg.ServerID, time.Now()); err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	if err := s.run(ctx); err != nil {
		return err
	}
	if err := errors.Join(s.Replica.removeLeftovers(ctx), s.Spatial.showAtStart(ctx), s.FullText.recoverAtStart(ctx)); err != nil {
		return errors.Join(fmt.Errorf("start mysqld: %w", err), s.Kill())
	}
	s.installFunctions(ctx)
	return nil
}

// run starts a server whose files are ready; work is held. Further arguments override
// the option file.
func (s *Server) run(ctx context.Context, args ...string) error {
	if err := emptyDir(s.cfg.path(loadName)); err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	p, offset, err := s.launch(ctx, append([]string{"--defaults-file=" + s.cfg.path(cnfName)}, args...)...)
	if err != nil {
		return fmt.Errorf("start mysqld: %w", err)
	}
	go s.watch(p, offset)
	ctx, cancel := withProgressTimeout(ctx, s.cfg.StartTimeout, func() resourceUsage { return usageOf(p.pid) })
	defer cancel()
	if err := s.waitReady(ctx, p, offset); err != nil {
		if kerr := p.kill(); kerr != nil {
			return errors.Join(err, kerr)
		}
		return err
	}
	s.markReady()
	s.Batches.silenceGTIDMessages(ctx)
	s.cfg.Logger.Info("mysqld started", "pid", p.pid, "took", time.Since(p.start).Round(time.Millisecond))
	return nil
}

// beforeStart prepares everything for a start except the binary log.
func (s *Server) beforeStart(ctx context.Context) error {
	if err := s.cfg.checkData(); err != nil {
		return err
	}
	if err := s.cfg.killOrphans(ctx); err != nil {
		return err
	}
	if err := s.syncData(ctx); err != nil {
		return err
	}
	return s.prepareFiles()
}

// syncData makes the writes of earlier server processes durable. InnoDB syncs only its own writes.
// It would read a page that a killed server wrote from the page cache, find it newer than the redo
// log, and assume that it is durable. A power failure before the kernel writes the page, which can
// take 30 seconds, would then lose changes that a checkpoint relies on.
func (s *Server) syncData(ctx context.Context) error {
	done := make(chan error, 1) // a hung disk blocks the sync, but must not block a canceled caller
	go func() { done <- syncTree(s.cfg.path(dataName)) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("sync the data of the previous run: %w", ctx.Err())
	}
}

// prepareFiles clears the socket, and writes the account file and the option file.
func (s *Server) prepareFiles() error {
	if err := s.cfg.clearSocket(); err != nil {
		return err
	}
	if err := writeSecret(s.cfg.path(accountsName), initScript(s.Agents.password())); err != nil {
		return fmt.Errorf("write the account file: %w", err)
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
	case !ready && errors.Is(context.Cause(ctx), errNoProgress):
		return fmt.Errorf("start mysqld: it does not respond, and has made no progress for %v: %w (hint: see %s)", s.cfg.StartTimeout, last, s.errorLog)
	case !ready:
		return fmt.Errorf("start mysqld: %w", context.Cause(ctx))
	}
	return last
}
