package undo

import (
	"context"
	"database/sql"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Server is the node's mysqld.
type Server interface {
	Session(ctx context.Context) (session *sql.Conn, end func(), err error)
	GTIDExecuted(ctx context.Context) (string, error)
}

// ChangesOptions are what a Changes works with.
type ChangesOptions struct {
	Self          paxos.NodeID
	Journal       *journal.Journal
	Server        Server
	ServerVersion string
	Peers         *peers.Peers
	// Serves reports whether this node is the master, Chosen how far its log is known to be chosen.
	Serves func() bool
	Chosen func() paxos.Instance
}

// Changes searches the log for row changes and runs an undo on whichever node is the master.
// It is safe for concurrent use.
type Changes struct{ o ChangesOptions }

// NewChanges returns what answers on this node, and registers what other nodes may call.
func NewChanges(o ChangesOptions) *Changes {
	r := &Changes{o}
	peers.Handle(o.Peers, callUndo, r.onUndo)
	return r
}
