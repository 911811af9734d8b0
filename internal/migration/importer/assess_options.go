package importer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// ignoredOptions are the server options that are not compared, because they do not affect query
// results or are checked separately.
var ignoredOptions = []string{
	"innodb_page_size", "max_allowed_packet", "innodb_native_foreign_keys", "restrict_fk_on_non_standard_key",
	"default_table_encryption", "innodb_default_row_format", "lower_case_table_names", "sql_generate_invisible_primary_key",
}

// renamedOptions maps the names of variables in MySQL 5.7 to their current names. Some releases
// have a variable under both names.
var renamedOptions = map[string]string{"tx_isolation": "transaction_isolation", "tx_read_only": "transaction_read_only"}

// isCompared reports whether assessment.options compares the server option with the given name.
func isCompared(name string) bool {
	_, common := mysqld.CommonOption(name)
	return (common || slices.Contains(sessionOptions, name)) && !slices.Contains(ignoredOptions, name)
}

// options compares the source's and the cluster's values of the server options that affect query
// results.
func (a *assessment) options() {
	if a.variables == nil {
		return
	}
	var differ, tokens []string
	values := map[string]string{}
	for name, theirs := range a.source.variables {
		name = cmp.Or(renamedOptions[name], name)
		ours, known := a.variables[name]
		if !isCompared(name) || !known || sameValue(name, theirs, ours) {
			continue
		}
		if slices.Contains(mysqld.TokenOptions(), name) {
			tokens = append(tokens, name)
		}
		differ = append(differ, fmt.Sprintf("%s: %q on the source server, %q in the cluster", name, theirs, ours))
		values[name] = currentValue(name, theirs)
	}
	if a.requiresTLS && !a.facts.RequiresTLS {
		differ = append(differ, SecureTransport+`: "ON" on the source server, "OFF" in the cluster`)
		values[SecureTransport] = "ON"
	}
	a.report.addFor(slices.Compact(slices.Sorted(slices.Values(differ))), a.optionsFinding(values))
	slices.Sort(tokens)
	a.report.addFor(tokens, Finding{Name: "fulltext_options", Severity: Warning,
		What: "options that decide which words a FULLTEXT index holds; a member that builds the index with different values finds different rows",
		Do:   "they take effect only when a server restarts: set them, and before the copy follow 'phxsql status' until it no longer reports options_differ"})
	a.maxAllowedPacket()
	a.generatedKeys()
	if a.variables["local_infile"] == "OFF" {
		a.report.add(Finding{Name: "local_infile", Severity: Blocker, ChangesSetting: true,
			What: "the cluster does not allow LOAD DATA LOCAL, with which rows are copied",
			Do:   "phxsql config set mysqld.local_infile ON"})
	}
}

// optionsFinding describes the options that differ, given their values on the source.
func (a *assessment) optionsFinding(values map[string]string) Finding {
	var set []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		set = append(set, "mysqld."+name+" "+display.ShellWord(values[name]))
	}
	f := Finding{
		Name: AcceptOptions, Severity: Warning, ChangesSetting: true, What: "options that change what statements store or return, or when they time out",
		Do: "if applications depend on them: phxsql config set " + strings.Join(set, " "),
	}
	others := a.adopt(values)
	if len(a.report.Adopted) > 0 {
		f.What += "; the import itself sets " + strings.Join(slices.Sorted(maps.Keys(a.report.Adopted)), ", ")
	}
	stops := func(name string) bool {
		return IsDecisive(name, values[name]) && (a.source.Beside == nil || !slices.Contains(definitionDefaults, name))
	}
	if slices.ContainsFunc(others, stops) {
		f.Severity = a.severityOfDifference()
		f.Do = "set them, or accept the difference: phxsql config set " + strings.Join(set, " ")
	}
	return f
}

// removedModes are the SQL modes that MySQL 8.0 removed.
var removedModes = []string{"NO_AUTO_CREATE_USER", "NO_FIELD_OPTIONS", "NO_KEY_OPTIONS", "NO_TABLE_OPTIONS", "DB2", "MAXDB", "MSSQL", "MYSQL323",
	"MYSQL40", "ORACLE", "POSTGRESQL"}

func withoutRemovedModes(name, value string) string {
	if name != "sql_mode" {
		return value
	}
	return strings.Join(slices.DeleteFunc(strings.Split(value, ","), func(m string) bool { return slices.Contains(removedModes, m) }), ",")
}

// currentValue returns the value of an option as current releases spell it.
func currentValue(name, value string) string {
	if value == "utf8" || strings.HasPrefix(value, "utf8_") {
		return "utf8mb3" + strings.TrimPrefix(value, "utf8")
	}
	return withoutRemovedModes(name, value)
}

func sameValue(name, a, b string) bool {
	return strings.EqualFold(currentValue(name, a), currentValue(name, b))
}

