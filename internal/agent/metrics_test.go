package agent

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/clients/clientlog"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/relay/source"
)

// The metrics for disks, clients and statements must exist and be documented in
// docs/reference/metrics.md. If mysqld does not respond, only the metrics that come from mysqld are
// missing.
func TestNodeMetricsAreExportedAndDocumented(t *testing.T) {
	var down error
	m := &nodeMetrics{
		dropped:     func() map[clientlog.Name]uint64 { return map[clientlog.Name]uint64{clientlog.Access: 1} },
		disks:       map[string]string{"log": t.TempDir()},
		clients:     func() proxy.Stats { return proxy.Stats{RW: proxy.PortStats{Open: 3, Cut: 2}} },
		workload:    func(sendMetric) {},
		split:       func() map[uint64]uint64 { return map[uint64]uint64{2: 5} },
		source:      func() source.Stats { return source.Stats{Transactions: 9, Batched: 8, Batches: 2} },
		readers:     func() []api.KeptReader { return []api.KeptReader{{Name: "cdc", File: "binlog.000001", Behind: 7}} },
		rules:       func() map[string]api.RuleCounts { return map[string]api.RuleCounts{"report": {Matched: 4}} },
		inspections: func() uint64 { return 1 },
		requests:    func() map[string]uint64 { return map[string]uint64{"put": 1} },
		counters: func(_ context.Context, names ...string) (map[string]float64, error) {
			return map[string]float64{names[0]: 70}, down
		},
	}
	g := m.gatherer()
	scrape := func() string {
		t.Helper()
		families, err := g.Gather()
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		for _, f := range families {
			b.WriteString(f.String() + "\n")
		}
		return b.String()
	}
	all := scrape()
	for _, want := range []string{"phxsql_disk_free_bytes", "phxsql_clients\"", "phxsql_client_errors_total",
		"phxsql_reader_behind_bytes", "phxsql_reader_reads", "phxsql_mysql_queries_total", "phxsql_split_reads_total", "phxsql_rule_statements_total"} {
		if !strings.Contains(all, want) {
			t.Errorf("no %s in %s", want, all)
		}
	}
	down = errors.New("stopped")
	if all = scrape(); strings.Contains(all, "phxsql_mysql") || !strings.Contains(all, "phxsql_clients") {
		t.Errorf("with a server that is down: %s", all)
	}
	doc, err := os.ReadFile("../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for name := range m.Descriptions {
		if !regexp.MustCompile("\\| `" + name + "`").Match(doc) {
			t.Errorf("%s has no row in docs/reference/metrics.md", name)
		}
	}
}
