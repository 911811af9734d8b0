package agent

import (
	"context"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/clients/clientlog"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/freshness"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/replication/relay/source"
)

// countersTimeout is the timeout of the query for mysqld's status counters. If the query times out,
// the scrape omits those counters.
const countersTimeout = time.Second

// nodeMetrics collects the metrics that are not part of the node's status: disks, clients and
// statements.
type nodeMetrics struct {
	dropped     func() map[clientlog.Name]uint64
	disks       map[string]string // directory of each disk, by metric label
	clients     func() proxy.Stats
	split       func() map[uint64]uint64
	readers     func() []api.KeptReader
	rules       func() map[string]api.RuleCounts
	source      func() source.Stats
	inspections func() uint64
	requests    func() map[string]uint64 // to the backup target, by kind
	workload    func(sendMetric)
	counters    func(ctx context.Context, names ...string) (map[string]float64, error)
	telemetry.Descriptions
}

// sendMetric adds one value to a scrape.
type sendMetric = func(name string, kind prometheus.ValueType, v float64, labels ...string)

// serverCounters maps metrics to mysqld's status variables.
var serverCounters = []struct {
	metric, name string
	kind         prometheus.ValueType
}{
	{"phxsql_mysql_queries_total", "Questions", prometheus.CounterValue},
	{"phxsql_mysql_slow_queries_total", "Slow_queries", prometheus.CounterValue},
	{"phxsql_mysql_threads_running", "Threads_running", prometheus.GaugeValue},
	{"phxsql_mysql_row_lock_waits_total", "Innodb_row_lock_waits", prometheus.CounterValue},
	{"phxsql_mysql_aborted_clients_total", "Aborted_clients", prometheus.CounterValue},
	{"phxsql_mysql_failed_logins_total", "Aborted_connects", prometheus.CounterValue},
}