// maxAllowedPacket compares the source's and the cluster's max_allowed_packet, which limits the
// size of a value.
func (a *assessment) maxAllowedPacket() {
	theirs := a.source.number("max_allowed_packet")
	if ours := (&Source{variables: a.variables}).number("max_allowed_packet"); theirs > ours {
		a.report.add(Finding{
			Name: "max_allowed_packet", Severity: Warning, ChangesSetting: true,
			What: fmt.Sprintf("max_allowed_packet is %s on the source server and %s in the cluster: larger rows cannot be copied",
				display.Size(theirs), display.Size(ours)),
			Do: fmt.Sprintf("phxsql config set mysqld.max_allowed_packet %d", theirs),
		})
	}
}

// generatedKeys checks sql_generate_invisible_primary_key. If this option is on in the cluster, the
// cluster adds a key column to each copied table that has no primary key. The import cannot avoid
// that, because no client may turn the option off for its session.
func (a *assessment) generatedKeys() {
	const option = "sql_generate_invisible_primary_key"
	var keyless []string
	for _, o := range byKind(a.objects, catalog.Table) {
		if !strings.Contains(o.Text, "\n  PRIMARY KEY (") {
			keyless = append(keyless, o.Schema+"."+o.Name)
		}
	}
	switch theirs, ours := a.source.on(option), a.variables[option] == "ON"; {
	case ours && len(keyless) > 0:
		a.report.addFor(keyless, Finding{Name: "generated_keys", Severity: Blocker, ChangesSetting: true,
			What: "tables without a primary key, to which the cluster would add a column",
			Do:   "until the copy has ended: phxsql config set mysqld." + option + " OFF"})
	case theirs != ours:
		a.report.add(Finding{Name: "generated_keys", Severity: Warning, ChangesSetting: true,
			What: option + " differs, so a new table without a primary key gets other columns in the cluster",
			Do:   a.worded("after the cut-over: phxsql config set mysqld.") + option + " " + cmp.Or(a.source.variables[option], "OFF")})
	}
}

// letterCase compares the source's and the cluster's lower_case_table_names. Any difference can
// stop replication, because the binary log contains table names as clients wrote them.
func (a *assessment) letterCase() {
	theirs, ours := a.source.variables["lower_case_table_names"], a.variables["lower_case_table_names"]
	want := strings.Replace(theirs, "2", "1", 1) // Linux does not support 2
	f := Finding{
		Name: "lower_case_table_names", Severity: Blocker,
		What: fmt.Sprintf("lower_case_table_names is %s on the source server and %s in the cluster: "+
			"a name in another letter case breaks statements and stops replication",
			theirs, ours),
		Do: "create the cluster with engine.options.lower_case_table_names = " + want + " in every node's configuration; it cannot be changed later",
	}
	switch {
	case cmp.Or(ours, "0") == want:
		return
	case ours == "":
		f.Severity, f.What = Warning, "lower_case_table_names is "+theirs+" on the source server, and 0 by default in a cluster"
	case a.facts.CopyOnly && !slices.ContainsFunc(a.objects, func(o Object) bool { return o.Schema+o.Name != strings.ToLower(o.Schema+o.Name) }):
		f.Severity = Warning
	}
	a.report.add(f)
}

// zones holds a server's time zones in the form that zoneOffsets returns.
type zones struct{ sessions, system string }

// zoneName returns the name of the time zone of new sessions, given a server's variables.
func zoneName(variables map[string]string) string {
	if zone := variables["time_zone"]; zone != "SYSTEM" {
		return zone
	}
	return "SYSTEM (" + variables["system_time_zone"] + ")"
}

// compareZones compares the source's time zones with the cluster's.
func (a *assessment) compareZones(theirs, ours zones) {
	f := Finding{
		Name: TimeZoneSetting, Severity: Blocker, ChangesSetting: true,
		What: fmt.Sprintf("the time zone is %s on the source server and %s in the cluster: NOW() and TIMESTAMP columns show different times",
			zoneName(a.source.variables), zoneName(a.variables)),
		Do: "phxsql config set engine.time_zone ZONE, with the zone of the source server's machine, such as Asia/Shanghai",
	}
	switch zone := a.source.variables["time_zone"]; {
	case theirs.sessions != ours.sessions && (zone != "SYSTEM" || theirs.system == ours.system):
		f.Do = "phxsql config set mysqld.default_time_zone=" + display.ShellWord(zone)
	case theirs.sessions != ours.sessions:
	case theirs.system != ours.system && slices.ContainsFunc(a.objects, func(o Object) bool { return o.Kind == catalog.Event && o.TimeZone == "SYSTEM" }):
		f.What = "the machines of the source server and of the cluster have different time zones, which shifts the schedules of events"
	default:
		return
	}
	a.report.add(f)
}
