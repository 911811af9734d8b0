// Package accountadmin manages the MySQL accounts in this node's server. Client accounts are changed on
// the master, and the changes replicate to all members. The agent has its own accounts, whose
// passwords every node changes when the replicated log requests a rotation.
package accountadmin

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// errStopped is returned for requests to a node that is shutting down.
var errStopped = errors.New("this node is stopping")

// Role prevents the server's role from changing while its accounts are modified.
type Role interface {
	// Keep prevents the server from changing its role (master or follower) until release is called.
	// The result ok is false if the server's role or data is about to change.
	Keep() (release func(), ok bool)
	// RenewSource changes the password with which the server replicates.
	RenewSource(ctx context.Context, password string) error
}

// Source is the replication source that the PhxSQL agent runs for the local mysqld; see
// source.Source. During a password rotation, mysqld can log in to it with either the old or the new
// password.
type Source interface {
	SetPassword(password string)
	DiscardOldPasswords()
}

// Journal provides the settings and the position of the log; see journal.Journal.
type Journal interface {
	Settings() (*journal.Settings, <-chan struct{})
	Through() paxos.Instance
}

// Options configures a Keeper.
type Options struct {
	Self    paxos.NodeID
	Clients *account.Clients // the client accounts in this node's server
	Agents  *account.Agents  // the agent's accounts in this node's server
	Role    Role
	Source  Source
	Journal Journal
	Peers   *peers.Peers
	Key     *identity.Key // this node's private key
	Members func() []paxos.Member
	Master  func() bool // reports whether this node is the master
	// Change changes the settings in the log. It works only on the leader.
	Change  journal.ChangeFunc
	Stopped <-chan struct{} // closed when this node has stopped
	Logger  *slog.Logger
}

// Keeper manages the accounts on this node. It is safe for concurrent use.
type Keeper struct {
	o    Options
	done atomic.Uint64 // log position of the last completed rotation; see Rotated

	converting sync.Mutex               // held while grants are converted
	obstacles  atomic.Pointer[[]string] // the grants and objects that prevented the last conversion of grants
}

// New returns the Keeper of a node, and registers the peer calls.
func New(o Options) *Keeper {
	a := &Keeper{o: o}
	callRotate.Handle(o.Peers, a.onRotate)
	callReset.Handle(o.Peers, a.onReset)
	return a
}
