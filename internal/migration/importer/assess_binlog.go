package importer

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/migration/hosting"
)

// binlogOptions reports the options of the source's binary log that affect replication.
func (a *assessment) binlogOptions() {
	v, o := a.source.variables, a.source
	if !o.on("log_bin") {
		a.report.add(Finding{
			Name: "no_binlog", Severity: Blocker, What: "the source server has no binary log to replicate from",
			Do: a.service.EnableBinaryLog() + "; or use --copy-only",
		})
		return
	}
	for _, w := range []struct{ variable, want string }{{"binlog_format", "ROW"}, {"binlog_row_image", "FULL"}, {"binlog_row_value_options", ""}} {
		if have, known := v[w.variable]; known && !strings.EqualFold(have, w.want) {
			a.report.add(Finding{
				Name: w.variable, Severity: Blocker,
				What: fmt.Sprintf("%s is %q on the source server and must be %q", w.variable, have, w.want),
				Do:   a.service.Set(w.variable, "'"+w.want+"'") + "; open sessions keep the previous value until they reconnect",
			})
		}
	}
	if v["gtid_mode"] != "ON" {
		a.report.add(Finding{
			Name: "no_gtids", Severity: Note, What: "gtid_mode is " + v["gtid_mode"] + ", so replication uses file and position",
			Do: "no action is needed; if the source server fails over, abort and repeat the import",
		})
	}
}

// binlogFilters adds a finding if the source server has binary log filters, which keep some changes
// out of the binary log. The argument is the result of Source.binlogStatus.
func (a *assessment) binlogFilters(row map[string]string) {
	if row["binlog_do_db"]+row["binlog_ignore_db"] != "" {
		a.report.add(Finding{
			Name: "binlog_filter", Severity: Blocker, What: "the binary log omits some schemas (binlog_do_db, binlog_ignore_db)",
			Do: "remove these options from its my.cnf and restart it",
		})
	}
}

// replicaSource reports the consequences of importing from a server that is a replica.
func (a *assessment) replicaSource() {
	updates := a.source.on("log_slave_updates") || a.source.on("log_replica_updates")
	f := Finding{Name: "replica", Severity: Note, What: "the source server is a replica",
		Do: "stop its replication before 'phxsql import finish', and point applications at the cluster afterward"}
	if !updates {
		f.Severity, f.What = Blocker, "the source server is a replica that does not log replicated changes"
		f.Do = "set log_slave_updates (log_replica_updates since 8.0.26) in its my.cnf and restart it, or import from its source"
	}
	a.report.add(f)
}

// minCopyRate is a conservative estimate of the copy rate, in bytes per second. Even a busy cluster
// copies at least this fast.
const minCopyRate = 5 << 20

// retention checks a source whose system variables determine when its binary log expires.
func (a *assessment) retention() {
	if a.facts.CopyOnly || a.member || (!a.source.on("log_bin") && a.service == hosting.None) {
		return
	}
	kept := time.Duration(a.source.number("binlog_expire_logs_seconds")) * time.Second
	days := a.source.number("expire_logs_days")
	change := a.service.Set("binlog_expire_logs_seconds", strconv.Itoa(int(a.advisedRetention()/time.Second)))
	if kept == 0 && (days > 0 || (a.source.Version.Before(8, 0, 0) && a.service != hosting.Azure)) {
		kept = time.Duration(days) * 24 * time.Hour
		change = a.service.Set("expire_logs_days", strconv.Itoa(int(a.advisedRetention()/(24*time.Hour))+1))
	}
	if kept > 0 || a.service == hosting.Azure { // elsewhere, 0 means no expiry
		a.requireRetention(kept, change)
	}
}

// amazonRetention checks the setting "binlog retention hours" of RDS and Aurora, which ignore the
// system variables. Without the setting, RDS keeps nothing, and Aurora promises nothing.
func (a *assessment) amazonRetention(kept time.Duration) {
	hours := int(a.advisedRetention() / time.Hour)
	if a.service == hosting.RDS {
		hours = min(hours, 168) // the maximum
	}
	a.requireRetention(kept, fmt.Sprintf("CALL mysql.rds_set_configuration('binlog retention hours', %d)", hours))
}

// copyTime is a conservative estimate of the time until replication begins.
func (a *assessment) copyTime() time.Duration {
	return time.Duration(a.report.Bytes/minCopyRate)*time.Second + time.Hour
}

func (a *assessment) advisedRetention() time.Duration {
	if a.service != hosting.None { // a service purges promptly, so leave time to resolve a paused import
		return max(2*a.copyTime(), 7*24*time.Hour)
	}
	return 2 * a.copyTime()
}

// requireRetention compares the time for which the binary log is kept with the duration of the copy.
func (a *assessment) requireRetention(kept time.Duration, change string) {
	if kept >= a.copyTime() {
		return
	}
	what := fmt.Sprintf("the source server keeps its binary log for %v", kept)
	if kept == 0 {
		what = string(a.service) + " may purge the binary log as soon as it has no use for it"
	}
	a.report.add(Finding{
		Name: "binlog_expires", Severity: Blocker, What: fmt.Sprintf("%s, and the copy may take %v", what, a.copyTime().Round(time.Minute)),
		Do: change + " until the cut-over",
	})
}
