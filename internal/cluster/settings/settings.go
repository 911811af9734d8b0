// Package settings manages the cluster-wide configuration: dynamic settings, the mysqld options
// that affect results, and the time zone tables. They are stored in the log, and take precedence
// over each node's configuration file.
package settings

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/clients/accountadmin"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/host"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// callSettings is the peer call that asks the leader to change settings.
var callSettings = peers.Declare[api.SettingsRequest, api.SettingsResult]("settings")

// changeTimeout is how long a change may take to be chosen.
const changeTimeout = 30 * time.Second

// catchUpTimeout limits how long the start of mysqld waits for this node to read the latest
// settings from the log.
const catchUpTimeout = 10 * time.Second

// Group is the replicated log; see host.Group.
type Group interface {
	Leader() host.View
	Chosen() paxos.Instance
	Propose(data []byte, done func(paxos.Instance, error)) error
}

// Options configures Shared.
type Options struct {
	Self    paxos.NodeID
	File    *config.Config       // this node's configuration file
	Own     func() config.Common // this node's local values of the options that affect results
	Journal *journal.Journal
	Group   Group
	Peers   *peers.Peers
	Server  *mysqld.Server
	Witness bool // this node has no server
	// Check rejects values that this node's server cannot work with.
	Check func(ctx context.Context, set map[string]string) error
	// Applied, if set, is called after changed settings have been applied to the running server. If
	// it returns false, it is called again later.
	Applied func(ctx context.Context) bool
	// Dependent returns a table whose expressions depend on one of table.PinnedVariables, or "".
	Dependent func(ctx context.Context, variable string) (table string, err error)
	// PinnedChanged is called after one of table.PinnedVariables has been changed on the server.
	PinnedChanged func()
	// WithoutReaders moves the clients away from the server, and then calls a function that stops it.
	WithoutReaders func(ctx context.Context, stop func())
	// Describe maps the key of a setting to a function that formats its value. The history of
	// settings shows the formatted text instead of the stored value.
	Describe map[string]func(value string) string
	Logger   *slog.Logger
}

// Shared holds the cluster-wide settings as known to this node. It is safe for concurrent use.
type Shared struct {
	o         Options
	changing  sync.Mutex // serializes changes on the leader
	migrating sync.Mutex // serializes calls of Migrate
	loading   sync.Mutex // serializes calls of reload, so that older settings never replace newer ones
	applying  sync.Mutex // serializes calls of apply, so that no option changes while Options.Applied reads them
	now       atomic.Pointer[effective]
	applied   atomic.Pointer[effective]         // the settings for which Options.Applied has last succeeded
	pinned    atomic.Pointer[map[string]string] // the values of table.PinnedVariables that were last applied
	unapplied atomic.Pointer[[]string]          // the common options that the running server does not use yet
	replica   replicaOptions
	followed  atomic.Uint64 // the log position of the last change that Run has passed to its callback

	requiresCipher atomic.Bool              // this node is the master, and an account has REQUIRE CIPHER
	cascadeParents atomic.Pointer[[]string] // the tables that have cascading foreign keys; see watchCascades

	replaced    atomic.Pointer[config.Config] // see ReplaceFile
	fileChanged notify.Wakeup
}

// effective holds a node's effective configuration, and the cluster settings from which it was
// computed. It is immutable.
type effective struct {
	config.Config
	log *journal.Settings
	// memory limits the buffer pool. tooLargePool is the cluster's size if it does not fit, and otherwise 0.
	memory       peers.Memory
	tooLargePool config.Size
}

// New returns the settings of a node, and registers the peer calls.
func New(o Options) *Shared {
	s := &Shared{o: o, fileChanged: notify.NewWakeup()}
	s.reload()
	s.pinned.Store(new(pinnedValues(s.Now())))
	callSettings.Handle(o.Peers, s.onSettings)
	return s
}

// ReplaceFile replaces Options.File after a change of its mysqld options. CatchUp applies it.
func (sh *Shared) ReplaceFile(file *config.Config) {
	sh.replaced.Store(file)
	sh.fileChanged.Send()
}

