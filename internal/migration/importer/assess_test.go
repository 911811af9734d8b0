package importer

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// scenario is the facts of a check, and the findings that they must give.
type scenario struct {
	version         string // of the source server; 8.4.0 by default
	source, cluster string // global variables, as name=value separated by spaces
	filter          filter.Filter
	objects         []Object
	bytes, free     int64
	copyOnly        bool
	member          bool
	configured      string // an option that an operator has set in the cluster

	want     string // the findings in order, as name:severity separated by spaces
	mentions string // text that the findings must contain
}

func parseVariables(text string) (variables map[string]string) {
	for pair := range strings.FieldsSeq(text) {
		if variables == nil {
			variables = map[string]string{}
		}
		name, value, _ := strings.Cut(pair, "=")
		variables[name] = value
	}
	return variables
}

// verify runs an assessment. Whatever the scenario, an import with --copy-only must not be told of a
// cut-over.
func (s scenario) verify(t *testing.T, assess func(*assessment)) {
	t.Helper()
	version, err := ParseVersion(cmp.Or(s.version, "8.4.0"))
	if err != nil {
		t.Fatal(err)
	}
	a := assessment{
		source: &Source{Version: version, variables: parseVariables(s.source), Filter: s.filter}, variables: parseVariables(s.cluster),
		facts:  Facts{CopyOnly: s.copyOnly, Free: s.free, Configured: map[string]bool{s.configured: true}},
		report: &Report{Bytes: s.bytes}, objects: s.objects, member: s.member,
	}
	assess(&a)
	var got []string
	for _, f := range a.report.Findings {
		got = append(got, f.Name+":"+string(f.Severity))
	}
	text := fmt.Sprint(a.report.Findings)
	if strings.Join(got, " ") != s.want || !strings.Contains(text, s.mentions) {
		t.Errorf("%+v:\ngot %s", s, text)
	}
	if s.copyOnly && (strings.Contains(text, "cut-over") || strings.Contains(text, "import finish'")) {
		t.Errorf("a copy has no cut-over: %s", text)
	}
}

func verifyAll(t *testing.T, assess func(*assessment), scenarios []scenario) {
	t.Helper()
	for _, s := range scenarios {
		s.verify(t, assess)
	}
}

func shopObject(kind catalog.Kind, name, text string) Object {
	return Object{ID: catalog.ID{Kind: kind, Schema: "shop", Name: name}, Text: text, Client: "utf8mb4"}
}

func TestAssessBinlogOptions(t *testing.T) {
	const good = "log_bin=ON gtid_mode=ON binlog_format=ROW binlog_row_image=FULL "
	verifyAll(t, (*assessment).binlogOptions, []scenario{
		{source: good},
		{source: "log_bin=OFF binlog_format=MIXED", want: "no_binlog:stops", mentions: "--copy-only"},
		{source: good + "binlog_format=MIXED", want: "binlog_format:stops", mentions: "binlog_format = 'ROW'"},
		{source: good + "binlog_row_image=MINIMAL binlog_row_value_options=PARTIAL_JSON", want: "binlog_row_image:stops binlog_row_value_options:stops"},
		{source: good + "gtid_mode=ON_PERMISSIVE", want: "no_gtids:note"},
	})
	for status, want := range map[string]string{
		"file=old.000001": "", "binlog_do_db=shop": "binlog_filter:stops", "binlog_ignore_db=shop": "binlog_filter:stops",
	} {
		scenario{want: want}.verify(t, func(a *assessment) { a.binlogFilters(parseVariables(status)) })
	}
	verifyAll(t, (*assessment).replicaSource, []scenario{
		{source: "log_slave_updates=ON", want: "replica:note"},
		{source: "log_replica_updates=ON", want: "replica:note"},
		{source: "log_replica_updates=OFF", want: "replica:stops"},
	})
}

