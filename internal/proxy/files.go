package proxy

import (
	"fmt"
	"net"
	"os"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/proc"
)

// The proxy shares its file descriptors with the log, the peer connections and the admin API. It
// therefore refuses clients before they have used up the process's limit, which can change at run time.

const (
	// FilesPerSession is the number of descriptors that a session keeps open.
	FilesPerSession = 2
	// Clients must leave reservedFiles descriptors free, and one in reservedShare. The reserve also covers
	// the additional descriptors of sessions that are connecting or closing.
	reservedFiles = 32
	reservedShare = 16
	// minOtherFiles is a lower bound on the descriptors that a node needs besides those of sessions.
	minOtherFiles = 48
)

// CountFiles returns the process's open file descriptors. It should be called every few seconds, because
// it also tells the proxy how many of them do not belong to sessions.
func (p *Proxy) CountFiles() (Usage, error) {
	before := p.sessionCount()
	used, limit, err := proc.OpenFiles(os.Getpid())
	if err == nil {
		p.otherFiles.Store(int64(used - FilesPerSession*max(before, p.sessionCount())))
	}
	return Usage{used, limit}, err
}

func (p *Proxy) sessionCount() int { return p.rw.usage().Used + p.ro.usage().Used }

// filesFault returns a fault if another session would take descriptors from the reserve.
func (p *Proxy) filesFault() *PathFault {
	limit, sessions := proc.FileLimit(), p.sessionCount()
	needed := max(int(p.otherFiles.Load()), minOtherFiles) + FilesPerSession*(sessions+1)
	if needed+reservedFiles+limit/reservedShare <= limit {
		return nil
	}
	return &PathFault{Cause: CauseFiles, Reason: fmt.Sprintf("the node's limit of %d %s allows no more than its %d sessions", limit, scarceFiles, sessions)}
}

// refuseForFiles refuses and closes a new connection if descriptors are scarce, and reports whether it has.
func (pt *port) refuseForFiles(c net.Conn) bool {
	f := pt.proxy.filesFault()
	if f == nil {
		return false
	}
	pt.stats.accepted.Add(1)
	pt.stats.refused.Add(1)
	pt.stats.loginFailed(CauseFiles)
	_ = c.SetWriteDeadline(time.Now().Add(errorWriteTimeout))
	_, _ = c.Write(wire.AppendError(nil, 0, tooManyConnections(f.Reason)))
	_ = c.Close()
	return true
}
