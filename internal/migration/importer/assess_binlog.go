package importer

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// binlogOptions reports the options of the source's binary log that affect replication.
func (a *assessment) binlogOptions() {
	v, o := a.source.variables, a.source
	if !o.on("log_bin") {
		a.report.add(Finding{
			Name: "no_binlog", Severity: Blocker, What: "the source server has no binary log to replicate from",
			Do: "set log_bin and a server_id in its my.cnf and restart it; or use --copy-only",
		})
		return
	}
	for _, w := range []struct{ variable, want, do string }{
		{"binlog_format", "ROW", "SET GLOBAL binlog_format = 'ROW'; open sessions keep the previous value until they reconnect"},
		{"binlog_row_image", "FULL", "SET GLOBAL binlog_row_image = 'FULL'; open sessions keep the previous value until they reconnect"},
		{"binlog_row_value_options", "", "SET GLOBAL binlog_row_value_options = ''; open sessions keep the previous value until they reconnect"},
	} {
		if have, known := v[w.variable]; known && !strings.EqualFold(have, w.want) {
			a.report.add(Finding{
				Name: w.variable, Severity: Blocker,
				What: fmt.Sprintf("%s is %q on the source server and must be %q", w.variable, have, w.want), Do: w.do,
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

// retention compares the binary log retention with the estimated duration of the copy.
func (a *assessment) retention() {
	if a.facts.CopyOnly || a.member || !a.source.on("log_bin") {
		return
	}
	retention := time.Duration(a.source.number("binlog_expire_logs_seconds")) * time.Second
	days := a.source.number("expire_logs_days")
	inDays := (retention == 0 && days > 0) || a.source.Version.Before(8, 0, 0)
	if inDays {
		retention = time.Duration(days) * 24 * time.Hour
	}
	need := time.Duration(a.report.Bytes/minCopyRate)*time.Second + time.Hour
	if retention == 0 || retention >= need {
		return // 0 means no expiry
	}
	change := "binlog_expire_logs_seconds = " + strconv.Itoa(int(2*need/time.Second))
	if inDays {
		change = "expire_logs_days = " + strconv.Itoa(int(2*need/(24*time.Hour))+1)
	}
	a.report.add(Finding{
		Name: "binlog_expires", Severity: Blocker,
		What: fmt.Sprintf("the source server keeps its binary log for %v, and the copy may take %v", retention, need.Round(time.Minute)),
		Do:   "SET GLOBAL " + change + " until the cut-over",
	})
}