// gatherer returns a registry that contains these metrics.
func (m *nodeMetrics) gatherer() prometheus.Gatherer {
	m.Descriptions = telemetry.Descriptions{}
	for _, d := range []struct {
		name, help string
		labels     []string
	}{
		{"phxsql_disk_free_bytes", "Free space on the disk that holds the node's log or mysqld's data.", []string{"disk"}},
		{"phxsql_disk_size_bytes", "Size of the disk that holds the node's log or mysqld's data.", []string{"disk"}},
		{"phxsql_clients", "Current client sessions.", []string{"port"}},
		{"phxsql_clients_waiting", "Clients currently waiting for a master or a server.", []string{"port"}},
		{"phxsql_client_connections_total", "Client connections.", []string{"port"}},
		{"phxsql_client_logins_total", "Client logins through this node, by outcome.", []string{"port", "result"}},
		{"phxsql_client_login_failures_total", "Refused and failed logins through this node, by cause.", []string{"port", "cause"}},
		{"phxsql_client_errors_total", "Clients that were refused or disconnected.", []string{"port", "error"}},
		{"phxsql_protocol_errors_total", "Sessions that were closed because the proxy did not understand the server's response.", []string{"port"}},
		{"phxsql_sessions_migrated_total", "Sessions of this node's clients that continued on another master.", nil},
		{"phxsql_sessions_deferred", "Idle sessions of this node's clients that have not connected to the new master yet.", nil},
		{"phxsql_transactions_replayed_total", "Open transactions of this node's clients that continued on another master.", nil},
		{"phxsql_transactions_not_replayed_total", "Open transactions of this node's clients that a change of master rolled back.", []string{"reason"}},
		{"phxsql_sessions_kept_locks_total", "Sessions of this node's clients whose named locks moved to another master.", nil},
		{"phxsql_sessions_not_migrated_total", "Sessions of this node's clients that were closed because they could not migrate.", []string{"reason"}},
		{"phxsql_client_bytes_total", "Bytes received from and sent to clients.", []string{"port", "direction"}},
		{"phxsql_read_port_staleness_seconds", "Upper bound on the age of this node's data.", nil},
		{"phxsql_read_port_forwarding", "1 while the read-only port forwards new sessions to another member.", nil},
		{"phxsql_read_port_forward_failures_total", "Sessions of the read-only port that another member did not accept.", nil},
		{"phxsql_split_reads_total", "Reads on this node's splitting port, by the member that has served them.", []string{"member"}},
		{"phxsql_split_master_reads_total", "Reads on this node's splitting port that the master has run, by reason.", []string{"reason"}},
		{"phxsql_rule_statements_total", "Statements that a rule has matched on this node since its last change, by outcome.", []string{"rule", "outcome"}},
		{"phxsql_recovered_panics_total", "Internal errors that have ended a session or a task instead of the node.", nil},
		{"phxsql_client_log_dropped_total", "Records that the connection log, the slow query log or the access log has dropped.", []string{"log"}},
		{"phxsql_reader_behind_bytes", "Size of the binary log after the position of a registered reader.", []string{"reader"}},
		{"phxsql_reader_reads", "1 while the registered reader is connected to any member.", []string{"reader"}},
		{"phxsql_backup_requests_total", "Requests that this node has sent to the bucket of the backups.", []string{"kind"}},
		{"phxsql_commit_inspections_total", "Number of times that commits have waited while the node queried mysqld about a transaction.", nil},
		{"phxsql_relay_transactions_total", "Transactions that this node has sent to its own mysqld to apply.", nil},
		{"phxsql_relay_batched_transactions_total", "Transactions that this node has sent to its own mysqld in batches of several.", nil},
		{"phxsql_relay_batches_total", "Batches that this node has sent to its own mysqld.", nil},
		{"phxsql_mysql_queries_total", "Statements that mysqld has executed for clients since it started.", nil},
		{"phxsql_mysql_slow_queries_total", "Statements that took longer than long_query_time.", nil},
		{"phxsql_mysql_threads_running", "Sessions currently executing a statement.", nil},
		{"phxsql_mysql_row_lock_waits_total", "Number of times that a statement has waited for a row lock.", nil},
		{"phxsql_mysql_aborted_clients_total", "Sessions that ended without closing the connection properly.", nil},
		{"phxsql_mysql_failed_logins_total", "Failed connection attempts to mysqld, including wrong passwords.", nil},
		{"phxsql_statement_seconds", "Duration of the statements of this node's clients, on whichever server.", nil},
		{"phxsql_statement_errors_total", "Failed statements of this node's clients, by MySQL error code.", []string{"code"}},
		{"phxsql_lock_blockers", "Sessions that the problem writes_blocked names.", nil},
		{"phxsql_mysql_lock_waiting_sessions", "Sessions that are waiting for a lock.", nil},
		{"phxsql_mysql_oldest_transaction_seconds", "Age of the oldest open transaction of a client.", nil},
		{"phxsql_mysql_history_list_length", "Length of InnoDB's history list.", nil},
		{"phxsql_mysql_deadlocks_total", "InnoDB deadlocks since the start of mysqld.", nil},
		{"phxsql_auto_increment_used_ratio", "Largest share of its range that an AUTO_INCREMENT column of the master has used.", nil},
		{"phxsql_machine_load_per_cpu", "Load average of the whole machine, divided by its CPUs.", nil},
		{"phxsql_machine_cpu_pressure_ratio", "Share of the last 10 s in which a thread on the machine waited for a CPU.", nil},
	} {
		m.Descriptions[d.name] = prometheus.NewDesc(d.name, d.help, d.labels, nil)
	}
	r := prometheus.NewRegistry()
	r.MustRegister(m)
	return r
}

