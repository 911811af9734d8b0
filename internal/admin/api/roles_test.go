package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
)

// adminSettings are the cluster-wide keys that are known to need the role admin.
var adminSettings = strings.Fields(`
	access_log.enabled access_log.max_size access_log.writes
	admin.open_metrics
	backup.interval backup.keep backup.keep_daily backup.keep_monthly backup.keep_weekly backup.log_delay
	backup.public_key backup.target backup.verify
	encryption.accept_shared_volume
	proxy.account_hosts proxy.client_addresses proxy.log_clients proxy.require_tls proxy.tls_legacy_ciphers proxy.virtual_ip
	validate_password.changed_characters_percentage validate_password.check_user_name validate_password.enabled
	validate_password.length validate_password.mixed_case_count validate_password.number_count validate_password.policy
	validate_password.special_char_count
`)

func TestEverySettingIsClassified(t *testing.T) {
	keys := config.SharedKeys()
	for _, key := range keys {
		if slices.Contains(adminSettings, key) == (SettingRole(key) == AccessOperator) {
			t.Errorf("%s must be in exactly one of operatorSettings and adminSettings", key)
		}
	}
	for _, key := range slices.Concat(operatorSettings, adminSettings) {
		if !slices.Contains(keys, key) {
			t.Errorf("%s is classified, but is not a cluster-wide setting", key)
		}
	}
}

func TestOptionsThatAreNotListedNeedAdmin(t *testing.T) {
	for _, option := range strings.Fields(`
		general_log slow_query_log log_raw log_output log_error_verbosity innodb_print_all_deadlocks core_file local_infile
		require_secure_transport tls_version ssl_cipher default_table_encryption innodb_redo_log_encrypt skip_grant_tables
		default_password_lifetime authentication_policy init_connect Loose-Init-Connect maximum_init_conn mandatory_roles
		option_of_a_later_release wait_time
	`) {
		for _, key := range []string{"mysqld." + option, "engine.options." + option} {
			for _, req := range []SettingsRequest{{Set: map[string]string{key: "1", "log.keep": "1GiB"}}, {Unset: []string{key, "log.keep"}}} {
				if need := ChangeSettings.RoleFor(&req); need != AccessAdmin {
					t.Errorf("%+v needs only the role %v", req, need)
				}
			}
		}
	}
}

// routesBelowAdmin lists the routes that neither reveal data, except in fields that are redacted, nor weaken its protection.
var routesBelowAdmin = map[Access]string{
	AccessOpen: `
		GET/console/ GET/healthz GET/livez GET/metrics GET/primary GET/readyz GET/replica GET/v1/discovery POST/v1/join
	`,
	AccessViewer: `
		GET/v1/accounts GET/v1/alerts GET/v1/backups GET/v1/ca GET/v1/caller GET/v1/config GET/v1/config/history
		GET/v1/encryption GET/v1/events GET/v1/follow GET/v1/history GET/v1/log GET/v1/members/engines GET/v1/operations
		GET/v1/operations/show GET/v1/readers GET/v1/rehearsal GET/v1/rules GET/v1/sessions GET/v1/sessions/active
		GET/v1/slow-log GET/v1/status GET/v1/tables GET/v1/tokens GET/v1/top GET/v1/top/plan GET/v1/top/statement GET/v1/why
	`,
	AccessOperator: `
		GET/v1/diagnostics GET/v1/encryption/preview GET/v1/engine/check GET/v1/members/maintenance/preview GET/v1/orphans
		GET/v1/sessions/interrupted GET/v1/switchover/preview POST/v1/alerts/test POST/v1/audit POST/v1/backups/now
		POST/v1/backups/verify POST/v1/config/change POST/v1/engine/put-back POST/v1/engine/try POST/v1/members/maintenance
		POST/v1/members/restart POST/v1/members/series POST/v1/operations POST/v1/operations/cancel POST/v1/pause
		POST/v1/read-only POST/v1/readers/allow POST/v1/readers/forget POST/v1/readers/keep POST/v1/rehearsal/start POST/v1/rehearsal/stop
		POST/v1/rules POST/v1/rules/mode POST/v1/rules/remove POST/v1/sessions/end POST/v1/switchover
	`,
}

func TestEveryRouteIsClassified(t *testing.T) {
	for _, r := range Routes() {
		if r.Role < AccessAdmin && !slices.Contains(strings.Fields(routesBelowAdmin[r.Role]), r.Method+r.Path) {
			t.Errorf("%s must need the role admin, or be listed in routesBelowAdmin", r.Pattern())
		}
	}
}
