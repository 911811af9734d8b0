// Package clientlog writes and reads the logs of what clients do: the connection log, the slow query log
// and the access log. Each node writes the records of its own proxy to files of JSON lines, and a reader
// merges the files of all members.
//
// Writing never delays the proxy. Records that cannot be written in time are dropped, and counted.
package clientlog

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// Name identifies a log. Its file is NAME.log in the data directory.
type Name string

// The logs.
const (
	Connections Name = "clients"
	Slow        Name = "slow"
	Access      Name = "access"
)

const (
	connectionsBudget = 80 << 20
	// defaultThreshold applies unless long_query_time is configured. MySQL's own default of 10 seconds
	// would leave the log empty after most incidents.
	defaultThreshold = time.Second
	// noticeTime is how long the status reports that the access log has dropped records.
	noticeTime = time.Hour
)

// Options configures Logs.
type Options struct {
	Dir     string
	Keys    *keystore.Store
	Self    paxos.NodeID
	Peers   *peers.Peers
	Journal *journal.Journal
	Logger  *slog.Logger
}

// Logs holds a node's logs. It is safe for concurrent use.
type Logs struct {
	peers    *peers.Peers
	files    map[Name]*file
	describe describer
	closed   chan struct{}

	logsConnections, logsAccess atomic.Bool
}

// New returns logs that record nothing until Configure is called. It must be called before the transport
// starts.
func New(o Options) *Logs {
	l := &Logs{peers: o.Peers, files: map[Name]*file{}, closed: make(chan struct{})}
	for _, name := range []Name{Connections, Slow, Access} {
		l.files[name] = newFile(filepath.Join(o.Dir, string(name)+".log"), o.Keys, o.Self, o.Logger)
	}
	l.files[Access].coverage = loadCoverage(filepath.Join(o.Dir, "access-periods.json"), o.Logger)
	l.describe = describer{self: o.Self, gtids: journal.NewAttribution(o.Journal).GTIDs, memberAt: func(addr string) paxos.NodeID {
		id, _ := o.Peers.MemberAt(addr)
		return id
	}}
	callRead.Handle(o.Peers, l.readPage)
	return l
}

// Configure applies the settings of a log position, and returns the commands that the proxy must report.
func (l *Logs) Configure(at paxos.Instance, c *config.Config) proxy.Logging {
	l.files[Connections].setBudget(connectionsBudget)
	l.files[Slow].setBudget(int64(c.SlowLog.MaxSize))
	l.files[Access].setBudget(int64(c.AccessLog.MaxSize))
	l.logsConnections.Store(c.Proxy.LogClients)
	access, began := l.files[Access].coverage.set(levelOf(c.AccessLog), at)
	if began {
		l.files[Access].enqueue(0, access.records)
	}
	l.logsAccess.Store(access.Level >= levelOn)
	return proxy.Logging{Slow: c.SlowLog.Enabled, Threshold: threshold(c.Engine.Options), Access: access.Level >= levelOn, Writes: access.Level == levelWrites}
}

func threshold(options map[string]string) time.Duration {
	const maxSeconds = 365 * 24 * 3600 // as in MySQL
	for name, value := range options {
		seconds, err := strconv.ParseFloat(value, 64)
		if sqltext.CanonicalOption(name) == "long_query_time" && err == nil {
			return time.Duration(min(max(seconds, 0), maxSeconds) * float64(time.Second))
		}
	}
	return defaultThreshold
}

// OnConnection implements proxy.Options.OnConnection.
func (l *Logs) OnConnection(e proxy.ConnectionEvent) {
	if l.logsConnections.Load() {
		l.enqueueConnection(Connections, e)
	}
	if l.logsAccess.Load() {
		l.enqueueConnection(Access, e)
	}
}

func (l *Logs) enqueueConnection(to Name, e proxy.ConnectionEvent) {
	l.files[to].enqueue(len(e.User)+len(e.Schema)+len(e.Plugin), func() []api.ClientRecord { return l.describe.connection(&e) })
}

// OnCommand implements proxy.Options.OnCommand.
func (l *Logs) OnCommand(e proxy.CommandEvent) {
	if e.Slow {
		l.files[Slow].enqueue(len(e.Text), func() []api.ClientRecord { return l.describe.slow(&e) })
	}
	if e.Access {
		l.files[Access].enqueue(len(e.Text), func() []api.ClientRecord { return l.describe.access(&e) })
	}
}

// Run writes the records. It ignores the context, and runs until Close, so that the logs include the sessions
// that the node's shutdown ends.
func (l *Logs) Run(context.Context) {
	var wg sync.WaitGroup
	for _, f := range l.files {
		wg.Go(func() { f.run(l.closed) })
	}
	wg.Wait()
}

// Close lets Run write the remaining records and return. It must be called once, after the proxy has closed.
func (l *Logs) Close() { close(l.closed) }

// Dropped returns the number of records that each log has dropped since the node started.
func (l *Logs) Dropped() map[Name]uint64 {
	counts := map[Name]uint64{}
	for name, f := range l.files {
		counts[name] = f.dropped.Load()
	}
	return counts
}

// Notices reports that the access log has recently dropped records.
func (l *Logs) Notices() []api.Problem {
	f := l.files[Access]
	if time.Since(time.Unix(f.droppedAt.Load(), 0)) > noticeTime {
		return nil
	}
	return []api.Problem{{
		Name:   problem.AccessLogIncomplete,
		Reason: fmt.Sprintf("the access log has dropped %d records since this node started, some within the last hour", f.dropped.Load()),
	}}
}