func TestAssessBinlogRetention(t *testing.T) {
	const hour, short = minCopyRate * 3600, "log_bin=ON binlog_expire_logs_seconds=7199"
	verifyAll(t, (*assessment).retention, []scenario{
		{source: "log_bin=ON binlog_expire_logs_seconds=0", bytes: hour},
		{source: "log_bin=ON binlog_expire_logs_seconds=7200", bytes: hour},
		{source: short, bytes: hour, want: "binlog_expires:stops", mentions: "binlog_expire_logs_seconds = 14400 "},
		{source: short, bytes: hour, copyOnly: true},
		{source: short, bytes: hour, member: true},
		{version: "5.7.44", source: "log_bin=ON expire_logs_days=1", bytes: 23 * hour},
		{version: "5.7.44", source: "log_bin=ON expire_logs_days=1", bytes: 24 * hour, want: "binlog_expires:stops", mentions: "expire_logs_days = 3 "},
		{version: "8.0.33", source: "log_bin=ON expire_logs_days=1", bytes: 24 * hour, want: "binlog_expires:stops", mentions: "expire_logs_days = 3 "},
	})
}

func TestAssessDiskSpace(t *testing.T) {
	verifyAll(t, (*assessment).diskSpace, []scenario{
		{bytes: 100 << 30},
		{bytes: 2 << 30, free: 5 << 30},
		{bytes: 2 << 30, free: 5<<30 - 1, want: "disk:stops"},
		{bytes: 100 << 30, free: 109 << 30},
	})
}

func TestAssessPrivileges(t *testing.T) {
	const reads, replicates = "SELECT,PROCESS,SHOW VIEW,TRIGGER,EVENT,", "REPLICATION SLAVE,REPLICATION CLIENT,RELOAD,LOCK TABLES,"
	for privileges, s := range map[string]scenario{
		"ALL PRIVILEGES":                              {},
		reads + replicates + "SUPER":                  {},
		reads + replicates + "SYSTEM_VARIABLES_ADMIN": {want: "read_only:note"},

		reads + replicates + "SYSTEM_VARIABLES_ADMIN,CONNECTION_ADMIN": {},

		reads + "RELOAD,LOCK TABLES,SUPER": {want: "privileges:stops", mentions: "lacks REPLICATION SLAVE, REPLICATION CLIENT GRANT"},
		reads + "FLUSH_TABLES,LOCK TABLES": {copyOnly: true},
		reads + "RELOAD":                   {copyOnly: true, want: "snapshot_wait:note"},
		reads:                              {copyOnly: true, want: "privileges:stops snapshot_wait:note", mentions: "lacks LOCK TABLES"},
	} {
		have := map[string]bool{}
		for p := range strings.SplitSeq(privileges, ",") {
			have[p] = true
		}
		s.verify(t, func(a *assessment) { a.missingPrivileges(have) })
	}
}

func TestAssessOptions(t *testing.T) {
	const keys = "sql_generate_invisible_primary_key="
	keyless := []Object{shopObject(catalog.Table, "t", "CREATE TABLE `t` (\n  `id` int\n)")}
	keyed := []Object{shopObject(catalog.Table, "t", "CREATE TABLE `t` (\n  `id` int,\n  PRIMARY KEY (`id`)\n)")}
	verifyAll(t, (*assessment).options, []scenario{
		{source: "sql_mode=ANSI_QUOTES"},
		{source: "port=1", cluster: "port=2"},
		{source: "sql_mode=NO_AUTO_CREATE_USER,ANSI_QUOTES collation_server=utf8_bin", cluster: "sql_mode=ANSI_QUOTES collation_server=utf8mb3_bin"},
		{source: "sql_mode=NO_AUTO_CREATE_USER,ANSI_QUOTES", cluster: "sql_mode=", want: "options:changes", mentions: "mysqld.sql_mode ANSI_QUOTES "},
		{source: "tx_isolation=SERIALIZABLE", cluster: "transaction_isolation=REPEATABLE-READ",
			want: "options:changes", mentions: "mysqld.transaction_isolation"},
		{source: "sql_mode=ANSI_QUOTES", cluster: "sql_mode=", copyOnly: true, want: "options:changes"},
		{source: "sql_mode=ANSI_QUOTES", cluster: "sql_mode=", copyOnly: true, configured: "sql_mode", want: "options:stops"},
		{source: "lc_time_names=de_DE", cluster: "lc_time_names=en_US", copyOnly: true, want: "options:stops"},
		{source: "wait_timeout=1", cluster: "wait_timeout=2", copyOnly: true, want: "options:changes"},
		{source: "ngram_token_size=3", cluster: "ngram_token_size=2", want: "options:changes fulltext_options:changes"},
		{source: "max_allowed_packet=2048", cluster: "max_allowed_packet=1024", want: "max_allowed_packet:changes", mentions: "max_allowed_packet 2048"},
		{source: "max_allowed_packet=1024", cluster: "max_allowed_packet=2048"},
		{cluster: "local_infile=OFF", want: "local_infile:stops"},
		{source: keys + "ON", cluster: keys + "ON", objects: keyed},
		{source: keys + "ON", cluster: keys + "ON", objects: keyless, want: "generated_keys:stops", mentions: "shop.t"},
		{source: keys + "ON", cluster: keys + "OFF", want: "generated_keys:changes", mentions: "after the cut-over"},
		{source: keys + "ON", cluster: keys + "OFF", copyOnly: true, want: "generated_keys:changes", mentions: "after the copy"},
	})
}

