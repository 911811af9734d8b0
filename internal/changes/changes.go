// Package changes shows people the changes of rows that the log holds, and takes transactions back
// on whichever node is the master.
package changes

import (
	"context"
	"database/sql"

	"github.com/phxsql/phxsql/internal/peers"
	"github.com/phxsql/phxsql/internal/replication/relay"
	"github.com/phxsql/phxsql/paxos"
)

// Server is the node's mysqld.
type Server interface {
	Session(ctx context.Context) (session *sql.Conn, end func(), err error)
	GTIDExecuted(ctx context.Context) (string, error)
}

// Options are what a Rows works with.
type Options struct {
	Self          paxos.NodeID
	Journal       *relay.Journal
	Server        Server
	ServerVersion string
	Peers         *peers.Peers
	// Serves reports whether this node is the master, Chosen how far its log is known to be chosen.
	Serves func() bool
	Chosen func() paxos.Instance
}

// Rows answers for one node. It is safe for concurrent use.
type Rows struct{ o Options }

// New returns what answers on this node, and registers what other nodes may call.
func New(o Options) *Rows {
	r := &Rows{o}
	peers.Handle(o.Peers, callUndo, r.onUndo)
	return r
}
