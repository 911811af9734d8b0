package settings

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/platform/zoneinfo"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The mysqld options that affect query results must be the same on all members; see config.Common.
// The master therefore stores their values in the replicated log. The first master stores the
// values from its own configuration. After that, the stored values change only when all members are
// configured with the same new values. An operator can thus edit the configuration files one member
// at a time, and clients see no change until the last file is edited.

// CommonKey is the key of the setting that holds the mysqld options shared by all members.
const CommonKey journal.Key[config.Common] = "engine.common"

const (
	optionsEvery = time.Second
	applyTimeout = 5 * time.Second // time limit for changing the variables of the running server
	// restartStagger is the delay before a server restarts to apply changed options. The first
	// member waits this long, the second member waits twice as long, and so on.
	restartStagger = 5 * time.Second
)

// optionKeeper applies the common options to the server and, on the master, stores them in the log.
type optionKeeper struct {
	*Shared
	loop *control.Control
}

// run reconciles the options until ctx is canceled.
func (k optionKeeper) run(ctx context.Context) {
	var since time.Time // when a restart first became necessary
	for range retry.Every(ctx, optionsEvery) {
		if k.loop.Last() == nil {
			continue
		}
		if k.loop.Last().Serves() {
			if err := k.Migrate(ctx); err != nil && ctx.Err() == nil {
				k.o.Logger.Warn("settings not migrated yet", telemetry.KeyError, err, telemetry.KeyHint, "retried automatically")
			}
			if err := k.agree(ctx); err != nil && ctx.Err() == nil {
				k.logNotRecorded(err)
			}
		}
		left, restart := k.applyOptions(ctx)
		newest := k.effectiveStartup(k.o.Journal.Point())
		// Restart the server for new startup options only after it has applied its backlog. The
		// transactions in the backlog may need the previous options; see Shared.NeedsRestart.
		outdated := k.loop.Last().View.Engine.Behind == 0 && !maps.Equal(newest, k.o.Server.Options.Running())
		switch {
		case !restart && !outdated:
			since = time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > k.restartDelay() && k.follows():
			k.o.Logger.Info("restarting mysqld to apply the cluster's options", telemetry.KeyReason, strings.Join(left, ", "))
			k.o.WithoutReaders(ctx, func() { k.loop.RestartServerCleanly(ctx) })
			since = time.Time{}
		}
	}
}

// logNotRecorded logs why agree could not store the shared mysqld options in the replicated log. An
// invalid option is logged as a warning, because an operator must correct it. Other errors are
// transient, and are logged at the debug level.
func (k optionKeeper) logNotRecorded(err error) {
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Name == "bad_setting" {
		k.o.Logger.Warn("changed options in the configuration files are not applied", telemetry.KeyError, err, telemetry.KeyHint,
			"correct or revert this option in the files; until then, the other options that all members share also keep their values")
		return
	}
	k.o.Logger.Debug("common options not recorded", telemetry.KeyError, err)
}

// applyOptions sets the configured mysqld options on the running server. It returns the options
// that are still not in effect, and whether they need a restart of the server. It also remembers
// these options, so that Shared.Problems can report them.
func (sh *Shared) applyOptions(ctx context.Context) (left []string, restart bool) {
	limited, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	left, restart, err := sh.apply(limited)
	if err != nil && ctx.Err() == nil {
		sh.o.Logger.Debug("options not changed yet", telemetry.KeyError, err)
	}
	sh.unapplied.Store(&left)
	return left, restart
}

// apply sets the configured mysqld options on the running server; see mysqld.Options.Apply. If the
// settings have changed, it then calls Options.Applied.
func (sh *Shared) apply(ctx context.Context) (left []string, restart bool, err error) {
	sh.applying.Lock()
	defer sh.applying.Unlock()
	sh.loading.Lock() // wait until reload has passed the settings to the server's options
	now := sh.now.Load()
	sh.loading.Unlock()
	left, restart, err = sh.o.Server.Options.Apply(ctx)
	if err == nil && sh.applied.Load() != now {
		sh.notePinned(now)
	}
	if err == nil && sh.o.Applied != nil && sh.applied.Load() != now && sh.o.Applied(ctx) {
		sh.applied.Store(now)
	}
	return left, restart, err
}

// follows reports whether this node is a follower with no action in progress. The server is
// restarted only in that state.
func (k optionKeeper) follows() bool {
	s := k.loop.Last()
	return s.State() == api.StateFollower && s.View.Busy == "" && !s.View.Lead.Self
}

// restartDelay returns how long this node waits before it restarts mysqld to apply changed options.
// The delay grows with the node's place in the member list, so that members restart one after
// another.
func (k optionKeeper) restartDelay() time.Duration {
	turn := slices.IndexFunc(k.o.Group.Leader().Members.List, func(m paxos.Member) bool { return m.ID == k.o.Self })
	return restartStagger * time.Duration(max(turn, 0)+1)
}

