package rehearsal

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// applicationVariables matches the system variables that decide the results, errors or plans of statements, or how
// clients log in. The others concern the machine, logs and replication.
var applicationVariables = regexp.MustCompile(`^(sql_(mode|auto_is_null|big_selects|safe_updates|select_limit|notes|warnings|.*primary_key|quote.*)|` +
	`character_set_(server|database|client|connection|results)|collation_.*|default_.*|explain_.*|explicit_defaults.*|lc_time_names|time_zone|` +
	`(transaction|tx)_isolation|autocommit|auto_increment_.*|completion_type|.*foreign_key.*|restrict_fk.*|.*cascade.*|unique_checks|` +
	`optimizer_(switch|prune_level|search_depth)|eq_range_index_dive_limit|range_optimizer_max_mem_size|information_schema_stats_expiry|` +
	`div_precision_increment|group_concat_max_len|block_encryption_mode|cte_max_recursion_depth|regexp_.*|windowing_.*|lower_case_table_names|` +
	`max_(allowed_packet|execution_time|join_size|sort_length|sp_recursion_depth|prepared_stmt_count|error_count)|` +
	`(innodb_lock_wait|lock_wait|wait|interactive)_timeout|innodb_(strict_mode|autoinc_lock_mode|rollback_on_timeout|ft_m.._token_size)|` +
	`local_infile|authentication_policy|activate_.*roles.*|caching_sha2_password_digest_rounds|show_.*|terminology_use_previous)$`)

// variables returns the global values of applicationVariables. Each flag of optimizer_switch is a variable of its own.
func (s *sideSession) variables() (map[string]string, error) {
	values := map[string]string{}
	err := s.inspect("SHOW GLOBAL VARIABLES", func(row []string) {
		switch name := row[0]; {
		case name == "optimizer_switch":
			for flag := range strings.SplitSeq(row[1], ",") {
				key, value, _ := strings.Cut(flag, "=")
				values[name+"."+key] = value
			}
		case applicationVariables.MatchString(name):
			values[name] = row[1]
		}
	})
	return values, err
}

// differentVariables returns a list that is not nil, unless it fails.
func (r *roundRun) differentVariables() ([]api.RehearsalVariable, error) {
	old, err := r.baseline.variables()
	if err != nil {
		return nil, err
	}
	now, err := r.candidate.variables()
	if err != nil {
		return nil, err
	}
	all := maps.Clone(old)
	maps.Copy(all, now)
	list := []api.RehearsalVariable{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if v := (api.RehearsalVariable{Name: name, Baseline: valueIn(old, name), Candidate: valueIn(now, name)}); v.Baseline != v.Candidate {
			list = append(list, v)
		}
	}
	return list, nil
}

func valueIn(variables map[string]string, name string) string {
	if value, ok := variables[name]; ok {
		return value
	}
	return "(absent)"
}

// compareShownVariable checks a SHOW VARIABLES that asks for one variable.
func (c *sampleCheck) compareShownVariable(got both[*response]) {
	old, now := got.baseline.fields, got.candidate.fields
	if len(old) != 1 || len(old[0]) != 2 {
		return
	}
	name := old[0][0]
	switch i := slices.IndexFunc(now, func(row []string) bool { return row[0] == name }); {
	case i < 0:
		c.differs(api.DiffersInResult, "the variable "+name+" no longer exists", both[string]{})
	case applicationVariables.MatchString(name) && !slices.Equal(old[0], now[i]):
		c.differs(api.DiffersInResult, "the variable "+name+" has another value", both[string]{old[0][1], now[i][1]})
	}
}
