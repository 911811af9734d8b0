package clientpath

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
)

// The values of api.Usage.Name, besides PortRW and PortRO.
const (
	scopeServer   = "server"
	processAgent  = "agent"
	processServer = "mysqld"
)

const (
	// countFilesEvery is the number of seconds between counts of open files while there are plenty.
	// Before Linux 6.2, a count visits each file.
	countFilesEvery = 5
	// minFreeFiles is the number of descriptors that mysqld needs to set up a session.
	minFreeFiles = 6
	// logInEvery is the interval between logins to mysqld, and logInTimeout their time limit.
	logInEvery   = 2 * time.Second
	logInTimeout = 2 * time.Second
)

func (m *Monitor) connections() (list []api.Usage) {
	c := m.o.Proxy.Connections()
	if m.o.LogIn != nil {
		list = append(list, api.Usage{Name: scopeServer, Used: c.Server.Used, Limit: c.Server.Limit})
	}
	return append(list, api.Usage{Name: PortRW, Used: c.RW.Used, Limit: c.RW.Limit}, api.Usage{Name: PortRO, Used: c.RO.Used, Limit: c.RO.Limit})
}

func (m *Monitor) countFiles() {
	var list []api.Usage
	if u, err := m.o.Proxy.CountFiles(); err == nil {
		list = append(list, api.Usage{Name: processAgent, Used: u.Used, Limit: u.Limit})
	}
	if m.o.ServerPID != nil {
		if used, limit, err := proc.OpenFiles(m.o.ServerPID()); err == nil {
			list = append(list, api.Usage{Name: processServer, Used: used, Limit: limit})
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.files = list
}

func (m *Monitor) filesAreScarce() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.ContainsFunc(m.files, func(u api.Usage) bool { return u.Used*100 >= u.Limit*nearLimit })
}

// serverFilesFault returns a fault if mysqld has too few descriptors left for a new session.
func (m *Monitor) serverFilesFault() *proxy.PathFault {
	m.mu.Lock()
	defer m.mu.Unlock()
	if u := usageOf(m.files, processServer); u.Name != "" && u.Limit-u.Used < minFreeFiles {
		return &proxy.PathFault{Cause: proxy.CauseFiles, Reason: fmt.Sprintf("mysqld has reached its limit of %d file descriptors", u.Limit)}
	}
	return nil
}

// testServer logs in to mysqld periodically until ctx ends, and gives the result to the probes. The login
// uses a connection that is reserved for the agent, and is skipped while clients have used up theirs.
func (m *Monitor) testServer(ctx context.Context) {
	phase := retry.NewPhase()
	for {
		var f *proxy.PathFault
		if c := m.o.Proxy.Connections().Server; m.o.Proxy.UsesServer() && c.Used < c.Limit {
			f = m.logIn(ctx)
		}
		m.o.Proxy.SetServerFault(f)
		pause := phase.UntilTick(logInEvery)
		if f != nil {
			pause = retryAfter
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
	}
}

func (m *Monitor) logIn(ctx context.Context) *proxy.PathFault {
	ctx, cancel := context.WithTimeout(ctx, logInTimeout)
	defer cancel()
	err := m.o.LogIn(ctx)
	switch {
	case err == nil, wire.HasCode(err, wire.CodeAccessDenied):
		return nil
	case wire.HasCode(err, wire.CodeTooManyConnections):
		return &proxy.PathFault{Cause: proxy.CauseConnections, Reason: "connections that bypass the node have used up those of mysqld"}
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = fmt.Errorf("mysqld has not completed a login within %v", logInTimeout)
	}
	m.countFiles()
	if f := m.serverFilesFault(); f != nil {
		return f
	}
	return &proxy.PathFault{Cause: proxy.CauseServer, Reason: err.Error()}
}
