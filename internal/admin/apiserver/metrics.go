package apiserver

import (
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// statusMetrics converts the node's status to metrics at each scrape, so that the metrics always
// agree with the status.
type statusMetrics struct {
	status func(context.Context) (api.Status, error)
	telemetry.Descriptions
}

var states = []api.State{api.StateBlank, api.StateJoining, api.StateRemoved, api.StateWitness, api.StateStarting, api.StateVerifying,
	api.StateFollower, api.StatePromoting, api.StateMaster, api.StateDemoting, api.StateFaulty, api.StateUnknown}

// newStatusMetrics returns a gatherer for the status metrics. The gatherer has its own registry, so
// that the status metrics exist even if the node has registered no other metrics.
func newStatusMetrics(status func(context.Context) (api.Status, error)) prometheus.Gatherer {
	m := &statusMetrics{status: status, Descriptions: telemetry.Descriptions{}}
	for _, d := range []struct {
		name, help string
		labels     []string
	}{
		{"phxsql_node_state", "1 for the current state of this node, 0 for the other states.", []string{"state"}},
		{"phxsql_node_master", "1 while this node accepts writes.", nil},
		{"phxsql_node_epoch", "Latest epoch known to this node; it increases with every new master.", nil},
		{"phxsql_node_problems", "Number of problems that this node reports for itself.", nil},
		{"phxsql_cluster_problems", "Number of cluster problems, as seen by this node.", nil},
		{"phxsql_problem_info", "Constant 1; the label names a problem of this node, or of the cluster as seen by this node.", []string{"problem"}},
		{"phxsql_lease_remaining_seconds", "Remaining time of this node's lease; 0 if it holds none.", nil},
		{"phxsql_log_first_instance", "Oldest instance retained in the log.", nil},
		{"phxsql_log_chosen_instance", "Latest log instance known to be chosen.", nil},
		{"phxsql_log_applied_instance", "Log instance up to which mysqld has applied all transactions.", nil},
		{"phxsql_log_size_bytes", "Size of the log on disk.", nil},
		{"phxsql_log_limit_bytes", "Effective limit of the log, from log.limit and the volume.", nil},
		{"phxsql_log_retained_seconds", "Age of the oldest transaction in the log; absent if there is none.", nil},
		{"phxsql_engine_running", "1 while mysqld is running.", nil},
		{"phxsql_engine_lag_transactions", "Transactions that are chosen but not yet applied by mysqld.", nil},
		{"phxsql_engine_lag_seconds", "Replication lag: age of the oldest transaction that is chosen but not yet applied.", nil},
		{"phxsql_failover_estimate_seconds", "Estimated time without writes if the master were lost now.", nil},
		{"phxsql_failover_estimate_complete", "0 if part of the failover time is unknown, so that the estimate is a lower bound.", nil},
		{"phxsql_engine_lag_cause_info", "Constant 1; the label names what this member's backlog consists of, or waits for.", []string{"cause"}},
		{"phxsql_failover_cause_info", "Constant 1; the labels name what a failover would wait for.", []string{"cause", "statement", "table"}},
		{"phxsql_failover_cause_progress_ratio", "Progress of the statement or transaction that a failover would wait for, from 0 to 1.", nil},
		{"phxsql_outage_seconds", "Time since any member last accepted writes; absent while one does.", nil},
		{"phxsql_keyless_tables", "Large tables with neither a primary key nor a unique key on NOT NULL columns.", nil},
		{"phxsql_flow_lag_seconds", "On the master: replication lag of the best failover candidate.", nil},
		{"phxsql_flow_rate_bytes", "On the master: flow control limit in bytes per second; 0 means no limit.", nil},
		{"phxsql_flow_waited_seconds_total", "Time for which flow control has delayed log entries on this node.", nil},
		{"phxsql_repaired_rows_total", "Rows that this node has repaired from the master.", nil},
		{"phxsql_commit_latency_seconds", "On the master: 95th percentile of the last second's waits for a quorum; absent without commits.", nil},
		{"phxsql_follow_leader", "1 while this node leads a cluster that imports or is a standby, and therefore has no master.", nil},
		{"phxsql_follow_connected", "1 while this node replicates from the source server of an import.", nil},
		{"phxsql_follow_lag_seconds", "Replication lag of this node's data behind the source server of an import.", nil},
		{"phxsql_follow_differences", "Table chunks in which this node has found rows that differ from the source server.", nil},
		{"phxsql_backup_age_seconds", "Age of the newest point in time that can be restored; +Inf if there is none, absent without a target.", nil},
		{"phxsql_backup_restorable", "1 if backups are running, their end can be restored and the last test restore did not fail.", nil},
		{"phxsql_backup_tried_age_seconds", "Time since the last successful test restore; absent before the first one.", nil},
		{"phxsql_encrypted", "1 if this node encrypts its data at rest, and its last check has found nothing in plain text.", nil},
		{"phxsql_certificate_expiry_timestamp_seconds", "Expiry time of this node's peer certificate, in seconds since the Unix epoch.", nil},
		{"phxsql_tls_expiry_timestamp_seconds", "Expiry time of the certificates in use, in seconds since the Unix epoch.", []string{"use"}},
		{"phxsql_client_path_up", "0 while new clients of the port cannot connect, according to this node's tests.", []string{"port"}},
		{"phxsql_client_path_failure_info", "Constant 1; the label names why new clients of the port cannot connect.", []string{"port", "cause"}},
		{"phxsql_connections_used", "Client connections of a port, or of mysqld.", []string{"scope"}},
		{"phxsql_connections_limit", "Limit on the client connections of a port, or of mysqld.", []string{"scope"}},
		{"phxsql_files_used", "Open file descriptors of the node or of mysqld.", []string{"process"}},
		{"phxsql_files_limit", "Limit on the file descriptors of the node or of mysqld.", []string{"process"}},
		{"phxsql_virtual_ip_held", "1 while this node holds the virtual IP; absent if there is none.", nil},
		{"phxsql_member_clock_offset_seconds", "How far the member's clock is ahead of the majority's; absent if unknown.", []string{"member", "name"}},
		{"phxsql_member_up", "1 while this node has had recent contact with the member.", []string{"member", "name"}},
	} {
		m.Descriptions[d.name] = prometheus.NewDesc(d.name, d.help, d.labels, nil)
	}
	r := prometheus.NewRegistry()
	r.MustRegister(m)
	return r
}

// Collect converts the node's status to metrics. If the node does not respond in time, the metrics
// are absent, which an alert can detect.
func (m *statusMetrics) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	st, err := m.status(ctx)
	if err != nil {
		return
	}
	gauge := func(name string, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(m.Descriptions[name], prometheus.GaugeValue, v, labels...)
	}
	gauge("phxsql_cluster_problems", float64(len(st.Problems)))
	failoverMetrics(st, gauge)
	if st.VirtualIP != nil {
		gauge("phxsql_virtual_ip_held", boolToFloat(st.VirtualIP.Holder == st.Self))
	}
	if at := st.LatestRestorePoint(); !at.IsZero() {
		gauge("phxsql_backup_age_seconds", max(0, st.Time.Sub(at).Seconds()))
	}
	if restorable, known := st.BackupRestorable(); restorable {
		gauge("phxsql_backup_restorable", 1)
	} else if known {
		gauge("phxsql_backup_restorable", 0)
		if st.LatestRestorePoint().IsZero() {
			gauge("phxsql_backup_age_seconds", math.Inf(1))
		}
	}
	if at := st.LastTrialRestore(); !at.IsZero() {
		gauge("phxsql_backup_tried_age_seconds", max(0, st.Time.Sub(at).Seconds()))
	}
	for _, s := range st.Members {
		gauge("phxsql_member_up", boolToFloat(s.Alive), strconv.FormatUint(uint64(s.ID), 10), s.Name)
		if s.Alive && s.ClockOffset != nil {
			gauge("phxsql_member_clock_offset_seconds", time.Duration(*s.ClockOffset).Seconds(), strconv.FormatUint(uint64(s.ID), 10), s.Name)
		}
		if s.ID == st.Self {
			selfMetrics(s, gauge)
			clientMetrics(s, gauge)
			problemMetrics(slices.Concat(st.Problems, s.Problems), gauge)
			m.collectTotals(s, ch)
			logExtent(s.Log, st.Time, gauge)
		}
	}
}

