package config

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestClusterSettingsOverrideConfigFile(t *testing.T) {
	file := Default()
	file.Log.Keep = 64 << 20
	got, err := file.Overlay(map[string]string{"log.limit": "1GiB", "proxy.max_connections": "7", "switchover.drain": "1s", "audit.enabled": "false"})
	if err != nil {
		t.Fatal(err)
	}
	if got.Log != (Log{Keep: 64 << 20, Limit: 1 << 30}) || got.Proxy.MaxConnections != 7 ||
		got.Switchover.Drain.D() != time.Second || got.Audit.Enabled || !file.Audit.Enabled {
		t.Errorf("got %+v %+v %+v", got.Log, got.Proxy, got.Switchover)
	}
	if file.Log.Limit != 0 {
		t.Error("the file's own values were changed")
	}
	for _, key := range SharedKeys() {
		again, err := file.Overlay(map[string]string{key: file.SharedValue(key)})
		if err != nil || again.SharedValue(key) != file.SharedValue(key) {
			t.Errorf("%s: %v does not survive a round trip: %v", key, file.SharedValue(key), err)
		}
	}
}

// All faults are reported at once, with hints.
func TestAllInvalidClusterSettingsAreReported(t *testing.T) {
	file := Default()
	_, err := file.Overlay(map[string]string{
		"log.keep": "2GiB", "log.limit": "3GiB", "proxy.max_connections": "-1", "switchover.limit": "soon",
		"audit.enabled": "yes", "audit.rate": "7", "copy.rate": "1KiB",
		"backup.target": "backups", "backup.keep": "1s", "log.kep": "1GiB", "node.data_dir": "/tmp", "consensus.heartbeat": "200ms", "consensus.lease": "1h",
	})
	var faults Faults
	if !errors.As(err, &faults) {
		t.Fatal(err)
	}
	var got []string
	for _, f := range faults {
		got = append(got, f.String())
	}
	want := []string{
		"audit.enabled: \"yes\" is neither true nor false",
		"audit.rate: is 7, must be between 100 and 10000000",
		"backup.keep: is 1s, must be between 1h and 87600h",
		"backup.public_key: no public key is specified ('phxsql backup key' generates a key pair: use the public key, which begins with age1)",
		"backup.target: the directory \"backups\" is not an absolute path (use an absolute path that is the same on all nodes)",
		"consensus.heartbeat: cannot be changed while the cluster is running (stop all members, change every configuration file, then start them)",
		"consensus.lease: is 1h, must be between 100ms and 1m",
		"copy.rate: is 1KiB, must be at least 1MiB",
		"log.kep: unknown key (did you mean \"log.keep\"?)",
		"log.limit: is 3GiB, less than twice log.keep (2GiB)",
		"node.data_dir: is a per-node setting (use --set of 'phxsql deploy', or change the node's configuration file, then run 'phxsql rolling-restart')",
		"proxy.max_connections: \"-1\" is not an integer",
		"switchover.limit: \"soon\" is not a duration with a unit, such as \"900ms\" or \"10s\"",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%q, want\n%q", got, want)
	}
}

// Some mysqld options, such as sql_mode, must be the same on all members. The cluster's value of
// such an option overrides the node's file, regardless of how the file spells the option's name.
// The node keeps its own value only if the option is fixed when the data directory is initialized,
// like lower_case_table_names.
func TestClusterWideMySQLOptionsOverrideConfigFile(t *testing.T) {
	file := Default()
	file.Engine.Options = map[string]string{"SQL-mode": "ANSI", "long_query_time": "1", "lower_case_table_names": "1"}
	common := Common{ZoneOption: "Asia/Tokyo", "sql_mode": "", "div_precision_increment": "6", "lower_case_table_names": "0"}
	got := file.WithCommon(common)
	want := map[string]string{"sql_mode": "", "long_query_time": "1", "lower_case_table_names": "1", "div_precision_increment": "6"}
	if !maps.Equal(got.Engine.Options, want) || got.Engine.TimeZone != "Asia/Tokyo" {
		t.Errorf("got %q in %s", got.Engine.Options, got.Engine.TimeZone)
	}
	set, err := got.Overlay(map[string]string{"engine.options.sql_mode": "TRADITIONAL", "engine.time_zone": "UTC"})
	if err != nil || set.SharedValue("engine.options.sql_mode") != "TRADITIONAL" || set.Engine.TimeZone != "UTC" || got.Engine.Options["sql_mode"] != "" {
		t.Errorf("set for all: %q in %s, %v", set.Engine.Options, set.Engine.TimeZone, err)
	}
	all := map[string]string{"engine.options.long_query_time": "0.5", "log.keep": "1GiB"}
	if set, err = got.Overlay(all); err != nil || set.Engine.Options["long_query_time"] != "0.5" ||
		!maps.Equal(SharedOptions(all), map[string]string{"long_query_time": "0.5"}) {
		t.Errorf("an option that need not be common: %q, %v", set.Engine.Options, err)
	}
	for key, why := range map[string]string{
		"engine.options.lower_case_table_names": "is initialized", "engine.options.slow_query_log_file": "is a per-node setting",
		"engine.options.Long-query-time": "write engine.options.long_query_time", "engine.options.gtid_mode": "safety", "engine.time_zone": "not a time zone",
	} {
		if _, err := file.Overlay(map[string]string{key: "1"}); err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

func TestOnlyMachineSpecificOptionsArePerNode(t *testing.T) {
	for name, want := range map[string]bool{
		"innodb_max_dirty_pages_pct": true, "innodb_open_files": true, "open_files_limit": true, "innodb_file_per_table": true,
		"init_file": false, "secure_file_priv": false, "innodb_buffer_pool_filename": false, "innodb_doublewrite_dir": false,
		"innodb_undo_directory": false, "innodb_directories": false, "innodb_tmpdir": false,
	} {
		if got := IsOption(OptionKey(name)); got != want {
			t.Errorf("%s: cluster-wide is %v, want %v", name, got, want)
		}
	}
}