func TestAssessLetterCase(t *testing.T) {
	const is = "lower_case_table_names="
	const stops, changes = "lower_case_table_names:stops", "lower_case_table_names:changes"
	verifyAll(t, (*assessment).letterCase, []scenario{
		{source: is + "2", cluster: is + "0", want: stops, mentions: "lower_case_table_names = 1"},
		{source: is + "0", cluster: is + "1", copyOnly: true, objects: []Object{shopObject(catalog.Table, "t", "")}, want: changes},
		{source: is + "0", cluster: is + "1", copyOnly: true, objects: []Object{shopObject(catalog.Table, "T", "")}, want: stops},
	})
}

func TestAssessTimeZones(t *testing.T) {
	const system, named = "time_zone=SYSTEM", "time_zone=Asia/Shanghai"
	const stops = "time_zone:stops"
	event := []Object{{ID: catalog.ID{Kind: catalog.Event}, TimeZone: "SYSTEM"}}
	for _, c := range []struct {
		theirs, ours zones
		scenario
	}{
		{zones{"+8", "+8"}, zones{"+8", "+8"}, scenario{source: system, cluster: named, objects: event}},
		{zones{"+8", "+8"}, zones{"0", "0"}, scenario{source: system, want: stops, mentions: "engine.time_zone ZONE"}},
		{zones{"+8", "+8"}, zones{"0", "0"}, scenario{source: named, want: stops, mentions: "default_time_zone=Asia/Shanghai"}},
		{zones{"+8", "+8"}, zones{"0", "+8"}, scenario{source: system, want: stops, mentions: "default_time_zone=SYSTEM"}},
		{zones{"0", "+8"}, zones{"0", "0"}, scenario{}},
		{zones{"0", "+8"}, zones{"0", "0"}, scenario{objects: event, want: stops, mentions: "schedules of events"}},
	} {
		c.verify(t, func(a *assessment) { a.compareZones(c.theirs, c.ours) })
	}
}

func TestAssessFilter(t *testing.T) {
	tables := [][]string{{"shop", ""}, {"shop", "parent"}, {"shop", "child"}}
	child := []Object{shopObject(catalog.Table, "child", "CREATE TABLE `child` (`up` int, FOREIGN KEY (`up`) REFERENCES `parent` (`id`))")}
	view := []Object{shopObject(catalog.View, "v", "CREATE VIEW `v` AS select 1 from `shop`.`parent`")}
	orphans := filter.Filter{Exclude: []string{"shop.parent"}}
	verifyAll(t, func(a *assessment) {
		a.unmatchedPatterns(tables)
		a.excludedTables(tables)
	}, []scenario{
		{filter: filter.Filter{Include: []string{"shop"}}, objects: child},
		{filter: filter.Filter{Include: []string{"SHOP"}, IgnoreCase: true}, objects: child},
		{filter: filter.Filter{Include: []string{"SHOP"}}, copyOnly: true, want: "filter_unmatched:stops"},
		{filter: filter.Filter{Exclude: []string{"shop.typo"}}, objects: child, want: "filter_unmatched:changes", mentions: "shop.typo"},
		{filter: orphans, objects: child, want: "filter_cutover:changes filter_foreign_keys:stops", mentions: "shop.child refers to shop.parent"},
		{filter: orphans, objects: view, copyOnly: true, want: "filter_references:changes"},
	})
}

