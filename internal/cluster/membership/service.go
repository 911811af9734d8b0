package membership

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// State is what a node says of its own data.
type State struct {
	State api.State
	Empty bool // its server holds no transactions
	Whole bool // neither its log nor its data have to be replaced
	// Near says that what the server has executed is no older than peers.NearLag.
	Near bool
	// Proved says that the data are as good as those of the other members.
	Proved bool
}

// Node is what the membership needs of this node, and tells it.
type Node interface {
	State() State
	// Find finds a member by its name or id; the empty string is nobody.
	Find(who string) (paxos.NodeID, error)
	// Distrust says that the node's data are new: they have to be compared with others.
	Distrust()
	// HasClients reports whether the server has accounts of clients; CreateUser makes one.
	HasClients(ctx context.Context) (bool, error)
	CreateUser(ctx context.Context, name, password string) error
}

// Members asks other members for what a change of the membership takes.
type Members interface {
	// GiveWay has a member that is the master let another one take over.
	GiveWay(ctx context.Context, id paxos.NodeID) error
	// AwaitApplied returns when a member has executed everything through an instance.
	AwaitApplied(ctx context.Context, id paxos.NodeID, through paxos.Instance) error
}

// Options are what a service needs.
type Options struct {
	Self        paxos.NodeID
	Name        string // of this node, for people
	Peer        string // its address for other nodes
	Engine      string // release of its engine
	Credentials *identity.Credentials
	Group       Group
	Transport   Transport
	Roster      *Roster
	Keys        *Keys
	Wish        *Wish
	Peers       *peers.Peers
	Node        Node
	Members     Members
	// Settings and Change are as in TokenOptions.
	Settings func() (*journal.Settings, <-chan struct{})
	Change   func(ctx context.Context, change func(now *journal.Settings) (entry.Change, error)) (*journal.Settings, error)
	Stopped  <-chan struct{} // closed when this node has stopped
	Logger   *slog.Logger
	// AdmitEngine refuses the MySQL release of a new member that stores data.
	AdmitEngine func(release string) error
	// Moving is called on the leader before it commits that a member has another host.
	Moving func(ctx context.Context, from, to string) error
}

// Service answers what people and other nodes ask about the membership, and brings this
// node into its cluster. It is safe for concurrent use.
type Service struct {
	o        Options
	changing sync.Mutex // one change of the membership at a time
	founding sync.Mutex // one init at a time
	asked    time.Time  // when this node last asked to be taken in; for Pursue alone
}

// New returns the service of a node, and registers what other nodes may call.
func New(o Options) *Service {
	s := &Service{o: o}
	peers.Handle(o.Peers, callAdd, s.onAdd)
	peers.Handle(o.Peers, callPromote, s.onPromote)
	peers.Handle(o.Peers, callRemove, s.onRemove)
	peers.Handle(o.Peers, callRole, s.onRole)
	peers.Handle(o.Peers, callJoin, s.onJoin)
	peers.Handle(o.Peers, callCreateUser, s.onCreateUser)
	return s
}
