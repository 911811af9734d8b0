package main

import (
	"cmp"
	"context"
	_ "embed"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/quantile"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var rehearse = flag.Bool("rehearse", false, "rehearse upgrades with the applications; see 'make rehearsal-apps'")

func TestMain(m *testing.M) {
	flag.Parse()
	if *rehearse {
		fixture.Main(m)
	}
	os.Exit(m.Run())
}

//go:embed planted.sql
var plantedSchema string

// plant is a statement that behaves differently on stock MySQL 9.7.4 than on 8.4.2 and 8.0.33.
type plant struct {
	kind api.RehearsalDifferenceKind
	mark string // a part of its fingerprint
	text string
	args []any // with arguments, the driver prepares the statement
}

var plants = []plant{
	{api.DiffersInError, "select library", "SELECT library FROM item WHERE id = 1", nil},
	{api.DiffersInError, "set external", "UPDATE item SET external = 2 WHERE id = ?", []any{2}},
	{api.DiffersInError, "md5 ( id )", "SELECT MD5(id) FROM item WHERE id = ?", []any{1}},
	{api.DiffersInError, "innodb_log_file_size", "SELECT @@innodb_log_file_size", nil},
	{api.DiffersInResult, "collation", "SELECT COLLATION(MD5(name)) FROM item WHERE id = 1", nil},
	{api.DiffersInResult, "timediff", "SELECT TIMEDIFF(sold, DATE(sold)) FROM item WHERE name = ?", []any{"n1"}},
	{api.DiffersInResult, "addtime", "SELECT ADDTIME(opens, sold) FROM item WHERE id = 1", nil},
	{api.DiffersInResult, "lpad", "SELECT LPAD(id, 5, '') FROM item WHERE id = 1", nil},
	{api.DiffersInWarning, "dayname", "SELECT id FROM item WHERE id = 1 AND DAYNAME(sold) = 3", nil},
	{api.DiffersInPlan, "opens in", "SELECT name FROM item WHERE opens IN (5.5, NULL, 5.5)", nil},
}

// rounding differs because the source server of the import has another div_precision_increment.
var rounding = plant{api.DiffersInResult, "id / ?", "SELECT id / 3 FROM item WHERE id = 1", nil}

// site is a cluster with WordPress and Django as its clients.
type site struct {
	t            *testing.T
	ctx          context.Context
	cluster      *drill.Cluster
	applications []application
}

func newSite(t *testing.T) *site {
	if !*rehearse {
		testenv.RunBy(t, "rehearsal-apps")
	}
	s, dir := &site{t: t, ctx: fixture.Timeout(t, 20*time.Minute)}, t.TempDir()
	all, err := fetchApplications(s.ctx, cmp.Or(*packages, dir), filepath.Join(dir, "scripts"))
	fixture.NoError(t, err)
	s.applications = all[:2]
	return s
}

// schema returns the statements that create the applications' data, without the large blog.
func (s *site) schema() []string {
	blog, err := files.ReadFile("blog.sql")
	fixture.NoError(s.t, err)
	small, _, _ := strings.Cut(string(blog), "CREATE DATABASE large_blog")
	return strings.Split(strings.TrimSpace(small+plantedSchema), "\n")
}

func (s *site) installWordPress(addr string) {
	_, err := s.applications[0].run(s.ctx, addr, "setup")
	fixture.NoError(s.t, err)
}

// startOn84 starts the site on MySQL 8.4, and returns the arguments that rehearse that build and the default one.
func (s *site) startOn84() (same, later []string) {
	earlier := mysqltest.Series(s.t, "8.4")
	extra := fmt.Sprintf("basedir = %q\n%s", earlier.Basedir, fixture.LongLease)
	s.cluster = fixture.StartWithEngine(s.t, drill.Options{Extra: extra, Split: true, SkipTimeZones: true}, earlier)
	fixture.MustRun(s.t, s.ctx, s.cluster, "config", "set", "audit.enabled", "false") // a consistency check would distort the latencies
	fixture.NoError(s.t, s.cluster.Exec(s.ctx, s.schema()...))
	s.installWordPress(fixture.Master(s.t, s.cluster, s.ctx).RW)
	fixture.AwaitEqualData(s.t, s.cluster, s.ctx)
	return []string{"--engine", earlier.Basedir}, []string{"--engine", cmp.Or(fixture.Engine.Root, fixture.Engine.Basedir)}
}

// rehearse runs both applications during a rehearsal. Django keeps adding comments that its other requests
// read. Each planted statement is executed only once, in a transaction, on one of the given ports.
func (s *site) rehearse(args []string, exitCode int, planted []plant, ports ...string) api.RehearsalReport {
	r := fixture.StartRehearsal(s.t, s.ctx, s.cluster, args...)
	var clients sync.WaitGroup
	for i, a := range s.applications {
		clients.Go(func() {
			if _, err := a.run(s.ctx, ports[i%len(ports)], "15"); err != nil {
				s.t.Error(err)
			}
		})
	}
	for i, p := range planted {
		s.execute(ports[i%len(ports)], p)
	}
	clients.Wait()
	fixture.MustRun(s.t, s.ctx, s.cluster, "engine", "rehearse", "stop")
	text, err := s.cluster.Run(s.ctx, "engine", "rehearse", "report")
	s.t.Logf("%s\n%v", text, err)
	report := r.Result(exitCode).Report
	for _, mark := range []string{"sql_calc_found_rows", "from comment"} {
		if found := find(report, mark); found.Depth != api.DepthCompared {
			s.t.Errorf("the results of %q were not compared: %+v", mark, found)
		}
	}
	return report
}

func (s *site) execute(addr string, p plant) {
	conn, err := fixture.OpenAs(s.t, addr, user, password).Conn(s.ctx)
	fixture.NoError(s.t, err)
	defer conn.Close()
	for _, step := range []plant{{text: "USE planted"}, {text: "BEGIN"}, p, {text: "COMMIT"}} {
		if _, err := conn.ExecContext(s.ctx, step.text, step.args...); err != nil {
			s.t.Fatalf("%s: %v", step.text, err)
		}
	}
}

func find(report api.RehearsalReport, mark string) api.RehearsedStatement {
	for _, st := range report.Statements {
		if strings.Contains(st.Text, mark) {
			return st
		}
	}
	return api.RehearsedStatement{}
}

// requireOnly checks that the report has the planted differences. An application's own statement may only be
// slower, and only because of another plan.
func (s *site) requireOnly(report api.RehearsalReport, planted []plant) {
	for _, p := range planted {
		found := find(report, p.mark)
		if !slices.ContainsFunc(found.Differences, func(d api.RehearsalDifference) bool { return d.Kind == p.kind }) {
			s.t.Errorf("%s: no difference of the kind %s: %+v", p.text, p.kind, found)
		}
	}
	for _, st := range report.Statements {
		switch {
		case len(st.Differences) == 0, st.Schema == "planted":
		case len(st.Differences) == 1 && st.Differences[0].Kind == api.DiffersInTime && st.OtherPlan != nil:
			s.t.Logf("%s is slower with another plan: %+v", st.Text, *st.OtherPlan)
		default:
			s.t.Errorf("an application's statement differs: %+v", st)
		}
	}
}

// TestRehearseUpgrade rehearses the default MySQL on a cluster of 8.4, and as a control 8.4 itself.
func TestRehearseUpgrade(t *testing.T) {
	s := newSite(t)
	same, later := s.startOn84()
	nodes := s.cluster.Nodes
	ports := []string{nodes[0].Split, nodes[1].RW, nodes[2].RW, nodes[2].RO} // the UPDATE is the second plant
	s.requireOnly(s.rehearse(later, 4, plants, ports...), plants)
	s.rehearse(later, 0, nil, ports...) // the applications alone pass
	if control := s.rehearse(same, 0, plants, ports...); control.Different.Statements > 0 {
		t.Errorf("the same build has %d differences", control.Different.Statements)
	}
}

// TestRehearseImport compares MySQL 8.0 with the cluster that imports it.
func TestRehearseImport(t *testing.T) {
	s := newSite(t)
	source := mysqltest.Start(t, mysqltest.Options{
		Template: mysqltest.Template{Engine: mysqltest.Series(t, "8.0")}, TCP: true,
		Args: []string{"--server-id=77", "--log-bin=source", "--character-set-server=utf8mb4", "--collation-server=utf8mb4_0900_ai_ci"},
	})
	source.Exec(t, append(s.schema(), "CREATE USER mover IDENTIFIED BY 'Source-12345'", "GRANT ALL ON *.* TO mover")...)
	s.installWordPress(source.Addr)
	s.cluster = fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease})
	fixture.ImportPassword(s.cluster, "Source-12345")
	fixture.MustRun(t, s.ctx, s.cluster, "import", "--source", "mover@"+source.Addr)
	source.Exec(t, "SET GLOBAL div_precision_increment = 6")
	planted := append(slices.Clone(plants), rounding)
	s.requireOnly(s.rehearse(nil, 4, planted, s.cluster.Nodes[0].RW), planted)
}