// Collect implements prometheus.Collector. It omits values that are unavailable.
func (m *nodeMetrics) Collect(ch chan<- prometheus.Metric) {
	send := func(name string, kind prometheus.ValueType, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(m.Descriptions[name], kind, v, labels...)
	}
	for disk, dir := range m.disks {
		if size, free := datadir.Volume(dir); size > 0 {
			send("phxsql_disk_free_bytes", prometheus.GaugeValue, float64(free), disk)
			send("phxsql_disk_size_bytes", prometheus.GaugeValue, float64(size), disk)
		}
	}
	stats := m.clients()
	for port, s := range map[string]proxy.PortStats{"rw": stats.RW, "ro": stats.RO} {
		send("phxsql_clients", prometheus.GaugeValue, float64(s.Open), port)
		send("phxsql_clients_waiting", prometheus.GaugeValue, float64(s.Waiting), port)
		send("phxsql_client_connections_total", prometheus.CounterValue, float64(s.Accepted), port)
		send("phxsql_client_logins_total", prometheus.CounterValue, float64(s.Logins), port, "ok")
		send("phxsql_client_logins_total", prometheus.CounterValue, float64(s.Denied), port, "refused")
		send("phxsql_client_errors_total", prometheus.CounterValue, float64(s.Refused), port, "refused")
		send("phxsql_client_errors_total", prometheus.CounterValue, float64(s.Cut), port, "cut")
		send("phxsql_protocol_errors_total", prometheus.CounterValue, float64(s.ProtocolErrors), port)
		send("phxsql_client_bytes_total", prometheus.CounterValue, float64(s.FromClient), port, "in")
		send("phxsql_client_bytes_total", prometheus.CounterValue, float64(s.ToClient), port, "out")
		for i, cause := range proxy.Causes {
			send("phxsql_client_login_failures_total", prometheus.CounterValue, float64(s.Failed[i]), port, string(cause))
		}
	}
	collectReadPort(stats.Reads, send)
	m.collectStatements(stats.Statements, ch)
	m.workload(send)
	for member, reads := range m.split() {
		send("phxsql_split_reads_total", prometheus.CounterValue, float64(reads), strconv.FormatUint(member, 10))
	}
	for reason, reads := range stats.MasterReads {
		send("phxsql_split_master_reads_total", prometheus.CounterValue, float64(reads), string(reason))
	}
	send("phxsql_sessions_migrated_total", prometheus.CounterValue, float64(stats.RW.Migrated))
	send("phxsql_sessions_deferred", prometheus.GaugeValue, float64(stats.RW.Deferred))
	send("phxsql_sessions_kept_locks_total", prometheus.CounterValue, float64(stats.Replays.LocksMoved))
	send("phxsql_transactions_replayed_total", prometheus.CounterValue, float64(stats.Replays.Continued))
	for i, reason := range state.ReplayFailures {
		send("phxsql_transactions_not_replayed_total", prometheus.CounterValue, float64(stats.Replays.RolledBack[i]), string(reason))
	}
	for i, reason := range state.Reasons {
		send("phxsql_sessions_not_migrated_total", prometheus.CounterValue, float64(stats.RW.NotMigrated[i]), string(reason))
	}
	for name, c := range m.rules() {
		for outcome, n := range map[string]uint64{"matched": c.Matched, "delayed": c.Delayed, "refused": c.Refused, "ended": c.Ended} {
			send("phxsql_rule_statements_total", prometheus.CounterValue, float64(n), name, outcome)
		}
	}
	send("phxsql_recovered_panics_total", prometheus.CounterValue, float64(panics.Count()))
	for name, n := range m.dropped() {
		send("phxsql_client_log_dropped_total", prometheus.CounterValue, float64(n), string(name))
	}
	for _, r := range m.readers() {
		reads := 0.0
		if r.Connected {
			reads = 1
		}
		send("phxsql_reader_reads", prometheus.GaugeValue, reads, r.Name)
		if r.File != "" {
			send("phxsql_reader_behind_bytes", prometheus.GaugeValue, float64(r.Behind), r.Name)
		}
	}
	for kind, n := range m.requests() {
		send("phxsql_backup_requests_total", prometheus.CounterValue, float64(n), kind)
	}
	send("phxsql_commit_inspections_total", prometheus.CounterValue, float64(m.inspections()))
	sent := m.source()
	send("phxsql_relay_transactions_total", prometheus.CounterValue, float64(sent.Transactions))
	send("phxsql_relay_batched_transactions_total", prometheus.CounterValue, float64(sent.Batched))
	send("phxsql_relay_batches_total", prometheus.CounterValue, float64(sent.Batches))
	ctx, cancel := context.WithTimeout(context.Background(), countersTimeout)
	defer cancel()
	names := make([]string, len(serverCounters))
	for i, c := range serverCounters {
		names[i] = c.name
	}
	values, err := m.counters(ctx, names...)
	if err != nil {
		return
	}
	for _, c := range serverCounters {
		if v, ok := values[c.name]; ok {
			send(c.metric, c.kind, v)
		}
	}
}

// collectReadPort sends the metrics of the read-only port: how stale the local data is, whether
// sessions are forwarded to another member, and how often forwarding has failed.
func collectReadPort(s proxy.ReadStats, send sendMetric) {
	if s.Staleness != freshness.Unknown {
		send("phxsql_read_port_staleness_seconds", prometheus.GaugeValue, s.Staleness.Seconds())
	}
	forwarding := 0.0
	if s.Forwarding {
		forwarding = 1
	}
	send("phxsql_read_port_forwarding", prometheus.GaugeValue, forwarding)
	send("phxsql_read_port_forward_failures_total", prometheus.CounterValue, float64(s.ForwardFailures))
}
