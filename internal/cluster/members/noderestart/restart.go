// Package noderestart gracefully restarts the nodes of a cluster, one at a time. A node is restarted
// only if the other nodes form a quorum. The package also serves the checks before an upgrade of
// MySQL.
package noderestart

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/cluster/members/departure"
	"github.com/phxsql/phxsql/internal/cluster/members/planned"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/staging"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls of a rolling restart.
var (
	callRestart     = peers.Declare[restartRequest, peers.Nothing]("member_restart") // sent to the leader, which restarts one member at a time
	callRestartSelf = peers.Declare[restartRequest, peers.Nothing]("restart_self")   // tells a member to restart itself
	callCheckSelf   = peers.Declare[peers.Nothing, peers.Nothing]("restart_check")
	callNextEngine  = peers.Declare[peers.Nothing, api.MemberEngine]("next_engine")
	callAllowSeries = peers.Declare[api.SeriesRequest, peers.Nothing]("allow_series")     // permits the called member to upgrade MySQL
	callPutBack     = peers.Declare[api.SeriesRequest, peers.Nothing]("put_back_series")  // withdraws that permission
	callFindings    = peers.Declare[api.EngineQuery, api.EngineReport]("engine_findings") // sent to the master
	callTryOptions  = peers.Declare[api.EngineQuery, string]("engine_options")            // returns why that series rejects the member's options, or ""
	callTrial       = peers.Declare[api.TrialRequest, api.TrialResult]("engine_trial")
)

type restartRequest struct {
	ID        paxos.NodeID `json:"id"`
	DrainWait *api.Seconds `json:"drain_wait,omitempty"`
}

const (
	// restartDelay is the wait between accepting a restart request and shutting down, so that the
	// response can be sent first.
	restartDelay = 100 * time.Millisecond
	// restartTimeout is how long the leader waits for a restarted member to return before it allows
	// other members to restart.
	restartTimeout = 2 * time.Minute
)

// Settings provides the replicated settings; see journal.Journal.
type Settings interface {
	Settings() (*journal.Settings, <-chan struct{})
}

// Options configures a Restarter.
type Options struct {
	Self      paxos.NodeID
	Group     peers.Group
	Peers     *peers.Peers
	Planned   *planned.Coordinator
	Departure *departure.Node
	// Dir is the node's data directory.
	Dir string
	// Serves reports whether clients may write on this node. The node refuses to restart while
	// Serves returns true.
	Serves func() bool
	// Check verifies that the node could restart with the executable and the configuration that are
	// now on disk. If Check is nil, the node cannot restart itself.
	Check func(ctx context.Context) error
	// Runs returns the MySQL release that this node runs, or empty if the node does not use MySQL.
	Runs func() string
	// RestartEngine begins a restart of mysqld with an installation and the options of the node's file.
	RestartEngine func(in install.Install, options map[string]string) error
	// Install is the installation of MySQL with which the node has started.
	Install install.Install
	// StartOptions holds engine.options as of the node's start.
	StartOptions map[string]string
	// Config returns the configuration that the node would restart with.
	Config func() (config.Config, error)
	// Settings provides the cluster's settings, which complete that configuration.
	Settings Settings
	Server   *mysqld.Server
	// TrialDir is the directory for the trial of a later series.
	TrialDir string
	// TrialKeyDir is the key directory of the server in TrialDir. It is empty without encryption at rest.
	TrialKeyDir string
	// Settle waits until the server's data can be cloned, and keeps it so until end is called.
	Settle func(ctx context.Context) (end func(), err error)
	// Clone copies the server's data into a directory; see rebuild.Rebuilder.CopyLocal.
	Clone func(ctx context.Context, dir string, progress func(bytes int64)) error
	// Space holds the node's reservations of disk space.
	Space  *staging.Space
	Logger *slog.Logger
}

// Restarter coordinates restarts on the leader, and restarts this node on request. It is safe for
// concurrent use.
type Restarter struct {
	o         Options
	requested chan struct{} // closed when this node must restart
	once      sync.Once
	trial     sync.Mutex // held during a Trial
	holding   sync.Mutex // orders the changes of holds
	holds     atomic.Pointer[[]hold]
	drainWait atomic.Pointer[api.Seconds]
	install   atomic.Pointer[install.Install] // see rememberInstall

	last atomic.Pointer[restart] // the last restart that this node has admitted as the leader
}

// restart is a member's restart, until the leader stops waiting for it.
type restart struct {
	id    paxos.NodeID
	boot  string // the boot ID of the process that was told to restart
	until time.Time
}

