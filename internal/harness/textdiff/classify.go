package textdiff

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// The kinds of statements are named as in the server's Com_ counters.
var (
	// loggedAsText are the kinds that the stories must contain.
	loggedAsText = strings.Fields(`
		create_db alter_db drop_db create_table alter_table rename_table drop_table truncate create_index drop_index
		analyze optimize repair flush create_view drop_view create_trigger drop_trigger create_event alter_event drop_event
		create_procedure alter_procedure drop_procedure create_function alter_function drop_function create_library alter_library drop_library
		create_user alter_user rename_user drop_user set_password create_role drop_role alter_user_default_role
		grant revoke revoke_all grant_roles revoke_roles
		begin commit rollback savepoint rollback_to_savepoint xa_start xa_end xa_prepare xa_commit xa_rollback`)
	// loggedWithoutNames have no text outside ASCII.
	loggedWithoutNames = strings.Fields("alter_instance")
	// unavailable need a privilege that no client of a cluster has, or a component that the
	// community server lacks.
	unavailable = strings.Fields(`
		alter_tablespace create_spatial_reference_system drop_spatial_reference_system create_udf create_masking_policy drop_masking_policy`)
	// notLoggedAsText are logged as rows or not at all, or only run other statements. So are all kinds
	// of SHOW.
	notLoggedAsText = strings.Fields(`
		select do insert insert_select replace replace_select update update_multi delete delete_multi load binlog call_procedure
		prepare_sql execute_sql dealloc_sql stmt_prepare stmt_execute stmt_fetch stmt_close stmt_reset stmt_send_long_data stmt_reprepare
		admin_commands empty_query help change_db set_option set_role signal resignal get_diagnostics explain_other kill
		lock_tables unlock_tables lock_instance unlock_instance release_savepoint xa_recover ha_open ha_read ha_close
		check checksum assign_to_keycache preload_keys import clone restart shutdown reset purge purge_before_date
		change_replication_source change_repl_filter replica_start replica_stop group_replication_start group_replication_stop
		create_server alter_server drop_server create_resource_group alter_resource_group drop_resource_group set_resource_group
		install_plugin uninstall_plugin install_component uninstall_component`)
)

// These tables of information_schema are not compared.
var (
	// derivedTables repeat what catalogs or grantTables have, or hold attributes for other engines
	// than InnoDB.
	derivedTables = strings.Fields(`
		administrable_role_authorizations applicable_roles enabled_roles role_column_grants role_routine_grants role_table_grants
		column_privileges schema_privileges table_privileges user_privileges user_attributes
		key_column_usage table_constraints view_routine_usage view_table_usage st_geometry_columns files
		json_duality_views json_duality_view_links json_duality_view_tables
		columns_extensions schemata_extensions tables_extensions table_constraints_extensions`)
	// serverTables describe the server or the session, or objects that clients cannot create. So do
	// the tables of InnoDB.
	serverTables = strings.Fields(`
		character_sets collations collation_character_set_applicability engines keywords plugins st_units_of_measure
		optimizer_trace processlist profiling resource_groups st_spatial_reference_systems tablespaces_extensions`)
)

// CheckClassified returns an error for each kind of statement or object that a server has, and that
// this package neither generates nor knows to be irrelevant.
func CheckClassified(ctx context.Context, stock *sql.DB) error {
	counters, err := statementCounters(ctx, stock)
	errs := []error{err}
	known := slices.Concat(loggedAsText, loggedWithoutNames, unavailable, notLoggedAsText)
	for kind := range counters {
		if !strings.HasPrefix(kind, "show_") && !slices.Contains(known, kind) {
			errs = append(errs, fmt.Errorf("the kind of statement %s is not classified", kind))
		}
	}
	tables, err := query(ctx, stock, "SELECT LOWER(table_name) FROM information_schema.tables WHERE table_schema = 'information_schema'")
	for _, row := range tables.rows {
		name := row[0]
		compared := slices.ContainsFunc(catalogs, func(c catalog) bool { return c.table == name })
		if !compared && !strings.HasPrefix(name, "innodb_") && !slices.Contains(derivedTables, name) && !slices.Contains(serverTables, name) {
			errs = append(errs, fmt.Errorf("the objects in information_schema.%s are not classified", name))
		}
	}
	return errors.Join(append(errs, err)...)
}

// CheckCovered returns an error for each kind of statement that is logged as text, and that a
// server has not received.
func CheckCovered(ctx context.Context, stock *sql.DB) error {
	counters, err := statementCounters(ctx, stock)
	errs := []error{err}
	for _, kind := range loggedAsText {
		if counters[kind] == "0" {
			errs = append(errs, fmt.Errorf("no story has a statement of the kind %s", kind))
		}
	}
	return errors.Join(errs...)
}

func statementCounters(ctx context.Context, db *sql.DB) (map[string]string, error) {
	r, err := query(ctx, db, `SHOW GLOBAL STATUS LIKE 'Com\_%'`)
	counters := map[string]string{}
	for _, row := range r.rows {
		counters[strings.TrimPrefix(row[0], "Com_")] = row[1]
	}
	return counters, err
}
