package mysqld

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

var optionForm = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]*$`)

// reservedOptions are the options that users may not set: crash recovery or the agent depends on
// them, or a Config field sets them. An option can be spelled in several ways, so CheckOption
// compares canonical names.
var reservedOptions = makeSet(`
	admin_address admin_port bind_address basedir chroot
	binlog_checksum binlog_format binlog_gtid_simple_recovery binlog_order_commits
	binlog_do_db binlog_ignore_db binlog_error_action
	daemonize datadir defaults_file defaults_extra_file disabled_storage_engines
	enforce_gtid_consistency gtid_mode init_file initialize initialize_insecure
	innodb_buffer_pool_size innodb_flush_log_at_trx_commit innodb_force_recovery innodb_read_only
	log_bin log_bin_index log_bin_basename log_replica_updates log_slave_updates log_error
	max_connections mysqlx mysqlx_port mysqlx_socket mysqlx_bind_address
	networking no_defaults offline_mode partial_revokes performance_schema persisted_globals_load
	persist_only_admin_x509_subject persist_sensitive_variables_in_plaintext
	pid_file plugin_dir plugin_load port read_only
	relay_log relay_log_index relay_log_basename relay_log_recovery relay_log_purge
	replica_parallel_workers replica_preserve_commit_order replica_skip_errors slave_skip_errors
	replicate_do_db replicate_do_table replicate_ignore_db replicate_ignore_table
	replicate_rewrite_db replicate_same_server_id replicate_wild_do_table replicate_wild_ignore_table
	replica_start slave_start secure_file_priv server_id server_uuid grant_tables
	socket sql_log_bin super_read_only sync_binlog tc_heuristic_recover upgrade user