// TestRehearsalLatency prints the latencies of one client at a time, in alternating slices without and with a
// rehearsal. The candidate shares the machine with the cluster and the clients.
func TestRehearsalLatency(t *testing.T) {
	s := newSite(t)
	_, later := s.startOn84()
	addr := fixture.Master(t, s.cluster, s.ctx).RW
	s.latencies(addr) // warm up the caches
	var without, with [][]float64
	for round := range *rounds {
		if round%2 == 0 {
			without = append(without, s.latencies(addr))
		}
		r := fixture.StartRehearsal(t, s.ctx, s.cluster, later...)
		with = append(with, s.latencies(addr))
		r.AwaitCompared(s.ctx, "from post", 1)
		fixture.MustRun(t, s.ctx, s.cluster, "engine", "rehearse", "stop")
		if round%2 == 1 {
			without = append(without, s.latencies(addr))
		}
	}
	fmt.Println("| request | ms without a rehearsal | ms with one | ratio [range] |")
	fmt.Println("| --- | --- | --- | --- |")
	for i, name := range []string{s.applications[0].name, s.applications[1].name, "point select, median", "point select, p99"} {
		var before, after, ratios []float64
		for round := range with {
			before, after = append(before, without[round][i]), append(after, with[round][i])
			ratios = append(ratios, with[round][i]/without[round][i])
		}
		fmt.Printf("| %s | %.3f | %.3f | %.2f [%.2f-%.2f] |\n", name, quantile.Median(before), quantile.Median(after),
			quantile.Median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
}

// latencies returns the mean time of each application's requests, and the median and the 99th percentile of a
// point select, in milliseconds.
func (s *site) latencies(addr string) (ms []float64) {
	for _, a := range s.applications {
		out, err := a.run(s.ctx, addr, fmt.Sprint(slice.Seconds()))
		fixture.NoError(s.t, err)
		requests, err := strconv.ParseFloat(string(out), 64)
		fixture.NoError(s.t, err)
		ms = append(ms, 1000*slice.Seconds()/requests)
	}
	db := fixture.OpenAs(s.t, addr, user, password)
	defer db.Close()
	var selects []float64
	for end := time.Now().Add(*slice); time.Now().Before(end); {
		var title string
		began := time.Now()
		fixture.NoError(s.t, db.QueryRow(fmt.Sprint("SELECT title FROM blog.post WHERE id = ", len(selects)%2500+1)).Scan(&title))
		selects = append(selects, 1000*time.Since(began).Seconds())
	}
	slices.Sort(selects)
	return append(ms, selects[len(selects)/2], selects[len(selects)*99/100])
}
