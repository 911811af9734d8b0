package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// sessionOptions are server options that affect the sessions of applications. The import compares
// them between the source and the cluster, in addition to the options that must be equal on all
// members (see mysqld.CommonOption).
var sessionOptions = strings.Fields(`
	information_schema_stats_expiry innodb_lock_wait_timeout interactive_timeout lc_messages lock_wait_timeout max_execution_time max_join_size
	max_prepared_stmt_count max_user_connections net_read_timeout net_write_timeout wait_timeout`)

// sessionDefaults are the system variables that affect query results, but have no startup option.
// Their defaults can be changed only with SET GLOBAL, which lasts until the next restart, or with
// SET PERSIST.
var sessionDefaults = strings.Fields("foreign_key_checks sql_auto_is_null sql_safe_updates sql_select_limit unique_checks")

// sessions compares the defaults that a new session gets on the source and in the cluster. It
// compares the variables in sessionDefaults. It also warns if the source overrides the character
// set that its clients request.
func (c *checker) sessions(ctx context.Context) error {
	var differ []string
	for _, name := range sessionDefaults {
		if theirs, ours := c.source.variables[name], c.variables[name]; ours != "" && theirs != ours {
			differ = append(differ, fmt.Sprintf("SET SESSION %s = %s", name, theirs))
		}
	}
	c.report.addFor(differ, Finding{Name: "session_defaults", Severity: c.severityOfDifference(), ChangesSetting: true,
		What: "sessions begin with different values on the source server",
		Do:   "if applications depend on them, let them run these statements, or put them into mysqld.init_connect with 'phxsql config set'"})
	charset, err := endpoint.LoginCharset(ctx, c.source.config)
	if err == nil && charset != endpoint.Charset {
		c.report.add(Finding{Name: "forced_character_set", Severity: stopsUnless(c.variables["init_connect"] != ""), ChangesSetting: true,
			What: "the source server gives sessions the character set " + charset + " regardless of what the client requests, and the cluster does not",
			Do:   "configure the applications for " + charset + ", or: phxsql config set mysqld.init_connect 'SET NAMES " + charset + "'"})
	}
	return err
}

// zoneOffsets describes a server's time_zone and its system time zone in a form that can be
// compared between servers. Each result holds the local times of two fixed instants, one in January
// and one in July. Zone names cannot be compared: CST is the abbreviation of several zones, and
// +00:00 equals UTC.
func zoneOffsets(ctx context.Context, server table.Queryer) (sessions, system string, err error) {
	const times = "CONCAT(CONVERT_TZ('2025-01-15 12:00', '+00:00', %[1]s), CONVERT_TZ('2025-07-15 12:00', '+00:00', %[1]s))"
	rows, err := table.Strings(ctx, server, "SELECT "+fmt.Sprintf(times, "@@GLOBAL.time_zone")+", "+fmt.Sprintf(times, "'SYSTEM'"))
	if err != nil {
		return "", "", err
	}
	return rows[0][0], rows[0][1], nil
}

// TimeZoneSetting is the name of the finding about the time zone. It is also the key of the time
// zone in the map that Settings returns.
const TimeZoneSetting = "time_zone"

// Settings returns a server's values of the global settings that Check compares, by name. The
// values are normalized, so that equivalent settings are equal across MySQL releases.
func Settings(ctx context.Context, server table.Queryer) (map[string]string, error) {
	variables, err := variablesOf(ctx, server)
	if err != nil {
		return nil, err
	}
	settings := map[string]string{}
	for name, value := range variables {
		if name = cmp.Or(renamedOptions[name], name); isCompared(name) || slices.Contains(sessionDefaults, name) || name == SecureTransport {
			settings[name] = strings.ToLower(currentValue(name, value))
		}
	}
	settings[TimeZoneSetting], _, err = zoneOffsets(ctx, server)
	return settings, err
}

// timeZones compares the time zones in which sessions and scheduled events run.
func (c *checker) timeZones(ctx context.Context) error {
	if c.target == nil {
		return nil
	}
	theirs, theirSystem, err := zoneOffsets(ctx, c.conn)
	if err != nil {
		return err
	}
	ours, ourSystem, err := zoneOffsets(ctx, c.target.db)
	if err != nil {
		return err
	}
	c.compareZones(zones{theirs, theirSystem}, zones{ours, ourSystem})
	return nil
}