// collectTotals sends the counters in a member's status.
func (m *statusMetrics) collectTotals(s api.MemberStatus, ch chan<- prometheus.Metric) {
	var waited, repaired float64
	if s.Flow != nil {
		waited = time.Duration(s.Flow.Waited).Seconds()
	}
	if s.Repaired != nil {
		repaired = float64(s.Repaired.Rows)
	}
	ch <- prometheus.MustNewConstMetric(m.Descriptions["phxsql_flow_waited_seconds_total"], prometheus.CounterValue, waited)
	ch <- prometheus.MustNewConstMetric(m.Descriptions["phxsql_repaired_rows_total"], prometheus.CounterValue, repaired)
}

// problemMetrics sends one series for each name, which can occur several times.
func problemMetrics(problems []api.Problem, gauge func(name string, v float64, labels ...string)) {
	sent := map[string]bool{}
	for _, p := range problems {
		if !sent[p.Name] {
			gauge("phxsql_problem_info", 1, p.Name)
		}
		sent[p.Name] = true
	}
}

func logExtent(l api.Log, now time.Time, gauge func(name string, v float64, labels ...string)) {
	if l.Limit > 0 {
		gauge("phxsql_log_limit_bytes", float64(l.Limit))
	}
	if !l.Since.IsZero() {
		gauge("phxsql_log_retained_seconds", max(0, now.Sub(l.Since).Seconds()))
	}
}

