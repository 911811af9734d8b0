package undo

import (
	"context"
	"database/sql"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Server is the node's mysqld.
type Server interface {
	Session(ctx context.Context) (session *sql.Conn, end func(), err error)
	ExecutedSet(ctx context.Context) (*gtid.Set, error)
}

// ChangesOptions holds the dependencies of Changes.
type ChangesOptions struct {
	Self          paxos.NodeID
	Journal       *journal.Journal
	Server        Server
	ServerVersion func() string
	Peers         *peers.Peers
	// Backups describes the backups, for the restore command that a refusal recommends.
	Backups func(ctx context.Context) Backups
	// Writable calls f while the sessions of Server may write, even if the cluster is in read-only
	// mode.
	Writable func(ctx context.Context, f func() error) error
	// SpoolDir is the directory for the temporary file of an undo.
	SpoolDir string
	// IsMaster reports whether this node is the master. Chosen returns the latest log instance that
	// is known to be chosen.
	IsMaster func() bool
	Chosen   func() paxos.Instance
	// CatchUp waits until Journal has all acknowledged transactions.
	CatchUp func(context.Context) error
}

// Changes implements the admin API calls that find row changes in the log and revert them.
// Reverting always runs on the current master. Changes is safe for concurrent use.
type Changes struct{ o ChangesOptions }

// NewChanges returns a Changes, and registers its handlers for calls from other nodes.
func NewChanges(o ChangesOptions) *Changes {
	r := &Changes{o}
	callUndo.Handle(o.Peers, r.onUndo)
	return r
}