// New returns the Restarter of a node, and registers the peer calls.
func New(o Options) *Restarter {
	r := &Restarter{o: o, requested: make(chan struct{})}
	r.removeTrial()
	r.loadHolds()
	r.rememberInstall(o.Install)
	callMaintenance.Handle(o.Peers, r.onMaintenance)
	callMaintenanceSelf.Handle(o.Peers, r.onMaintenanceSelf)
	callRestartEngine.Handle(o.Peers, r.onRestartEngine)
	callRestart.Handle(o.Peers, r.onRestart)
	callRestartSelf.Handle(o.Peers, r.onRestartSelf)
	callCheckSelf.Handle(o.Peers, func(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (peers.Nothing, error) {
		return peers.Nothing{}, r.checkStart(ctx)
	})
	callAllowSeries.Handle(o.Peers, r.onAllowSeries)
	callPutBack.Handle(o.Peers, r.onPutBack)
	callFindings.Handle(o.Peers, r.onFindings)
	callTryOptions.Handle(o.Peers, r.onTryOptions)
	callTrial.Handle(o.Peers, r.onTrial)
	callNextEngine.Handle(o.Peers, func(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (api.MemberEngine, error) {
		return r.ownEngine(ctx), nil
	})
	return r
}

// rememberInstall records the installation to which a failed upgrade returns. It resolves links now, because an
// upgrade may point them to the later series.
func (r *Restarter) rememberInstall(in install.Install) {
	if server, err := filepath.EvalSymlinks(in.Server); err == nil {
		in.Server = server
	}
	r.install.Store(&in)
}

// DrainWait returns the wait that the requested restart uses in place of proxy.drain_wait, or nil.
func (r *Restarter) DrainWait() *api.Seconds { return r.drainWait.Load() }

// Asked returns a channel that is closed when this node must restart.
func (r *Restarter) Asked() <-chan struct{} { return r.requested }

func (r *Restarter) ask() { r.once.Do(func() { close(r.requested) }) }

// RestartMember restarts a member. It can be called on any member.
func (r *Restarter) RestartMember(ctx context.Context, req api.RestartRequest) (api.RestartResult, error) {
	res := api.RestartResult{Member: req.Member}
	id, err := r.o.Planned.Find(req.Member)
	switch {
	case err != nil:
		return res, err
	case req.EngineOnly:
		return res, callRestartEngine.Call(ctx, r.o.Peers, id, peers.Nothing{}, nil)
	}
	return res, callRestart.CallLeader(ctx, r.o.Peers, restartRequest{id, req.DrainWait}, nil)
}

// onRestart restarts a member, provided that the other members form a quorum and no other member is
// restarting.
func (r *Restarter) onRestart(ctx context.Context, _ paxos.NodeID, req restartRequest) (peers.Nothing, error) {
	if req.ID == r.o.Self {
		return peers.Nothing{}, api.Refused("leads", fmt.Sprintf("member %d is the leader", req.ID), "run 'phxsql switchover' first")
	}
	return peers.Nothing{}, r.admitAbsence(ctx, req.ID, func() error {
		an, _ := r.o.Peers.Alive(req.ID)
		if err := callRestartSelf.Call(ctx, r.o.Peers, req.ID, req, nil); err != nil {
			return err
		}
		r.last.Store(&restart{req.ID, an.Boot, time.Now().Add(restartTimeout)})
		r.o.Logger.Info("member restarting", telemetry.KeyMember, uint64(req.ID))
		return nil
	})
}

// admitAbsence calls begin, which makes a member leave, if the cluster can do without that member now.
func (r *Restarter) admitAbsence(ctx context.Context, id paxos.NodeID, begin func() error) error {
	if err := r.checkOtherRestart(id); err != nil {
		return err
	}
	return r.o.Planned.Admit(ctx, capacity.Change{Absent: id}, func() error {
		if err := r.checkOtherRestart(id); err != nil { // it may have been admitted while this request waited
			return err
		}
		return begin()
	})
}

func (r *Restarter) checkOtherRestart(id paxos.NodeID) error {
	last := cmp.Or(r.last.Load(), &restart{})
	_, isAwaited := r.o.Group.Leader().Members.Find(last.id) // a removed member does not come back
	if isAwaited && last.id != id && !r.isBack(last.id, last.boot) && time.Now().Before(last.until) {
		return api.Refused("other_restart", fmt.Sprintf("member %d is restarting", last.id), "wait until it has restarted")
	}
	return nil
}

// isBack reports whether a member has come up after a restart, even if it has failed since. The
// parameter boot identifies the member's process from before the restart.
func (r *Restarter) isBack(id paxos.NodeID, boot string) bool {
	said, _, known := r.o.Peers.Get(id, time.Now())
	return known && said.Boot != boot
}

// onRestartSelf checks that this node can restart, and schedules the restart.
func (r *Restarter) onRestartSelf(ctx context.Context, _ paxos.NodeID, req restartRequest) (peers.Nothing, error) {
	if err := r.checkSelf(ctx); err != nil {
		return peers.Nothing{}, err
	}
	r.o.Departure.ExpectStop()
	r.drainWait.Store(req.DrainWait)
	time.AfterFunc(restartDelay, r.ask)
	return peers.Nothing{}, nil
}

// CheckRestart returns the refusal of a member that could not start again.
func (r *Restarter) CheckRestart(ctx context.Context, id paxos.NodeID) error {
	return callCheckSelf.Call(ctx, r.o.Peers, id, peers.Nothing{}, nil)
}

func (r *Restarter) checkSelf(ctx context.Context) error {
	if r.o.Check != nil && r.o.Serves() {
		return api.Refused("is_master", "this node is the master", "run 'phxsql switchover' first")
	}
	return r.checkStart(ctx)
}

func (r *Restarter) checkStart(ctx context.Context) error {
	if r.o.Check == nil {
		return api.Refused("cannot_restart", "this node cannot restart itself", "restart its service manually")
	}
	if err := r.o.Check(ctx); err != nil {
		return wouldFail(err)
	}
	return r.checkNewOptions()
}

// checkNewOptions refuses a security option that has been added to the node's file, but would not have its effect.
func (r *Restarter) checkNewOptions() error {
	file, err := r.o.Config()
	if err != nil {
		return nil //nolint:nilerr // the file may be for a newer release, which has accepted it
	}
	known := config.Unenforced(r.o.StartOptions)
	for _, f := range config.Unenforced(file.Engine.Options) {
		if !slices.Contains(known, f) {
			return api.Refused("bad_setting", f.Key+": "+f.Reason, f.Hint)
		}
	}
	return nil
}

func wouldFail(err error) error {
	return api.Refused("restart_would_fail", "this node would fail to restart: "+err.Error(),
		"correct its configuration or its executable; it keeps running unchanged").Because(err)
}
