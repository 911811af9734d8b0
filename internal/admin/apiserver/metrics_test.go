package apiserver

import (
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestStatusIsExportedAsMetrics(t *testing.T) {
	n := &fakeNode{status: api.Status{Self: 2, Problems: []api.Problem{{Name: "x"}}, Members: []api.MemberStatus{
		{ID: 1, Name: "a"},
		{ID: 2, Name: "b", Alive: true, State: api.StateMaster, Master: true, Epoch: 4,
			Lease: api.Lease{Holder: 2, Remaining: api.Seconds(800 * time.Millisecond)},
			Log:   api.Log{First: 1, Chosen: 90, Applied: 88, Bytes: 4096}, LagTransactions: 2, LagSeconds: api.Seconds(1500 * time.Millisecond),
			Engine: api.Engine{State: "running"}, Commit: api.Seconds(2 * time.Millisecond)},
	}}}
	s := newServer(n, Options{})
	got := serveRequest(s, "GET", "/metrics", "").Body.String()
	for _, want := range []string{
		`phxsql_node_state{state="master"} 1`, `phxsql_node_state{state="follower"} 0`, "phxsql_node_master 1", "phxsql_node_epoch 4",
		"phxsql_lease_remaining_seconds 0.8", "phxsql_log_chosen_instance 90", "phxsql_log_applied_instance 88", "phxsql_log_size_bytes 4096",
		"phxsql_engine_lag_transactions 2", "phxsql_engine_lag_seconds 1.5", "phxsql_engine_running 1", "phxsql_cluster_problems 1",
		`phxsql_member_up{member="1",name="a"} 0`, `phxsql_member_up{member="2",name="b"} 1`, "phxsql_commit_latency_seconds 0.002",
	} {
		if !strings.Contains(got, "\n"+want+"\n") {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
	n.err = errors.New("stuck")
	if rec := serveRequest(s, "GET", "/metrics", ""); rec.Code != 200 || strings.Contains(rec.Body.String(), "phxsql_") {
		t.Errorf("a node that does not answer: %d %s", rec.Code, rec.Body)
	}
}

func TestProblemsOfTheNodeAndTheClusterAreNamedOnce(t *testing.T) {
	n := &fakeNode{status: api.Status{Self: 2, Problems: []api.Problem{{Name: "no_master"}}, Members: []api.MemberStatus{
		{ID: 1, Problems: []api.Problem{{Name: "disk_low"}}},
		{ID: 2, Problems: []api.Problem{{Name: "options_differ"}, {Name: "options_differ"}}, Notices: []api.Problem{{Name: "backups_off"}}},
	}}}
	body := serveRequest(newServer(n, Options{}), "GET", "/metrics", "").Body.String()
	got := strings.Join(regexp.MustCompile(`(?m)^phxsql_problem_info.*`).FindAllString(body, -1), "; ")
	if want := `phxsql_problem_info{problem="no_master"} 1; phxsql_problem_info{problem="options_differ"} 1`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTotalsAreCounters(t *testing.T) {
	n := &fakeNode{status: api.Status{Self: 2, Members: []api.MemberStatus{
		{ID: 2, Flow: &api.Flow{Waited: api.Seconds(3 * time.Second)}, Repaired: &api.Repaired{Rows: 7}},
	}}}
	got := serveRequest(newServer(n, Options{}), "GET", "/metrics", "").Body.String()
	for _, want := range []string{
		"# TYPE phxsql_flow_waited_seconds_total counter", "phxsql_flow_waited_seconds_total 3",
		"# TYPE phxsql_repaired_rows_total counter", "phxsql_repaired_rows_total 7",
	} {
		if !strings.Contains(got, "\n"+want+"\n") {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
}

func TestFailoverEstimateIsExportedAsMetrics(t *testing.T) {
	op := &api.Operation{Kind: "ALTER TABLE", Statement: "ALTER TABLE t FORCE", Table: "d.t", Progress: new(0.25)}
	n := &fakeNode{status: api.Status{
		Self:     2,
		Members:  []api.MemberStatus{{ID: 2, Backlog: &api.Backlog{Cause: api.CauseStatement, Operation: op}}},
		Failover: &api.Failover{Cause: api.CauseStatement, Member: 2, Estimate: &api.Estimate{Seconds: api.Seconds(time.Minute)}},
	}}
	got := serveRequest(newServer(n, Options{}), "GET", "/metrics", "").Body.String()
	for _, want := range []string{
		"phxsql_failover_estimate_seconds 60", "phxsql_failover_estimate_complete 0", "phxsql_failover_cause_progress_ratio 0.25",
		`phxsql_failover_cause_info{cause="statement",statement="ALTER TABLE",table="d.t"} 1`, "phxsql_keyless_tables 0",
		`phxsql_engine_lag_cause_info{cause="statement"} 1`,
	} {
		if !strings.Contains(got, "\n"+want+"\n") {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
}

// Every metric has its row in docs/reference/metrics.md.
func TestMetricsAreDocumented(t *testing.T) {
	doc, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	src, err := os.ReadFile("metrics.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`\{"(phxsql_\w+)"`).FindAllStringSubmatch(string(src), -1) {
		if !strings.Contains(string(doc), "| `"+m[1]+"`") {
			t.Errorf("%s has no row in docs/reference/metrics.md", m[1])
		}
	}
}

// The alert rules and the dashboard use only metrics that exist.
func TestAlertsAndDashboardUseDocumentedMetrics(t *testing.T) {
	doc, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"phxsql.rules.yml", "phxsql.dashboard.json"} {
		text, err := os.ReadFile("../../../packaging/monitoring/" + file)
		if err != nil {
			t.Fatal(err)
		}
		names := regexp.MustCompile(`phxsql_\w+`).FindAllString(string(text), -1)
		if len(names) == 0 {
			t.Errorf("%s uses no metrics", file)
		}
		for _, name := range names {
			if !strings.Contains(string(doc), "`"+name+"` ") && !strings.Contains(string(doc), "`"+name+"`, ") {
				t.Errorf("%s uses %s, which docs/reference/metrics.md does not have", file, name)
			}
		}
	}
}