func (sh *Shared) file() *config.Config { return cmp.Or(sh.replaced.Load(), sh.o.File) }

// At returns the log position of the last change that is in effect on this node.
func (sh *Shared) At() paxos.Instance { return sh.now.Load().log.At }

// Now returns this node's effective configuration. The result is immutable.
func (sh *Shared) Now() *config.Config { return &sh.now.Load().Config }

// Run applies the settings in the log until ctx is canceled. It invokes the callback with the
// effective configuration, once at the start and again after each change. The parameter loop is nil
// for a node without a server.
func (sh *Shared) Run(ctx context.Context, loop *control.Control, follow func(*config.Config)) {
	var wg sync.WaitGroup
	defer wg.Wait()
	if loop != nil {
		wg.Go(func() { (&zoneKeeper{Shared: sh, loop: loop}).run(ctx) })
		wg.Go(func() { optionKeeper{sh, loop}.run(ctx) })
		wg.Go(func() { optionKeeper{sh, loop}.watchCascades(ctx) })
		wg.Go(func() { optionKeeper{sh, loop}.watchCipherAccounts(ctx) })
	}
	for {
		changed := sh.reload()
		now := sh.now.Load()
		follow(&now.Config)
		sh.followed.Store(uint64(now.log.At))
		sh.o.Peers.AnnounceNow() // see awaitMembers
		select {
		case <-sh.fileChanged:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// CatchUp waits until this node has read all committed entries of the replicated log, and
// configures mysqld with the resulting settings. Call it before each start of mysqld, because
// mysqld reads some options only at startup. After catchUpTimeout, CatchUp uses the settings that
// it has read so far. Shared.Problems later reports any options that are not in effect.
func (sh *Shared) CatchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	chosen := sh.o.Group.Chosen()
	// Wait until the journal has read the last committed log entry. Poll the journal's position, so
	// that the timeout applies. Reading the log directly could block: a read of a damaged entry
	// waits until another member has sent an intact copy.
	_ = retry.Until(ctx, effectPoll, func() bool { return sh.o.Journal.Through() >= chosen })
	sh.reload()
	sh.pinForStart()
}

// reload makes the current settings effective, and returns a channel that is closed when they
// change.
func (sh *Shared) reload() <-chan struct{} {
	sh.loading.Lock()
	defer sh.loading.Unlock()
	s, changed := sh.o.Journal.Settings()
	c, err := Resolve(*sh.file(), s)
	if err != nil {
		sh.o.Logger.Warn("settings conflict with this node's configuration file", telemetry.KeyError, err)
	}
	now := &effective{Config: c, log: s, memory: currentMemory(sh.file())}
	now.Engine.BufferPoolSize, now.tooLargePool = chooseBufferPool(s, now.memory)
	sh.now.Store(now)
	zone := c.Engine.TimeZone
	if zone == "" {
		zone = sh.o.Own()[config.ZoneOption]
	}
	sh.o.Server.Options.Configure(c.Engine.Options, zone)
	options := clusterOptions(sh.file(), sharedValues(s))
	maps.Copy(options, config.InnerTLSOptions(&c))
	sh.o.Server.Options.SetClusterWide(options)
	sh.o.Server.Options.KeepLoggedCascades(keepsLoggedCascades(s))
	sh.o.Server.Options.SetMaxConnections(c.Engine.MaxConnections)
	sh.o.Server.Options.SetBufferPool(int64(now.Engine.BufferPoolSize))
	sh.o.Server.Options.SetPersisted(persistedVariables(sharedValues(s)))
	sh.o.Server.SetPasswordPolicy(c.ValidatePassword.Variables())
	return changed
}

// sharedValues returns the cluster settings whose keys this release knows. It omits unknown keys,
// which a newer release may have set.
func sharedValues(s *journal.Settings) map[string]string {
	values := map[string]string{}
	for key, v := range s.Values {
		if config.IsShared(key) {
			values[key] = v.Value
		}
	}
	return values
}

// reconciled adjusts values that conflict with each other. A conflict can arise because some values
// come from the replicated log and others from this node's file. For example, if the file sets
// log.keep to 4GiB and the cluster sets log.limit to 2GiB, log.keep is lowered to 1GiB.
func reconciled(c config.Config) config.Config {
	if c.Log.Limit != 0 {
		c.Log.Keep = min(c.Log.Keep, c.Log.Limit/2)
	}
	c.Switchover.Drain = min(c.Switchover.Drain, c.Switchover.Limit/2)
	c.Consensus.Lease = max(c.Consensus.Lease, config.MinHeartbeatsPerLease*c.Consensus.Heartbeat)
	return c
}

// Settings returns the settings as this node knows them.
func (sh *Shared) Settings(context.Context) (api.SettingsResult, error) {
	now := sh.now.Load()
	std := config.Default()
	res := api.SettingsResult{At: now.log.At, Settings: []api.Setting{}, Waiting: sh.behindSettings(now.log.At)}
	keys := append(config.SharedKeys(), now.CommonKeys()...)
	for key := range now.log.Values {
		if config.IsOption(key) && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	for _, key := range keys {
		s := api.Setting{Key: key, Description: config.Description(key), Value: now.SharedValue(key), Default: std.SharedValue(key), From: "default"}
		own := sh.file().SharedValue(key)
		if v, ok := now.log.Values[key]; ok {
			s.From = "cluster"
			s.Instance = v.Instance
			s.Changed = &v.Time
			s.By = v.By
			if own != s.Default && own != s.Value {
				s.File = own
			}
		} else {
			v := CommonKey.Stored(now.log)
			if CommonKey.IsSet(now.log) && config.IsCommon(key) {
				s.From = "members"
				s.Instance = v.Instance
				s.Changed = &v.Time
				if own != s.Value && own != "" {
					s.File = own
				}
			} else if own != s.Default {
				s.From = "file"
			}
		}
		res.Settings = append(res.Settings, s)
	}
	return res, nil
}

// behindSettings returns the members that are not known to have applied the settings change at the
// given log position.
func (sh *Shared) behindSettings(at paxos.Instance) []paxos.NodeID {
	ids := []paxos.NodeID{}
	for _, m := range sh.o.Group.Leader().Members.List {
		if m.ID == sh.o.Self {
			continue
		}
		an, _, ok := sh.o.Peers.Get(m.ID, time.Now())
		if at > 0 && (!ok || an.Member.SettingsAt == nil || *an.Member.SettingsAt < at) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// SettingsHistory returns the most recent changes of settings, in chronological order.
func (sh *Shared) SettingsHistory(context.Context) (api.SettingsHistory, error) {
	s, _ := sh.o.Journal.Settings()
	res := api.SettingsHistory{Changes: []api.SettingsChange{}}
	for _, c := range s.History {
		if c.RecordsOperation() {
			continue
		}
		set := maps.Clone(c.Set)
		var public []string
		for key, v := range set { // replace opaque internal values with descriptions
			switch {
			case config.IsShared(key):
				public = append(public, key)
			case key == string(accountadmin.RotationKey), key == string(membership.CompromisedKey), membership.NodeKey.Matches(key), alert.URLKey.Matches(key):
				set[key] = "new"
			case sh.o.Describe[key] != nil:
				set[key] = sh.o.Describe[key](v)
			case membership.TokenKey.Matches(key), membership.AccessKey.Matches(key):
				set[key] = membership.DescribeToken(v)
			}
		}
		internal := slices.DeleteFunc(slices.Concat(slices.Sorted(maps.Keys(set)), c.Unset), config.IsShared)
		res.Changes = append(res.Changes, api.SettingsChange{
			Instance: c.Instance, Time: c.Time, By: c.By, Set: set, Unset: c.Unset, Internal: internal, Public: public,
		})
	}
	return res, nil
}

// ChangeSettings changes settings of the whole cluster. It can be called on any member. It waits
// briefly for the running members to apply the change.
func (sh *Shared) ChangeSettings(ctx context.Context, req api.SettingsRequest) (api.SettingsResult, error) {
	res, err := sh.requestChange(ctx, req)
	if err == nil {
		res.Waiting = sh.awaitMembers(ctx, res.At)
	}
	return res, err
}

// awaitMembers waits briefly until all running members, including this one, have applied the change at
// the given log position. It returns the members that are not known to have applied it.
func (sh *Shared) awaitMembers(ctx context.Context, at paxos.Instance) (waiting []paxos.NodeID) {
	_, _ = retry.Within(ctx, peers.AnnouncedWithin, effectPoll, func() (bool, error) { // the change is made even if the wait ends early
		waiting = sh.behindSettings(at)
		if sh.At() < at {
			waiting = append(waiting, sh.o.Self)
		}
		return !slices.ContainsFunc(waiting, func(id paxos.NodeID) bool {
			_, alive := sh.o.Peers.Alive(id)
			return alive || id == sh.o.Self
		}), nil
	})
	slices.Sort(waiting)
	return waiting
}

// requestChange asks the leader to change settings.
func (sh *Shared) requestChange(ctx context.Context, req api.SettingsRequest) (api.SettingsResult, error) {
	set := map[string]string{}
	for key, v := range req.Set {
		set[config.FullKey(key)] = v
	}
	unset := make([]string, len(req.Unset))
	for i, key := range req.Unset {
		unset[i] = config.FullKey(key)
	}
	req.Set, req.Unset = set, unset
	var res api.SettingsResult
	return res, callSettings.CallLeader(ctx, sh.o.Peers, req, &res)
}

// onSettings runs on the leader. It validates and proposes a change of settings, and returns when
// the change has taken effect on the leader. It also applies changed dynamic variables to the
// leader's mysqld before it returns.
func (sh *Shared) onSettings(ctx context.Context, _ paxos.NodeID, req api.SettingsRequest) (api.SettingsResult, error) {
	_, err := sh.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if err := sh.checkBackupMember(req.Set["backup.member"]); err != nil {
			return entry.Change{}, err
		}
		if err := sh.checkVersion(req); err != nil {
			return entry.Change{}, err
		}
		if err := sh.checkBufferPool(req.Set[config.BufferPoolKey]); err != nil {
			return entry.Change{}, err
		}
		if err := sh.o.Check(ctx, req.Set); err != nil {
			return entry.Change{}, err
		}
		c, err := settingsChange(sh.file(), now, req)
		if err != nil || !changesServer(c) {
			return c, err
		}
		values := sharedValues(now)
		maps.Copy(values, c.Set)
		maps.DeleteFunc(values, func(key, _ string) bool { return slices.Contains(c.Unset, key) })
		if !sh.o.Witness {
			if err := sh.validate(ctx, CommonKey.Get(now), values); err != nil {
				return c, api.BadRequest("bad_setting", err.Error(), "nothing was changed")
			}
			if err := sh.checkValues(ctx, config.SharedOptions(c.Set)); err != nil {
				return c, api.BadRequest("bad_setting", api.OneLine(err.Error()), "nothing was changed")
			}
			if err := sh.o.Server.Options.CheckKeyring(ctx, config.SharedOptions(c.Set)); err != nil {
				reason, remedy := hint.Cut(err.Error())
				return c, api.BadRequest("bad_setting", reason, remedy)
			}
		}
		if err := sh.checkForeignKeys(ctx, now, CommonKey.Get(now), values); err != nil {
			return c, err
		}
		return c, sh.checkPinned(ctx, now, CommonKey.Get(now), values)
	})
	if err != nil {
		return api.SettingsResult{}, err
	}
	if !sh.o.Witness && changesServer(entry.Change{Set: req.Set, Unset: req.Unset}) {
		sh.applyOptions(ctx)
	}
	return sh.Settings(ctx)
}

// changesServer reports whether a change affects mysqld's options.
func changesServer(c entry.Change) bool {
	return slices.ContainsFunc(append(slices.Collect(maps.Keys(c.Set)), c.Unset...), config.IsOption)
}

// settingsChange computes the change that a request requires. It reports all invalid values at
// once.
func settingsChange(file *config.Config, now *journal.Settings, req api.SettingsRequest) (entry.Change, error) {
	c := entry.Change{By: req.By}
	values := sharedValues(now)
	maps.Copy(values, req.Set)
	for _, key := range req.Unset {
		if _, both := req.Set[key]; both {
			return c, api.BadRequest("bad_setting", key+" is both set and unset", "")
		}
		if !config.IsShared(key) {
			values[key] = "" // this key is not a cluster setting, and is rejected below
			continue
		}
		delete(values, key)
		if _, set := now.Values[key]; set {
			c.Unset = append(c.Unset, key)
		}
	}
	if faults := config.Discouraged(req.Set); len(faults) > 0 {
		return c, api.BadRequest("bad_setting", faults.Error(), "nothing was changed")
	}
	overlaid, err := file.Overlay(values)
	if err != nil {
		return c, api.BadRequest("bad_setting", err.Error(), "nothing was changed")
	}
	for key := range req.Set {
		v := overlaid.SharedValue(key) // the value in its canonical form
		if old, set := now.Values[key]; !set || old.Value != v {
			c.Assign(key, v)
		}
	}
	slices.Sort(c.Unset)
	return c, nil
}

// Change proposes a change to the current settings, and returns the new settings once the change
// has taken effect. An empty change is not proposed. Change works only on the leader.
func (sh *Shared) Change(ctx context.Context, change func(now *journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
	sh.changing.Lock()
	defer sh.changing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if !sh.o.Group.Leader().Ready {
		return nil, peers.LeaderMoved()
	}
	if err := sh.o.Journal.WaitThrough(ctx, sh.o.Group.Chosen()); err != nil {
		return nil, err
	}
	now, _ := sh.o.Journal.Settings()
	c, err := change(now)
	if err != nil || len(c.Set)+len(c.Unset) == 0 {
		return now, err
	}
	if err := sh.keepRunning(&c); err != nil {
		return nil, err
	}
	c.After, c.At = uint64(now.At), time.Now().UTC().Truncate(time.Millisecond)
	at, err := sh.proposeChange(ctx, c)
	if err != nil {
		return nil, err
	}
	now, _ = sh.o.Journal.Settings()
	if !slices.ContainsFunc(now.History, func(h journal.SettingsChange) bool { return h.Instance == at }) {
		return nil, api.Refused("other_change", "a concurrent settings change took precedence", "check 'phxsql config show' and retry")
	}
	sh.reload() // reload now, so that this node's responses reflect the change; Run applies the change later
	return now, nil
}

// proposeChange proposes a change, and returns its log position once the journal has read it.
func (sh *Shared) proposeChange(ctx context.Context, c entry.Change) (paxos.Instance, error) {
	text, err := c.Encode()
	if err != nil {
		return 0, api.BadRequest("bad_setting", err.Error(), "change fewer settings at a time")
	}
	v := entry.Value{Kind: entry.Settings, Epoch: sh.o.Journal.Epoch().Number, Node: uint64(sh.o.Self), Events: text}
	type outcome struct {
		at  paxos.Instance
		err error
	}
	done := make(chan outcome, 1)
	if err := sh.o.Group.Propose(v.Encode(), func(i paxos.Instance, err error) { done <- outcome{i, err} }); err != nil {
		return 0, peers.LeaderMoved().Because(err)
	}
	var o outcome
	select {
	case o = <-done:
	case <-ctx.Done():
		o.err = ctx.Err()
	}
	if o.err == nil {
		o.err = sh.o.Journal.WaitThrough(ctx, o.at)
	}
	if o.err != nil {
		return 0, api.Unavailable("unknown_outcome", "it is not known whether the change was made: "+o.err.Error(),
			"check 'phxsql config history'; a majority must be up").Because(o.err)
	}
	return o.at, nil
}

// checkBackupMember rejects a value of backup.member that names no member with data.
func (sh *Shared) checkBackupMember(name string) error {
	if name != "" && !slices.ContainsFunc(sh.o.Group.Leader().Members.List, func(m paxos.Member) bool {
		return m.Role != paxos.Witness && (name == m.Name || name == strconv.FormatUint(uint64(m.ID), 10))
	}) {
		return api.BadRequest("bad_setting",
			fmt.Sprintf("backup.member: no member with data has the ID or name %q", name), "'phxsql status' lists the members")
	}
	return nil
}