`)

// refusal holds the reason why an option is rejected, and a hint for the user.
type refusal struct{ reason, hint string }

func (r refusal) of(name string) error {
	return fmt.Errorf("set option %s: %s (hint: %s)", name, r.reason, r.hint)
}

var (
	refusedSafety   = refusal{"the cluster's safety depends on it", "remove it"}
	refusedLocation = refusal{"the node keeps all InnoDB files in its data directory, which it replaces as a whole", "put node.data_dir on the intended disk"}
	refusedOneShot  = refusal{"the server would perform that action and exit instead of serving", "remove it, and run mysqld manually for that purpose"}
	refusedStrict   = refusal{"replication must stop on errors: otherwise a member would diverge from the master", "remove it"}
	refusedKeys     = refusal{"the node reads the server's key pair from MySQL's default location", "remove it"}
	refusedUnclear  = refusal{"mysqld would read the value as OFF, and accept clients without TLS", "write ON or OFF"}
	refusedEngine   = refusal{"tables must use InnoDB: changes in other storage engines cannot be rolled back", "remove it"}
	refusedHidden   = refusal{"Percona Server would create an account that the cluster neither replicates nor restricts", "remove it"}
	refusedIdleKill = refusal{"Percona Server would also end the node's own idle snapshots", "remove it"}
	refusedSalvage  = refusal{"Percona Server would skip damaged pages, and return wrong results without an error", "remove it, and rebuild the damaged member"}
	refusedStopword = refusal{"the full-text indexes of the members could differ", "set innodb_ft_enable_stopword = OFF"}
	refusedPool     = refusal{"a full thread pool would delay the node's health probe, and cause a failover", "remove it"}
	refusedMemcache = refusal{"writes that bypass SQL are not recorded in the log", "remove it"}
)

// refusedOptions are options that mysqld accepts but that are harmful in a cluster.
var refusedOptions = map[string]refusal{
	"innodb_data_home_dir": refusedLocation, "innodb_log_group_home_dir": refusedLocation, "innodb_undo_directory": refusedLocation,
	"help": refusedOneShot, "verbose": refusedOneShot, "validate_config": refusedOneShot,
	"keyring_migration_source": refusedOneShot, "keyring_migration_destination": refusedOneShot,
	"keyring_migration_to_component": refusedOneShot, "keyring_migration_from_component": refusedOneShot,
	"binlog_encryption": {"the node reads the binary logs, and needs their keys", "remove it, and set encryption.key_dir"},
	"utility_user":      refusedHidden, "percona_telemetry_disable": refusedHidden,
	"init_replica": refusedStrict, "init_slave": refusedStrict,
	"sporadic_binlog_dump_fail": refusedSafety, "max_binlog_dump_events": refusedSafety,
	"caching_sha2_password_private_key_path": refusedKeys, "caching_sha2_password_public_key_path": refusedKeys,
	"caching_sha2_password_auto_generate_rsa_keys": refusedKeys,
	"innodb_api_enable_binlog":                     refusedMemcache,
}

// refusedValues lists the options that are harmful only with certain values. Each function returns
// the reason to refuse a value, or nil.
var refusedValues = map[string]func(value string) *refusal{
	secureTransport:          func(v string) *refusal { return unless(IsOff(v) || IsOn(v), refusedUnclear) },
	"replica_exec_mode":      strictMode,
	"slave_exec_mode":        strictMode,
	"default_storage_engine": func(v string) *refusal { return unless(strings.EqualFold(v, "InnoDB"), refusedEngine) },
	"enforce_storage_engine": func(v string) *refusal { return unless(strings.EqualFold(v, "InnoDB"), refusedEngine) },
	"innodb_corrupt_table_action": func(v string) *refusal {
		return unless(strings.EqualFold(v, "assert") || strings.EqualFold(v, "warn"), refusedSalvage)
	},
	"innodb_ft_ignore_stopwords": func(v string) *refusal { return unless(IsOff(v), refusedStopword) },
	"kill_idle_transaction":      func(v string) *refusal { return unless(v == "0", refusedIdleKill) },
	"thread_handling": func(v string) *refusal {
		return unless(v == "0" || strings.EqualFold(v, "one-thread-per-connection"), refusedPool)
	},
	"plugin_load_add":       refusedPlugin,
	"early_plugin_load":     refusedPlugin,
	"innodb_data_file_path": func(v string) *refusal { return unless(!strings.Contains(v, "/"), refusedLocation) },
}

func strictMode(v string) *refusal { return unless(strings.EqualFold(v, "STRICT"), refusedStrict) }

func unless(fine bool, r refusal) *refusal {
	if fine {
		return nil
	}
	return &r
}

// IsOff reports whether mysqld reads v as false in a boolean option.
func IsOff(v string) bool {
	switch strings.ToUpper(v) {
	case "OFF", "0", "FALSE", "NO":
		return true
	}
	return false
}

// IsOn reports whether mysqld reads v as true in a boolean option. An option without a value is on.
func IsOn(v string) bool {
	switch strings.ToUpper(v) {
	case "", "ON", "1", "TRUE":
		return true
	}
	return false
}

// enables reports whether an option turns its feature on. The prefixes skip_ and disable_ negate
// the value.
func enables(name, value string) bool {
	plain := strings.ReplaceAll(strings.ToLower(name), "-", "_")
	return IsOn(value) != (strings.Contains(plain, "skip_") || strings.Contains(plain, "disable_"))
}

// secureTransport is the option that rejects clients without TLS. The proxy must enforce this
// option, because mysqld treats every client as secure: all clients arrive through the agent on the
// same machine.
const secureTransport = "require_secure_transport"

// SplitSecureTransport returns the options without any spelling of require_secure_transport, and
// whether TLS is required.
func SplitSecureTransport(options map[string]string) (rest map[string]string, required bool) {
	rest = map[string]string{}
	for name, v := range options {
		if canonical(name) != secureTransport {
			rest[name] = v
			continue
		}
		required = required || enables(name, v)
	}
	return rest, required
}

// refusedPlugins are plugin libraries that are incompatible with a cluster.
var refusedPlugins = map[string]refusal{
	"auth_socket": {
		"every client reaches mysqld through the node's socket: all of them would be logged in as the user that runs the node",
		"use caching_sha2_password for the accounts",
	},
	"validate_password": {
		"it would reject the passwords of the agent's accounts, and the server would not start",
		"remove it, and set validate_password.enabled",
	},
	"group_replication": {"the node manages replication itself", "remove it"},
	"semisync_source":   refusedSafety, "semisync_master": refusedSafety, "semisync_replica": refusedSafety, "semisync_slave": refusedSafety,
	"mysql_clone":   refusedSafety, // the agent already loads this plugin
	"ha_archive":    refusedEngine,
	"ha_blackhole":  refusedEngine,
	"ha_federated":  refusedEngine,
	"ha_example":    refusedEngine,
	"ha_rocksdb":    refusedEngine,
	"ha_tokudb":     refusedEngine,
	"libmemcached":  refusedMemcache,
	"innodb_engine": refusedMemcache,
}

// refusedPlugin checks a plugin list such as "a.so;name=b.so".
func refusedPlugin(list string) *refusal {
	for item := range strings.SplitSeq(list, ";") {
		if _, lib, named := strings.Cut(item, "="); named {
			item = lib
		}
		lib := strings.TrimSuffix(filepath.Base(strings.TrimSpace(item)), ".so")
		if r, refused := refusedPlugins[lib]; refused {
			return &r
		}
	}
	return nil
}

// textOptions are the string options for which an empty value means the empty string. Any other
// option with an empty value is written as a bare name, which enables it.
var textOptions = makeSet(`
	authentication_policy binlog_row_value_options ft_stopword_file init_connect log_error_suppression_list
	mandatory_roles performance_schema_instrument replica_type_conversions session_track_system_variables
	slave_type_conversions sql_mode tls_ciphersuites admin_tls_ciphersuites
