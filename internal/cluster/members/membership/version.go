package membership

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// versionKey holds the cluster's version: the number of a release that all members have run at the
// same time. It never decreases.
const versionKey journal.Key[release.Number] = "cluster.version"

const (
	// versionInterval is how often a node checks whether the cluster's version has risen or can rise.
	versionInterval = 100 * time.Millisecond
	// releaseTimeout is how long a starting node waits for a member to tell its release.
	releaseTimeout = 2 * time.Second
)

// Version keeps the cluster's version, in the log and in the data directory. It is safe for
// concurrent use.
type Version struct {
	Dir string // the node's data directory
	// Stored is the version in the directory when the node started. The settings can be older,
	// because the node reads the log again from an earlier position.
	Stored   release.Number
	Group    Group
	Roster   *Roster
	Peers    *peers.Peers
	Settings journal.WatchFunc
	Change   journal.ChangeFunc
	Logger   *slog.Logger
}

// Get returns the cluster's version. That is release.Previous until this release has raised it.
func (v *Version) Get() release.Number {
	if v.Stored == release.Current {
		return v.Stored
	}
	s, _ := v.Settings()
	return max(versionKey.Get(s), release.Previous)
}

// CheckRunning refuses the start of this node if another member is running a release that is too
// old for it. Call it at the first start with this release, before anything changes that such a
// release could not read.
func (v *Version) CheckRunning(ctx context.Context, o transport.Options) error {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	members := slices.DeleteFunc(v.Roster.Known(), func(m paxos.Member) bool { return m.ID == o.Node })
	tooOld := make([]bool, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() { tooOld[i] = peers.IsTooOld(ctx, o, transport.Peer{ID: m.ID, Addr: m.Addr}) })
	}
	asking.Wait()
	if i := slices.Index(tooOld, true); i >= 0 {
		return hint.Add(fmt.Errorf("member %d runs a release before PhxSQL %s, and an upgrade cannot skip a release", members[i].ID, release.PreviousName),
			release.SkipHint+"; for an upgrade with downtime, stop that member")
	}
	return nil
}

// Run raises the cluster's version while this node is the leader, once all members run this
// release. It returns when the version has risen, and the data directory records that, which makes
// the previous release refuse the directory.
func (v *Version) Run(ctx context.Context) {
	var reported string
	for range retry.Every(ctx, versionInterval) {
		done, err := v.step(ctx)
		if done {
			return
		}
		if err != nil && ctx.Err() == nil && err.Error() != reported {
			reported = err.Error()
			v.Logger.Warn("cluster version not recorded", telemetry.KeyError, err, telemetry.KeyHint, "retried automatically")
		}
	}
}

func (v *Version) step(ctx context.Context) (done bool, err error) {
	if s, _ := v.Settings(); versionKey.Get(s) < release.Current {
		if view := v.Group.Leader(); view.Ready && !view.Members.Blank() && v.Peers.AllUpgraded() {
			_, err = versionKey.Store(ctx, v.Change, "", release.Current)
		}
		return false, err
	}
	if v.Stored == release.Current {
		return true, nil
	}
	v.Roster.Connect() // ends the connections of a member that has just returned to the previous release
	if err := datadir.WriteVersion(v.Dir, release.Current); err != nil {
		return false, err
	}
	v.Logger.Info("all members run this release", telemetry.KeyVersion, int(release.Current))
	return true, nil
}
