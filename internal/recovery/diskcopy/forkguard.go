package diskcopy

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

const (
	pendingFileName = "fork.json"
	// originalsKey is the replicated setting that lists the clusters from which this cluster was
	// forked. Its value is a comma-separated list of cluster IDs. It cannot be set in a
	// configuration file.
	originalsKey journal.Key[string] = "fork.originals"

	pollInterval    = 500 * time.Millisecond
	recheckInterval = 10 * time.Second // how often a rejected backup target is checked again
	stepTimeout     = 30 * time.Second
)

// pendingFork is the content of fork.json. That file exists from the creation of a fork until the
// fork has removed the settings that it inherited from the original cluster.
//
// The file is valid only if its Cluster field equals the cluster ID in the log. Fork writes the
// file first, and then changes the ID in the log. After a crash between these steps, the two IDs
// differ.
type pendingFork struct {
	Format  int            `json:"format"` // 1
	From    string         `json:"from"`
	Cluster string         `json:"cluster"`
	Others  []paxos.NodeID `json:"others"` // members of the original cluster
}

func readPending(dir string) (pendingFork, error) {
	p, _, err := datadir.Load[pendingFork](filepath.Join(dir, pendingFileName))
	return p, err
}

func (p pendingFork) write(dir string) error {
	return datadir.Save(filepath.Join(dir, pendingFileName), p)
}

// ForkGuardOptions configure a ForkGuard.
type ForkGuardOptions struct {
	Dir, Cluster string
	Settings     journal.WatchFunc
	Change       journal.ChangeFunc
	// Target returns the backup target in effect. Open opens a target.
	Target func() string
	Open   func(target string) (archive.Store, error)
	Logger *slog.Logger
}

// ForkGuard isolates a running fork from the original cluster. In a cluster that is not a fork, it
// allows everything. It is safe for concurrent use.
type ForkGuard struct {
	o       ForkGuardOptions
	pending atomic.Pointer[pendingFork]
	verdict atomic.Pointer[verdict]
}

// verdict is the result of checking a backup target.
type verdict struct {
	target string
	err    error
	at     time.Time
}

// NewForkGuard returns the ForkGuard of a node.
func NewForkGuard(o ForkGuardOptions) (*ForkGuard, error) {
	k := &ForkGuard{o: o}
	k.verdict.Store(&verdict{})
	p, err := readPending(o.Dir)
	if p.Cluster != "" && p.Cluster == o.Cluster {
		k.pending.Store(&p)
	}
	return k, err
}

// Pending reports whether this fork still has the original cluster's replicated settings.
func (k *ForkGuard) Pending() bool { return k.pending.Load() != nil }

// Inherits reports whether this cluster is a fork, and a log position other than 0 belongs to its original.
func (k *ForkGuard) Inherits(position paxos.Instance) bool {
	pending := k.Pending() // before the settings, which change first
	s, _ := k.o.Settings()
	return pending || (position != 0 && position < originalsKey.ChangedAt(s))
}

func originals(s *journal.Settings) []string {
	return strings.Fields(strings.ReplaceAll(originalsKey.Get(s), ",", " "))
}

// Allows reports whether this node may write to a backup target. A fork may write only after
// verifying that the target holds no backups of the clusters from which it was forked.
func (k *ForkGuard) Allows(target string) bool {
	if k.Pending() {
		return false
	}
	s, _ := k.o.Settings()
	v := k.verdict.Load()
	return originalsKey.Get(s) == "" || (v.target == target && v.err == nil)
}

// Problem returns the reason why the backup target is rejected, or false if it is not rejected.
func (k *ForkGuard) Problem() (api.Problem, bool) {
	v := k.verdict.Load()
	if v.err == nil {
		return api.Problem{}, false
	}
	return api.Problem{Name: problem.BackupTargetRefused, Reason: "this cluster is a fork, and takes no backups: " + v.err.Error()}, true
}

// Run completes a pending fork and then checks the backup target periodically, until ctx is
// canceled.
func (k *ForkGuard) Run(ctx context.Context) {
	for range retry.Every(ctx, pollInterval) {
		step, cancel := context.WithTimeout(ctx, stepTimeout)
		if p := k.pending.Load(); p == nil {
			k.checkTarget(step)
		} else if err := k.separate(step, p); err != nil {
			k.o.Logger.Debug("settings of the original not removed yet", telemetry.KeyError, err)
		}
		cancel()
	}
}

// separate updates the replicated settings of a new fork. It records the original cluster's ID, and
// removes the backup target, virtual IP, hosts, alert URLs, standbys and join tokens inherited from that cluster.
func (k *ForkGuard) separate(ctx context.Context, p *pendingFork) error {
	_, err := k.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		list := originals(now)
		if slices.Contains(list, p.From) {
			return entry.Change{}, nil
		}
		c, err := originalsKey.Change("fork", strings.Join(append(list, p.From), ","))
		for key := range now.Values {
			if key == "backup.target" || key == config.VirtualIPKey || key == string(bootstrap.HostsKey) || membership.TokenKey.Matches(key) ||
				alert.URLKey.Matches(key) || key == settings.StandbysKey {
				c.Unset = append(c.Unset, key)
			}
		}
		slices.Sort(c.Unset)
		return c, err
	})
	if err == nil {
		err = datadir.Remove(filepath.Join(k.o.Dir, pendingFileName))
	}
	if err == nil {
		k.pending.Store(nil)
		k.o.Logger.Info("cluster forked", telemetry.KeyFrom, p.From, telemetry.KeyCluster, p.Cluster)
	}
	return err
}

func (k *ForkGuard) checkTarget(ctx context.Context) {
	s, _ := k.o.Settings()
	target, was := k.o.Target(), k.verdict.Load()
	switch list := originals(s); {
	case len(list) == 0 || target == "":
		k.verdict.Store(&verdict{})
	case was.target != target || (was.err != nil && time.Since(was.at) >= recheckInterval):
		k.verdict.Store(&verdict{target, k.checkNoOriginalBackups(ctx, target, list), time.Now()})
	}
}

// checkNoOriginalBackups returns an error if the target holds backups of a cluster from which this
// cluster was forked. It inspects the target's contents rather than its name, because one location
// can have several names.
func (k *ForkGuard) checkNoOriginalBackups(ctx context.Context, target string, originals []string) error {
	store, err := k.o.Open(target)
	if err != nil {
		return err
	}
	clusters, err := archive.Clusters(ctx, store)
	if err != nil {
		return fmt.Errorf("look for backups of the original: %w", err)
	}
	if i := slices.IndexFunc(clusters, func(c string) bool { return slices.Contains(originals, archive.ParseTimeline(c).Cluster) }); i >= 0 {
		return fmt.Errorf("backup.target holds the backups of its original, cluster %s", clusters[i])
	}
	return nil
}
