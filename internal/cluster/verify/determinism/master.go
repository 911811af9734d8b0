package determinism

import (
	"context"
	"crypto/rand"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/programs"
)

// Options holds the dependencies of a Master.
type Options struct {
	Server *sqladmin.Inspector
	// Suspect requests a consistency check of the given tables. It is called when followers may
	// have computed different values in them than the master.
	Suspect func(tables []table.Name)
	// Refuse sends an error to the client of a connection whose commit is refused.
	Refuse func(connection uint32, e *wire.Error)
	// Variables returns what the proxy has seen of a connection's session variables. It covers the
	// variables that are listed in DDLVariables.
	Variables func(connection uint32) proxy.Variables
	// Reported returns what the proxy has seen of one of those variables.
	Reported func(connection uint32, name string) proxy.ReportedVariable
	// LoginOptionsChanged returns when the global value of time_zone or init_connect was last changed.
	LoginOptionsChanged func() time.Time
	// Releases, which may be nil, returns the server's MySQL release, and that of a member with a later series, or "".
	Releases func() (own, later string)
	// FillsZones reports whether the node itself is using the given connection to load MySQL's time
	// zone tables.
	FillsZones func(connection uint32) bool
	Logger     *slog.Logger
}

// Master holds the state that is shared between the master's client sessions and the reader of its
// binary log (tail.Tail). It is safe for concurrent use.
type Master struct {
	o             Options
	scratchPrefix string // name prefix of this process's scratch tables
	dependents    dependentsCache
	tables        tableCache
	programs      *programs.Catalog
	preparing     chan struct{}           // semaphore for XA PREPARE; see serializeXA
	verifying     chan struct{}           // semaphore for verify
	readingAhead  chan struct{}           // semaphore for readInTurn
	catalog       atomic.Pointer[catalog] // that of the newest Amender
	inspections   atomic.Uint64

	mu              sync.Mutex
	watches         map[uint32]*watch          // the commands being monitored, by connection ID
	scratches       map[string]target          // the real table behind each scratch table, by scratch table name
	changedTimeZone map[uint32]bool            // connections that may have changed their time zone within a transaction
	doubts          map[uint32]*sessionDoubts  // by connection ID
	paced           map[table.Name]*pacedTable // see suspect
	zoneCommands    map[uint32]*zoneCommands   // by connection ID
	sessions        map[uint32]reading         // each session's variables as last read, by connection ID
	commands        map[uint32]*commandReading // the variables of running DDL commands, by connection ID
	login           reading                    // the global values of time_zone and init_connect
	created         uint64                     // number of scratch tables created
	procedures      procedures                 // cached procedures that may execute DDL; nil if they must be read again
	changes         uint64                     // number of times that the cached procedures have been invalidated
	globals         []reading                  // history of the global values of DDLVariables, oldest first
}

// target is the real table that a scratch table represents. The node cannot write to a table that
// an ALTER TABLE has locked. To log that table's row order and AUTO_INCREMENT counter, the node
// writes to a scratch table instead; see scratch.go.
type target struct {
	table   table.Name
	watch   *watch
	writers []uint32 // the node's connections that write to the scratch table
}

// New returns the Master of a node.
func New(o Options) *Master {
	m := &Master{
		o: o, scratchPrefix: sqladmin.ScratchPrefix + strings.ToLower(rand.Text()[:8]) + "_",
		dependents: dependentsCache{pending: map[table.Name]announcement{}, running: map[*running]bool{}},
		preparing:  make(chan struct{}, 1), verifying: make(chan struct{}, 1), readingAhead: make(chan struct{}, 1),
		watches: map[uint32]*watch{}, scratches: map[string]target{}, changedTimeZone: map[uint32]bool{}, doubts: map[uint32]*sessionDoubts{},
		paced:        map[table.Name]*pacedTable{},
		zoneCommands: map[uint32]*zoneCommands{}, sessions: map[uint32]reading{}, commands: map[uint32]*commandReading{},
	}
	m.catalog.Store(&catalog{})
	return m
}

// Inspections returns how often the tail has waited for queries.
func (m *Master) Inspections() uint64 { return m.inspections.Load() }

// NewAmender returns the Amender for the tail of one epoch. The Amender is valid until ctx ends or
// the server stops.
func (m *Master) NewAmender(ctx context.Context) *Amender {
	m.forgetProcedures()
	m.tables.reset()
	began := time.Now()
	m.mu.Lock()
	m.login = reading{} // the server may have been restarted with other options
	clear(m.sessions)
	m.mu.Unlock()
	a := &Amender{
		m: m, catalog: &catalog{began: began, stored: storedPrograms{since: began}}, background: make(chan func(), maxBackground),
		emptyTables: map[string]bool{}, conflicts: map[uint32]uint64{},
	}
	m.catalog.Store(a.catalog)
	go a.runBackground(ctx)
	go func() {
		err := m.o.Server.Connect(ctx)
		if err == nil {
			err = m.ReadGlobals(ctx, began)
		}
		if err != nil && ctx.Err() == nil {
			m.o.Logger.Warn("sessions cannot be inspected", telemetry.KeyError, err)
		}
	}()
	return a
}

func (m *Master) watchOf(connection uint32) *watch {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.watches[connection]
}