// agree runs on the master, and maintains the mysqld options that must be equal on all members.
// When every member's configuration has the same new values, agree stores these values in the
// replicated log.
func (k optionKeeper) agree(ctx context.Context) error {
	all, complete := k.announcedOptions()
	if all == nil {
		return nil
	}
	now, _ := k.o.Journal.Settings()
	want := agreed(CommonKey.Get(now), all, complete)
	if want == nil {
		return nil
	}
	if err := k.checkPinned(ctx, now, want, sharedValues(now)); err != nil {
		return err
	}
	if CommonKey.IsSet(now) { // the first values are those that the master already runs with
		if err := k.checkForeignKeys(ctx, now, want, sharedValues(now)); err != nil {
			return err
		}
	}
	// Validate the options before storing them. All members adopt the stored options, so a bad
	// option would prevent every mysqld from starting.
	if err := k.validate(ctx, want, sharedValues(now)); err != nil {
		return err
	}
	_, err := CommonKey.Store(ctx, k.Change, "", want)
	return err
}

// clusterOptions returns the mysqld options among the cluster's settings that a node with the given
// file uses. No node may ignore those that affect results.
func clusterOptions(file *config.Config, values map[string]string) map[string]string {
	options := config.SharedOptions(values)
	if file.Engine.IgnoreClusterOptions {
		maps.DeleteFunc(options, func(name, _ string) bool { return !config.IsCommon(config.OptionKey(name)) })
	}
	return options
}

// validate runs mysqld to check the options with which a member would be started.
func (sh *Shared) validate(ctx context.Context, common config.Common, values map[string]string) error {
	c, err := sh.file().WithCommon(common).Overlay(values)
	if err != nil {
		return err
	}
	if err := c.Server(sh.o.Server.Install()).Validate(ctx); err != nil {
		return fmt.Errorf("mysqld would not start: %w", err)
	}
	return nil
}

// checkValues refuses new values of options that mysqld would accept, but not use as given.
func (sh *Shared) checkValues(ctx context.Context, changed map[string]string) error {
	if err := mysqld.CheckValues(ctx, sh.o.Server.Install(), changed); err != nil {
		return err
	}
	return sh.o.Server.Options.CheckLimits(ctx, changed)
}

// announcedOptions returns the locally configured options of each member that has a mysqld,
// starting with this node. It returns nil if a live member runs a release that does not announce
// its options. The second result is true if all members with a mysqld are up.
func (k optionKeeper) announcedOptions() (all []config.Common, complete bool) {
	all, complete = []config.Common{k.o.Own()}, true
	now := time.Now()
	for _, m := range k.o.Group.Leader().Members.List {
		if m.ID == k.o.Self || m.Role == paxos.Witness {
			continue
		}
		an, age, ok := k.o.Peers.Get(m.ID, now)
		switch {
		case !ok || age >= peers.AliveFor:
			complete = false
		case an.Options == nil:
			return nil, false
		default:
			all = append(all, an.Options)
		}
	}
	return all, complete
}

// agreed decides whether to change the mysqld options that must be equal on all members. It returns
// the new values, or nil to keep the current values (now).
//
// The list all holds each member's configured values, the master's first. The parameter complete is
// true if all members are up. The values change only if all members are up and agree. If the
// cluster has no values yet, the master's are used.
func agreed(now config.Common, all []config.Common, complete bool) config.Common {
	want := all[0]
	if now == nil {
		return want
	}
	others := func(c config.Common) bool { return !maps.Equal(c, want) }
	if !complete || slices.ContainsFunc(all, others) || maps.Equal(now, want) {
		return nil
	}
	return want
}

// Problems reports where this node's server differs from the cluster's settings.
func (sh *Shared) Problems(master bool) []api.Problem {
	var ps []api.Problem
	if left := sh.unapplied.Load(); left != nil && len(*left) > 0 {
		hint := "mysqld restarts with them automatically, one member at a time"
		if master || sh.awaitsPromotion() {
			hint = "run 'phxsql switchover': members then restart with them; in a single-member cluster, restart the node"
		}
		ps = append(ps, api.Problem{Name: problem.OptionsDiffer,
			Reason: "mysqld is not running with the cluster's options yet: " + strings.Join(*left, ", "), Hint: hint})
	}
	if sh.file().Engine.IgnoreClusterOptions {
		ps = append(ps, api.Problem{Name: problem.OptionsDiffer, Reason: "this node ignores the cluster's options",
			Hint: "unset the option with which mysqld does not start, remove engine.ignore_cluster_options from the file, and restart the node"})
	}
	s, _ := sh.o.Journal.Settings()
	common := CommonKey.Get(s)
	if common == nil {
		return ps
	}
	if zone := common[config.ZoneOption]; !zoneinfo.Available(zone) {
		ps = append(ps, api.Problem{
			Name:   problem.TimeZoneMissing,
			Reason: "neither this machine nor PhxSQL knows the cluster's time zone, " + zone + ": NOW() returns UTC on this node",
			Hint:   "update the tzdata package, then run 'phxsql rolling-restart'; if the name is wrong, set engine.time_zone",
		})
	}
	own := sh.o.Own()
	for _, name := range config.OptionsFixedAtInit() {
		if own[name] != common[name] {
			ps = append(ps, api.Problem{
				Name: problem.OptionsDiffer, Reason: fmt.Sprintf("this node has %s = %q, but the cluster has %q", name, own[name], common[name]),
				Hint: "this option is fixed at initialization: correct the node's configuration file, remove the node, and let it join again",
			})
		}
	}
	return ps
}
