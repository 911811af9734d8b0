package proxy

import (
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// A statement can be the reason why its server was lost, and would then take down each server that it is sent
// to. It is therefore repeated at most once, and not at all if it is known to be the cause.

// maxLostServers is the number of servers that may be lost under one command of a client.
const maxLostServers = 2

// errCausedCrash is the response to a statement that has crashed its server. It is not a deadlock error, which
// would ask the application to retry.
var errCausedCrash = failure(errKilled.Code, errKilled.State,
	"the statement has crashed the server, and is not repeated; it has changed nothing (hint: see 'phxsql why')")

// ServerConnection identifies a connection to a member's server.
type ServerConnection struct {
	Addr   string // a client port of the member; empty for this node
	ID     uint32
	Opened time.Time
}

// Loss says why a server's connection has ended during a command.
type Loss uint8

// The kinds of loss.
const (
	LossUnknown   Loss = iota // the server is not known to have failed
	LossOfServer              // the server or its node has failed
	LossByCommand             // the command has crashed the server
)

func (p *Proxy) explainLoss(c ServerConnection) Loss {
	if p.opt.ExplainLoss == nil {
		return LossUnknown
	}
	return p.opt.ExplainLoss(c)
}

// limitAttempts is the stage that refuses a statement under which too many servers have been lost.
func (d *dispatcher) limitAttempts() result {
	if code := d.payload[0]; d.lostServers.Load() >= maxLostServers && (code == wire.ComStmtPrepare || d.isInterruptible()) {
		d.s.stages.replay.loseStatement(d.s, state.ReplayRepeated)
		return refuse(&state.RolledBack)
	}
	return next()
}

// countLostServer is called when the session leaves a lost server. A stage's own query counts like the command,
// because it can contain the command's expressions. The caller holds mu.
func (d *dispatcher) countLostServer() {
	if d.s.migration.stage == attached && d.s.conversation.Pending() {
		d.lostServers.Add(1)
	}
}

// causedLoss reports whether the interrupted command has crashed its server. Only a member that has closed the
// connection is asked, because waiting for a silent one would prolong the failover.
func (i *interruption) causedLoss(p *Proxy) bool {
	return (i.closed || i.server.Addr == "") && p.explainLoss(i.server) == LossByCommand
}

// linkFailed is called when a query on a follower has ended with err. It returns errCausedCrash if the master must
// not run the query, and otherwise err.
func (d *dispatcher) linkFailed(l *link, err error) error {
	if !closedByPeer(err) {
		return err
	}
	switch l.proxy.explainLoss(l.server) {
	case LossByCommand:
		return &errCausedCrash
	case LossOfServer:
		d.lostServers.Add(1)
	case LossUnknown:
	}
	return err
}

func closedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}
