package settings

import (
	"context"
	"os"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// zonesKey is the settings key that records which release of the time zone data is loaded in
// MySQL's time zone tables.
const zonesKey journal.Key[string] = "engine.time_zones"

// EnvSkipTimeZones is the environment variable that keeps a node from loading the time zone tables.
// Only tests set it, because the load costs every new cluster seconds of CPU time.
const EnvSkipTimeZones = "PHXSQL_TEST_SKIP_TIME_ZONES"

const (
	zonesEvery   = time.Second     // how often the node checks whether it has become the master
	zonesRecheck = time.Hour       // how often a master checks its machine for newer time zone data
	zonesTimeout = 2 * time.Minute // time limit for loading the time zone tables, including the commit
)

// zoneKeeper loads the time zone tables while this node is the master. It loads them in a new
// cluster, in a cluster created by an older release, and when the machine has newer time zone data.
// Clients are served during the load.
type zoneKeeper struct {
	*Shared
	loop *control.Control
	// loaded is the release of the time zone data that this node has loaded since it became the
	// master, or empty.
	loaded string
}

// run keeps the tables up to date until ctx is canceled.
func (k *zoneKeeper) run(ctx context.Context) {
	if os.Getenv(EnvSkipTimeZones) != "" {
		return
	}
	var next time.Time
	for range retry.Every(ctx, zonesEvery) {
		if s := k.loop.Last(); s == nil || !s.InMode(false) {
			next, k.loaded = time.Time{}, ""
			continue
		}
		if time.Now().Before(next) {
			continue
		}
		next = time.Now().Add(zonesRecheck)
		if err := k.fill(ctx); err != nil && ctx.Err() == nil {
			next = time.Now().Add(10 * time.Second)
			k.o.Logger.Warn("time zone tables not loaded", telemetry.KeyError, err, telemetry.KeyHint,
				"retried automatically; until then CONVERT_TZ does not accept named time zones")
		}
	}
}

func (k *zoneKeeper) fill(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, zonesTimeout)
	defer cancel()
	some, err := k.o.Server.Zones.Loaded(ctx)
	if err != nil {
		return err
	}
	release := zoneinfo.Release()
	if s, _ := k.o.Journal.Settings(); some && zonesKey.Get(s) >= release {
		return nil
	}
	if !some {
		k.loaded = ""
	}
	load := func() error {
		db, err := zoneinfo.Load()
		if err != nil {
			return err
		}
		return k.o.Server.Zones.Load(ctx, db)
	}
	return k.update(ctx, release, load, k.Change)
}

// update loads the time zone tables, and then records the tzdata release, such as 2026a, in the
// replicated log. The release is recorded last, so that a failed load is retried. If the load
// succeeds but the recording fails, the next call retries only the recording.
func (k *zoneKeeper) update(ctx context.Context, release string, load func() error, change journal.ChangeFunc) error {
	if k.loaded == "" || k.loaded != release {
		if err := load(); err != nil {
			return err
		}
		k.loaded = release
	}
	_, err := zonesKey.Store(ctx, change, "", release)
	return err
}
