package settings

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
)

// readsSettings is the capability that every change of settings requires. A member that lacks it
// could not read the log beyond the entry that holds the change.
var readsSettings = peers.Capability{Name: "cluster settings", Has: func(an peers.Announcement) bool { return an.Member.SettingsAt != nil }}

// enforcesHosts is announced by the releases that know config.AccountHostsKey.
var enforcesHosts = peers.DeclareFeature("account_hosts")

// checkSupport rejects a change of settings if a member runs an earlier PhxSQL release that would
// ignore the change.
func (sh *Shared) checkSupport(req api.SettingsRequest) error {
	keys := slices.Sorted(maps.Keys(req.Set))
	if slices.Contains(req.Unset, leaseKey) {
		keys = append(keys, leaseKey)
	}
	for _, key := range keys {
		for _, c := range capabilities(key, req.Set[key]) {
			if err := sh.o.Peers.Require(c); err != nil {
				return err
			}
		}
	}
	return nil
}

// accessRestrictionKeys are the settings that restrict access. If a member's release does not know
// these settings, the member would silently keep allowing access.
var accessRestrictionKeys = []string{"admin.open_metrics", "engine.options.require_secure_transport"}

// retentionKeys are settings that control how long backups and the log are kept. Earlier releases
// ignore them, and would delete data that should be kept.
var retentionKeys = []string{"backup.keep_daily", "backup.keep_weekly", "backup.keep_monthly", "backup.member", "backup.time", "log.keep_for"}

// capabilities returns the features that every member's release must support before the given
// cluster-wide setting can take this value.
func capabilities(key, value string) (all []peers.Capability) {
	c := peers.Capability{Name: "this value of " + key}
	var limit config.Size
	switch {
	case key == leaseKey: // leases would still be safe, but would not have the configured duration
		c.Has = func(an peers.Announcement) bool { return an.Leases }
	case slices.Contains(retentionKeys, key), key == "log.limit" && limit.UnmarshalText([]byte(value)) == nil && limit == 0: // 0 means automatic
		c.Has = func(an peers.Announcement) bool { return an.RetentionPeriods }
	case key == config.AccountHostsKey && value == config.HostsEnforce:
		c.Has, c.DataOnly = enforcesHosts.In, true
	case key == "proxy.reads":
		c.Has = func(an peers.Announcement) bool { return an.ReportsPosition }
	case key == config.VirtualIPKey, key == config.PreferZoneKey, key == config.ReturnAfterKey:
		c.Has = func(an peers.Announcement) bool { return an.Placement }
	case key == config.ForwardKey, key == config.MaxStalenessKey:
		c.Has = func(an peers.Announcement) bool { return an.ReadHops }
	case key == config.MaxTransactionRowsKey:
		c.Has, c.DataOnly = func(an peers.Announcement) bool { return an.RowLimit }, true
	case key == config.AccessLogKey && value != "false": // the member's clients would leave no trace
		c.Has = func(an peers.Announcement) bool { return an.AccessLog }
	case key == config.BufferPoolKey:
		c.Has, c.DataOnly = func(an peers.Announcement) bool { return an.Memory != nil }, true
	case slices.Contains(accessRestrictionKeys, key):
		c.Has = func(an peers.Announcement) bool { return an.RestrictsAccess }
	case key == config.MaxConnectionsKey, strings.HasPrefix(key, config.ValidatePasswordPrefix):
		c.Has, c.DataOnly = func(an peers.Announcement) bool { return an.Globals }, true
	}
	if c.Has != nil {
		all = append(all, c)
	}
	if config.IsOption(key) && !config.IsCommon(key) {
		// A PhxSQL release that does not announce FileOptions assumes that an option is a path if
		// its name contains "_file" or "_dir". It ignores such a cluster setting, even
		// innodb_open_files.
		likePath := key != config.OptionKey("innodb_file_per_table") && (strings.Contains(key, "_file") || strings.Contains(key, "_dir"))
		all = append(all, peers.Capability{
			Name: key + " as a cluster setting", DataOnly: true,
			Has: func(an peers.Announcement) bool { return an.AnyOption && (an.FileOptions || !likePath) },
		})
	}
	return all
}