`)

// initOptions are the user options that must already be set when the data directory is initialized.
var initOptions = makeSet("lower_case_table_names innodb_page_size innodb_data_file_path")

func makeSet(words string) map[string]bool {
	set := map[string]bool{}
	for w := range strings.FieldsSeq(words) {
		set[w] = true
	}
	return set
}

var canonical = sqltext.CanonicalOption

// CheckOption returns an error if users may not set the server option to this value.
func CheckOption(name, value string) error {
	base := canonical(name)
	switch {
	case !optionForm.MatchString(name):
		return fmt.Errorf("set option %q: not a valid option name", name)
	case reservedOptions[base], strings.HasPrefix(base, "rpl_semi_sync"):
		return refusedSafety.of(name)
	case strings.HasPrefix(base, "utility_user_"):
		return refusedHidden.of(name)
	case strings.HasPrefix(base, "rocksdb"):
		return refusedEngine.of(name)
	case strings.ContainsAny(value, "\n\r\x00"):
		return fmt.Errorf("set option %s: the value must be one line", name)
	}
	if r, refused := refusedOptions[base]; refused {
		return r.of(name)
	}
	if check := refusedValues[base]; check != nil {
		if r := check(value); r != nil {
			return r.of(name)
		}
		return nil
	}
	if isAmbiguous(base) {
		return fmt.Errorf("set option %s: the server would read it as a prefix of another option (hint: use the full name)", name)
	}
	return nil
}

// refusedCacheLimit is the refusal for the options that limit the size of the binary log caches.
// These limits are harmful in two cases. If a transaction fits in the cache except for its final
// commit event, MySQL rolls the transaction back but reports success. If a statement exceeds the
// limit and has also created a temporary table, MySQL logs an Incident event, which stops every
// follower.
var refusedCacheLimit = refusal{
	"at this limit, MySQL can lose an acknowledged commit or stop all followers, so the node does not apply it",
	"remove it, and set flow.max_transaction_rows",
}

// withoutCacheLimits returns a copy of the options without the size limits of the binary log
// caches; see refusedCacheLimit.
func withoutCacheLimits(options map[string]string) map[string]string {
	options = maps.Clone(options)
	maps.DeleteFunc(options, func(name, _ string) bool { return harmfulOptions[canonical(name)] == refusedCacheLimit })
	return options
}

// harmfulOptions are options that users may not add to a configuration. Unlike refusedOptions, they
// do not prevent a node from starting if its configuration already contains them.
var harmfulOptions = map[string]refusal{
	"binlog_space_limit":      {"Percona Server would purge binary logs that the node still reads", "remove it; log.limit bounds the replicated log"},
	"proxy_protocol_networks": {"Percona Server would reject connections that the node forwards without a PROXY header", "use proxy.trusted_proxies"},
	"max_binlog_cache_size":   refusedCacheLimit, "max_binlog_stmt_cache_size": refusedCacheLimit,
}

// CheckNewOption returns an error for an option that users must not add to a configuration.
// CheckOption still accepts such an option, so that a node whose configuration already contains the
// option can start.
func CheckNewOption(name string) error {
	base := canonical(name)
	// Reject the prefix "plugin_", which mysqld accepts before a plugin's option. A name with this
	// prefix would bypass the safety checks.
	if plain, ok := strings.CutPrefix(base, "plugin_"); ok && plain != "load_add" {
		return refusal{"options with the prefix plugin_ are not checked for safety", "write " + plain}.of(name)
	}
	if r, harmful := harmfulOptions[base]; harmful {
		return r.of(name)
	}
	return nil
}

// isAmbiguous reports whether name is an abbreviation (a proper prefix) of a forbidden option's
// name. Such names must be rejected too, because mysqld accepts unambiguous abbreviations.
func isAmbiguous(name string) bool {
	begins := func(full string) bool { return len(name) < len(full) && strings.HasPrefix(full, name) }
	for own := range reservedOptions {
		if begins(own) {
			return true
		}
	}
	for own := range refusedOptions {
		if begins(own) {
			return true
		}
	}
	for own := range refusedValues {
		if begins(own) {
			return true
		}
	}
	return begins("rpl_semi_sync")
}
