package agent

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/proxy"
)

// collectStatements sends the durations and the errors of the clients' statements.
func (m *nodeMetrics) collectStatements(s proxy.StatementStats, ch chan<- prometheus.Metric) {
	var count uint64
	buckets := map[float64]uint64{}
	for i, n := range s.Latency {
		count += n
		if i < len(proxy.LatencyBounds) {
			buckets[proxy.LatencyBounds[i]] = count
		}
	}
	ch <- prometheus.MustNewConstHistogram(m.Descriptions["phxsql_statement_seconds"], count, s.Seconds, buckets)
	failures := m.Descriptions["phxsql_statement_errors_total"]
	ch <- prometheus.MustNewConstMetric(failures, prometheus.CounterValue, float64(s.Errors[0]), "other")
	for code, n := range s.Errors {
		if code != 0 {
			ch <- prometheus.MustNewConstMetric(failures, prometheus.CounterValue, float64(n), strconv.Itoa(int(code)))
		}
	}
}

// collectWorkload sends what can keep statements from finishing: locks, old transactions, exhausted keys and a busy machine.
func (a *Agent) collectWorkload(send sendMetric) {
	if load, deadlocks := a.activity.ServerLoad(); load != nil {
		send("phxsql_lock_blockers", prometheus.GaugeValue, float64(len(a.activity.Problems())))
		send("phxsql_mysql_lock_waiting_sessions", prometheus.GaugeValue, float64(load.Waiting))
		send("phxsql_mysql_history_list_length", prometheus.GaugeValue, float64(load.HistoryLength))
		send("phxsql_mysql_deadlocks_total", prometheus.CounterValue, float64(deadlocks))
		if load.OldestTransaction != nil {
			send("phxsql_mysql_oldest_transaction_seconds", prometheus.GaugeValue, float64(*load.OldestTransaction))
		}
	}
	if used, ok := a.counters.Highest(); ok && a.gateOpen() {
		send("phxsql_auto_increment_used_ratio", prometheus.GaugeValue, used)
	}
	machine := proc.MachineLoad()
	if machine.CPUs > 0 {
		send("phxsql_machine_load_per_cpu", prometheus.GaugeValue, machine.Average/float64(machine.CPUs))
	}
	if machine.HasPressure {
		send("phxsql_machine_cpu_pressure_ratio", prometheus.GaugeValue, machine.Pressure)
	}
}