func TestAssessLiveData(t *testing.T) {
	shop := Object{ID: schemaID("shop")}
	view := shopObject(catalog.View, "v", "CREATE VIEW `v` AS select 1 from `crm`.`t`")
	for _, c := range []struct {
		live string
		scenario
	}{
		{"crm", scenario{objects: []Object{shop}, want: "cluster_in_use:stops", mentions: "--copy-only"}},
		{"crm", scenario{objects: []Object{shop}, copyOnly: true, want: "live_data:note"}},
		{"shop", scenario{objects: []Object{shop}, copyOnly: true, want: "live_data:note database_in_use:stops"}},
		{"crm", scenario{objects: []Object{shop, view}, copyOnly: true, want: "live_data:note live_references:stops", mentions: "crm.t"}},
	} {
		c.verify(t, func(a *assessment) { a.liveData(&Residents{Databases: []string{c.live}}) })
	}
	record := &Record{created: map[catalog.ID]string{{Kind: catalog.Table, Schema: "crm", Name: "t"}: ""}}
	verifyAll(t, func(a *assessment) { a.earlierCopy(record) }, []scenario{
		{},
		{filter: filter.Filter{Include: []string{"shop"}}, want: "earlier_copy:stops", mentions: "[crm]"},
	})
	verifyAll(t, func(a *assessment) { a.otherObjects([]string{"crm.t"}) }, []scenario{
		{want: "not_empty:note", mentions: "before the cut-over"},
		{copyOnly: true, want: "not_empty:note"},
	})
}

func TestAssessAccountsBesideLiveData(t *testing.T) {
	live := &Residents{Databases: []string{"crm"}, accounts: []acl.Name{{User: "taken", Host: "%"}}}
	for _, c := range []struct{ user, schemas, want string }{
		{"app", "shop", ""},
		{"app", "shop crm", "live_privileges:stops"},
		{"taken", "shop", "account_conflicts:stops"},
		{"taken", "other", ""},
	} {
		account := acl.Account{Name: acl.Name{User: c.user, Host: "10.%"}}
		for schema := range strings.FieldsSeq(c.schemas) {
			account.Grants = append(account.Grants, acl.Grant{Level: acl.Schema, Schema: schema})
		}
		s := scenario{objects: []Object{{ID: schemaID("shop")}}, copyOnly: true, want: c.want}
		s.verify(t, func(a *assessment) { a.accountsBesideLiveData([]acl.Account{account}, live) })
	}
}

func TestAcceptedFindingsDoNotBlockExceptClusterInUse(t *testing.T) {
	r := Report{Findings: []Finding{
		{Name: "disk", Severity: Blocker}, {Name: ClusterInUse, Severity: Blocker}, {Name: "options", Severity: Warning},
	}}
	for accept, want := range map[string]string{"": "[disk cluster_in_use]", "disk cluster_in_use": "[cluster_in_use]"} {
		if got := fmt.Sprint(r.Blockers(strings.Fields(accept))); got != want {
			t.Errorf("--accept %s: %s, want %s", accept, got, want)
		}
	}
}

func TestAssessScheduledEvents(t *testing.T) {
	const on, off = "event_scheduler=ON", "event_scheduler=OFF"
	for status, scenarios := range map[string][]scenario{
		"ENABLED": {
			{source: on, want: "events:note"},
			{source: on, copyOnly: true, want: "events:changes", mentions: "--accept events"},
			{source: on, filter: filter.Filter{Exclude: []string{"shop"}}},
			{source: off, want: "scheduler_off:changes", mentions: "phxsql config set"},
			{source: off, copyOnly: true, want: "scheduler_off:changes", mentions: "ALTER EVENT"},
		},
		"DISABLED":              {{source: on}},
		"REPLICA_SIDE_DISABLED": {{source: on, want: "replica_events:changes"}, {source: on, member: true}},
	} {
		verifyAll(t, func(a *assessment) {
			a.scheduledEvents([]catalog.EventStatus{{Schema: "shop", Name: "e", Status: status}})
		}, scenarios)
	}
}

