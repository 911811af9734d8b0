// Package encryption coordinates encryption at rest in a cluster. It holds no keys and no ciphers: each
// node with a key directory encrypts its own files and MySQL's logs.
//
// Tables are different, because their encryption is replicated and needs a keyring on every member. The leader
// therefore enables it only when all members have keys. That condition is permanent: a node cannot start without
// the keys that it has once used, and a leader with keys admits no node without them.
//
// A conversion has no state of its own. The data dictionary shows what remains, so any master can continue it.
package encryption

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Storage is what a node encrypts by itself: everything except tables.
type Storage interface {
	// Plain describes what is not encrypted yet, and what cannot be.
	Plain(ctx context.Context) (plain, unencryptable []string, err error)
	// Rotate replaces the keys. It returns sqladmin.ErrBusy if it should be repeated later.
	Rotate(ctx context.Context) error
	KeyCreated() time.Time
}

// Options configures a Service.
type Options struct {
	Self     paxos.NodeID
	Storage  Storage   // nil if the node has no key directory
	Volume   KeyVolume // likewise
	Tables   sqladmin.Tablespaces
	Witness  func() bool
	Writable func() bool // reports whether this node is the master, and accepts writes
	// Postponed reports whether long operations wait for a switchover.
	Postponed func() bool
	// Replicating reports whether the cluster is a standby, or imports.
	Replicating func() bool
	// SharedVolume is the result of config.Config.SharedKeyVolume.
	SharedVolume string
	// VolatileVolume is the result of config.Config.VolatileKeyVolume.
	VolatileVolume string
	Leader         func() host.View
	Peers          *peers.Peers
	Journal        *journal.Journal
	Settings       *settings.Shared
	Logger         *slog.Logger

	// DiskFree returns the free bytes on the data's volume, of which a conversion leaves MinFree.
	DiskFree func() int64
	MinFree  int64
	// Statements returns what the cluster has seen clients execute, and describes the gaps in that history.
	Statements func(context.Context) (seen []api.Statement, incomplete []string)
	Readers    func(context.Context) (api.ReaderList, error)
}

// Service is a node's part in encryption at rest. It is safe for concurrent use.
type Service struct {
	o          Options
	last       atomic.Pointer[survey]
	surveying  sync.Mutex // keeps an earlier survey from replacing a later one
	volume     volumeWatch
	surveyed   notify.Wakeup
	converting sync.Mutex // limits a conversion to the disk space of one table
	copying    atomic.Pointer[runningCopy]
	requests   sync.Map // the context.CancelFunc of each running callEncrypt, by its ID
}

// New returns a Service, and registers its peer calls.
func New(o Options) *Service {
	s := &Service{o: o, surveyed: notify.NewWakeup()}
	s.volume.volume, s.volume.checks = o.Volume, datadir.NewBounded()
	s.last.Store(&survey{Encryption: api.Encryption{State: api.EncryptionNotChecked, Reason: "the node has just started"}})
	callSurvey.Handle(o.Peers, s.onSurvey)
	callPreview.Handle(o.Peers, s.onPreview)
	callEncrypt.Handle(o.Peers, s.onEncrypt)
	callAbandon.Handle(o.Peers, s.onAbandon)
	callRotate.Handle(o.Peers, s.onRotate)
	callCheckVolume.Handle(o.Peers, s.onCheckVolume)
	return s
}

// Run keeps the node's status current, and ensures that new tables are encrypted, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if s.o.Storage == nil {
		return
	}
	var wg sync.WaitGroup
	wg.Go(func() { s.keepSurveying(ctx) })
	wg.Go(func() { s.volume.run(ctx) })
	wg.Go(func() { s.keepEnabled(ctx) })
	wg.Go(func() { s.keepDefaults(ctx) })
	wg.Wait()
}

func (s *Service) members() []paxos.Member { return s.o.Leader().Members.List }

var errUnreachable = errors.New("the member is unreachable")

// ask calls a member, but does not wait for one that is down.
func ask[Res any](ctx context.Context, s *Service, call peers.Method[peers.Nothing, Res], id paxos.NodeID) (res Res, err error) {
	if _, alive := s.o.Peers.Alive(id); id != s.o.Self && (!alive || !s.o.Peers.Reaches(id)) {
		return res, errUnreachable
	}
	err = call.Call(ctx, s.o.Peers, id, peers.Nothing{}, &res)
	return res, err
}
