package settings

import (
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/peers"
)

// enforcesHosts is announced by the releases that know config.AccountHostsKey.
var enforcesHosts = peers.DeclareFeature("account_hosts")

// enforcesLogins is announced by the releases that apply config.Logins at run time.
var enforcesLogins = peers.DeclareFeature("login_options")

// readsCAFile is announced by the releases that know config.Bucket.CAFile.
var readsCAFile = peers.DeclareFeature("backup_ca_file")

// delaysLog is announced by the releases that know config.Backup.LogDelay.
var delaysLog = peers.DeclareFeature("backup_log_delay")

// checkSupport rejects a change of settings if a member runs an earlier PhxSQL release that would
// ignore the change.
func (sh *Shared) checkSupport(req api.SettingsRequest) error {
	for _, key := range slices.Sorted(maps.Keys(req.Set)) {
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
	case slices.Contains(retentionKeys, key), key == "log.limit" && limit.UnmarshalText([]byte(value)) == nil && limit == 0: // 0 means automatic
		c.Feature = peers.RetentionPeriods
	case key == config.AccountHostsKey && value == config.HostsEnforce:
		c.Feature, c.DataOnly = enforcesHosts, true
	case config.IsLoginOption(key):
		c.Feature = enforcesLogins
	case key == "backup.target" && hasCAFile(value):
		c.Feature = readsCAFile
	case key == "backup.log_delay":
		c.Feature, c.DataOnly = delaysLog, true
	case key == "proxy.reads":
		c.Feature = peers.ReportsPosition
	case key == config.VirtualIPKey, key == config.PreferZoneKey, key == config.ReturnAfterKey:
		c.Feature = peers.Placement
	case key == config.ForwardKey, key == config.MaxStalenessKey:
		c.Feature = peers.ReadHops
	case key == config.MaxTransactionRowsKey:
		c.Feature, c.DataOnly = peers.RowLimit, true
	case key == config.AccessLogKey && value != "false": // the member's clients would leave no trace
		c.Feature = peers.AccessLog
	case key == config.BufferPoolKey:
		c.Feature, c.DataOnly = peers.BufferPool, true
	case slices.Contains(accessRestrictionKeys, key):
		c.Feature = peers.RestrictsAccess
	case key == config.MaxConnectionsKey, strings.HasPrefix(key, config.ValidatePasswordPrefix):
		c.Feature, c.DataOnly = peers.Globals, true
	}
	if c.Feature != "" {
		all = append(all, c)
	}
	if config.IsOption(key) && !config.IsCommon(key) {
		// A PhxSQL release that does not announce FileOptions assumes that an option is a path if
		// its name contains "_file" or "_dir". It ignores such a cluster setting, even
		// innodb_open_files.
		option := peers.Capability{Name: key + " as a cluster setting", Feature: peers.AnyOption, DataOnly: true}
		if key != config.OptionKey("innodb_file_per_table") && (strings.Contains(key, "_file") || strings.Contains(key, "_dir")) {
			option.Feature = peers.FileOptions
		}
		all = append(all, option)
	}
	return all
}

func hasCAFile(target string) bool {
	t, err := config.ParseTarget(target)
	return err == nil && t.Bucket != nil && t.Bucket.CAFile != ""
}