func selfMetrics(s api.MemberStatus, gauge func(name string, v float64, labels ...string)) {
	for _, state := range states {
		gauge("phxsql_node_state", boolToFloat(s.State == state), string(state))
	}
	gauge("phxsql_node_master", boolToFloat(s.Master))
	gauge("phxsql_node_epoch", float64(s.Epoch))
	gauge("phxsql_node_problems", float64(len(s.Problems)))
	gauge("phxsql_lease_remaining_seconds", time.Duration(s.Lease.Remaining).Seconds())
	gauge("phxsql_log_first_instance", float64(s.Log.First))
	gauge("phxsql_log_chosen_instance", float64(s.Log.Chosen))
	gauge("phxsql_log_applied_instance", float64(s.Log.Applied))
	gauge("phxsql_log_size_bytes", float64(s.Log.Bytes))
	gauge("phxsql_engine_running", boolToFloat(s.Engine.State == "running"))
	gauge("phxsql_engine_lag_transactions", float64(s.LagTransactions))
	flow := api.Flow{}
	if s.Flow != nil {
		flow = *s.Flow
	}
	gauge("phxsql_flow_lag_seconds", time.Duration(flow.Lag).Seconds())
	gauge("phxsql_flow_rate_bytes", float64(flow.Rate))
	if s.Commit > 0 {
		gauge("phxsql_commit_latency_seconds", time.Duration(s.Commit).Seconds())
	}
	follow := api.FollowStatus{}
	if s.Follow != nil {
		follow = *s.Follow
	}
	gauge("phxsql_follow_leader", boolToFloat(follow.Leading))
	gauge("phxsql_follow_connected", boolToFloat(follow.Connected))
	gauge("phxsql_follow_lag_seconds", time.Duration(follow.Lag).Seconds())
	differences := 0
	if follow.Compared != nil {
		differences = len(follow.Compared.Differ)
	}
	gauge("phxsql_follow_differences", float64(differences))
	gauge("phxsql_encrypted", boolToFloat(s.Encryption != nil && s.Encryption.State == api.EncryptionComplete))
	gauge("phxsql_certificate_expiry_timestamp_seconds", float64(s.CertificateExpires.Unix()))
	gauge("phxsql_engine_lag_seconds", time.Duration(s.LagSeconds).Seconds())
}

func boolToFloat(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