func TestAccountFindingsAreWordedForKindOfImport(t *testing.T) {
	for _, c := range []struct {
		acl.Finding
		replicating, copyOnly string
	}{
		{acl.Finding{Name: "a", What: "it may not work after the cut-over"}, "work after the cut-over", "work after the copy"},
		{acl.Finding{Name: "a", Do: "before the cut-over, create it"}, "before the cut-over", "before the copy, create it"},
		{acl.Finding{Name: "a", Do: "while the import replicates, set it", After: "reset it", NeedsReplication: true}, "set it", "after the copy, reset it"},
		{acl.Finding{Name: problem.PasswordNeeded, Do: "give it"}, "give it", "after the copy, run phxsql account reset"},
	} {
		verifyAll(t, func(a *assessment) { a.accountFinding(c.Finding) }, []scenario{
			{want: c.Name + ":changes", mentions: c.replicating},
			{want: c.Name + ":changes", mentions: c.copyOnly, copyOnly: true},
		})
	}
}

func TestAssessMariaDBWriters(t *testing.T) {
	const version = "10.11.6-MariaDB"
	verifyAll(t, func(a *assessment) { a.mariaDBWritable() }, []scenario{
		{version: version, source: "read_only=ON"},
		{version: version, source: "read_only=NO_LOCK"},
		{version: version, source: "read_only=OFF", want: problem.SourceWritable + ":stops"},
		{version: version, source: "read_only=OFF", filter: filter.Filter{Include: []string{"shop"}}, want: problem.SourceWritable + ":changes"},
	})
	events := []catalog.EventStatus{{Schema: "shop", Name: "e", Status: "ENABLED"}}
	for _, c := range []struct {
		replicates bool
		scenario
	}{
		{false, scenario{source: "event_scheduler=OFF"}},
		{false, scenario{source: "event_scheduler=ON", want: "read_only_exempt:stops", mentions: "event shop.e"}},
		{false, scenario{source: "wsrep_on=ON", want: "read_only_exempt:stops", mentions: "Galera"}},
		{true, scenario{want: "read_only_exempt:stops", mentions: "replication from"}},
	} {
		c.version = version
		c.verify(t, func(a *assessment) { a.exemptWriters(nil, events, c.replicates) })
	}
	a := assessment{source: &Source{variables: parseVariables("hostname=DB1")}}
	for account, want := range map[string]bool{"root@::1": true, "root@db1": true, "root@%": false, "admin@localhost": false} {
		if got := a.onlyLocalRoot([]string{"root@localhost", account}); got != want {
			t.Errorf("%s counts as the local root: %t", account, got)
		}
	}
}

func TestAssessMariaDBDifferences(t *testing.T) {
	const version, usual = "11.8.2-MariaDB", "collation_server=utf8mb4_general_ci "
	verifyAll(t, (*assessment).mariaDBOptions, []scenario{
		{version: version, source: usual + "old_mode=UTF8_IS_UTF8MB3"},
		{version: version, source: usual + "innodb_snapshot_isolation=ON", want: "mariadb_settings:changes"},
		{version: version, source: usual + "innodb_snapshot_isolation=ON max_statement_time=5", want: "mariadb_settings:stops"},
		{version: version, source: usual + "sql_mode=EMPTY_STRING_IS_NULL", cluster: "sql_mode=TIME_TRUNCATE_FRACTIONAL", want: "mariadb_settings:stops"},
		{version: version, source: usual + "wait_timeout=60", cluster: "wait_timeout=28800", want: "options:changes"},
	})
	const plain = "CREATE TABLE `t` (\n  `id` int(11) NOT NULL\n) ENGINE=InnoDB"
	verifyAll(t, func(a *assessment) { a.mariaDBChanges(a.objects) }, []scenario{
		{version: version, source: "innodb_encrypt_tables=OFF", objects: []Object{shopObject(catalog.Table, "t", plain)}},
		{version: version, source: "innodb_encrypt_tables=FORCE", want: "encryption:stops"},
		{version: version, objects: []Object{shopObject(catalog.Table, "t", plain+" WITH SYSTEM VERSIONING")}, want: "system_versioning:stops"},
	})
}
