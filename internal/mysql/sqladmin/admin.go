// Package sqladmin administers a running MySQL server through SQL, as the agent, over its Unix socket.
//
// It provides the agent's connections and writes that bypass the binary log. It controls the binary log,
// read-only mode, sessions, scheduled events, time zones and the buffer pool, and inspects and locks a
// master's tables while a transaction commits. Packages applier and diagnostics build on it. It does not
// start the server: package mysqld does, and provides a Supervisor.
//
// The changes that this package makes are not written to the binary log. The exceptions are Events,
// TimeZones, Tablespaces, Scratch and Binlog.ExecuteEmpty.
package sqladmin

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
)

// The agent's accounts are local to each server, and are not replicated. Package account creates
// them.
const (
	// AgentUser is the agent's account. It has all privileges and its own random password.
	AgentUser = "phxsql_agent"
	// CopyUser is the account with which another server clones this server. The account has only
	// the privileges for cloning. The other server is given the password for each clone.
	CopyUser = "phxsql_copy"
	// AgentHost is the only host from which these accounts may log in. All sessions on the Unix socket
	// count as "localhost".
	AgentHost = "localhost"
)

var (
	// ErrBusy is returned if the operation conflicts with another one in progress. The caller can
	// retry.
	ErrBusy = errors.New("the server is changing roles, cloning, altering a table or waiting for a lock")
	// ErrNotRunning is returned by operations that need a running server.
	ErrNotRunning = errors.New("mysqld is not running")
)

// Config describes the server to administer.
type Config struct {
	Socket, DataDir string
	ServerID        uint32
	// OwnsDigests is set if the agent may truncate
	// performance_schema.events_statements_summary_by_digest.
	OwnsDigests bool
	// EventScheduler is set if scheduled events run on a master.
	EventScheduler bool
	// NeverSearched is set for a temporary server whose FULLTEXT indexes need no rebuild.
	NeverSearched bool
	// Password returns the current password of AgentUser.
	Password func() string
	// CopiesAllowed reports whether CopyUser can log in.
	CopiesAllowed func() bool
	Logger        *slog.Logger
}

// Supervisor gives access to the server process.
type Supervisor struct {
	// Work is locked while the server is being started or its data is being replaced. Any operation
	// can therefore lock Work to keep both from happening.
	Work *sync.Mutex
	// PID returns the process ID of the running server, or 0.
	PID func() int
	// Kill kills the server and waits until it has exited. It does not acquire Work.
	Kill func() error
	// Current returns the process if it is running and ready, otherwise nil.
	Current func() *ServerProcess
}

// ServerProcess is one run of the server.
type ServerProcess struct {
	Exited <-chan struct{} // closed when the process has exited
	Kill   func() error    // kills this process; never kills a server that was started later
}

func (p *ServerProcess) Running() bool {
	select {
	case <-p.Exited:
		return false
	default:
		return true
	}
}

// Lifecycle extends Supervisor. It remembers which server process, if any, may be executing a
// HeldAlter: an ALTER TABLE that this follower runs before the master has committed it.
type Lifecycle struct {
	Supervisor
	held atomic.Pointer[ServerProcess]
}

// Altering reports whether a HeldAlter may be running.
func (l *Lifecycle) Altering() bool {
	p := l.held.Load()
	return p != nil && p.Running()
}

func (l *Lifecycle) SetAltering(p *ServerProcess) { l.held.Store(p) }

// Admin provides the administrative operations on one server, grouped into components. It remains
// valid when the server restarts.
type Admin struct {
	*Client
	Life  *Lifecycle
	Local *LocalWriter

	Binlog    *Binlog    // the binary log, read-only mode and semi-sync
	GTIDTable *GTIDTable // the table mysql.gtid_executed of a writable server
	Sessions  *Sessions  // client sessions
	Events    *Events    // scheduled events
	Zones     *TimeZones // the time zone tables
	Keyring   *Keyring   // the key of encrypted tables
}

// Open prepares the connection pool without connecting. The caller must close the pool, which the
// DB method returns.
func Open(cfg Config, supervisor Supervisor) (*Admin, error) {
	defaults := &sessionDefaults{}
	db, err := openPool(cfg, defaults)
	if err != nil {
		return nil, err
	}
	c := &Client{cfg: cfg, db: db, defaults: defaults, globals: new(globalChanges)}
	life := &Lifecycle{Supervisor: supervisor}
	binlog := &Binlog{Client: c}
	s := &Admin{
		Client: c, Life: life, Local: &LocalWriter{Client: c, life: life, binlog: binlog},
		Binlog: binlog, Sessions: &Sessions{Client: c}, Events: &Events{c}, Zones: &TimeZones{Client: c}, Keyring: &Keyring{Client: c},
	}
	s.GTIDTable = &GTIDTable{Client: c, life: life, local: s.Local}
	return s, nil
}

// WriteLocally calls f with a connection that bypasses the binary log. On a replica,
// super_read_only is cleared during the call, while read_only stays set. If super_read_only cannot
// be set again afterward, WriteLocally kills the server. The caller holds Supervisor.Work, and must
// ensure that the server's role does not change.
func (s *Admin) WriteLocally(ctx context.Context, f func(*sql.Conn) error) error {
	return s.Local.Write(ctx, f)
}

// WritesLocally reports whether super_read_only is cleared, or is about to be cleared, for a write
// that is local to this server. If a privileged client wrote during that time, the agent would have
// to kill the server to roll the write back; see LocalWriter.clearSuperReadOnly.
func (s *Admin) WritesLocally() bool { return s.Local.active.Load() > 0 }
