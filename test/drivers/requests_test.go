package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	runs       = flag.Int("runs", 0, "count the failed requests in this many runs of each event; see 'make failed-requests'")
	onlyEvents = flag.String("events", "", "run only these events, separated by commas")
	program    = flag.String("program", "", "the absolute path of the phxsql program to test, instead of this source tree")
	upgradeTo  = flag.String("upgrade-to", "", "the absolute path of the program that an upgrade installs, instead of a copy of the tested one")
	lease      = flag.Duration("lease", 0, "consensus.lease, for a machine that is too busy for the default")
)

const (
	// usualLifetime is the maximum lifetime of pooled connections that the manual recommends.
	usualLifetime = 10 * time.Minute
	// shortLifetime and longerWait stand for that lifetime and a wait that exceeds it, and save time.
	shortLifetime = 4 * time.Second
	longerWait    = 6 * time.Second
	// openTransactions is the least number of transactions that are open when an event begins.
	openTransactions = 10
)

// patchReleases are two releases of one MySQL series, each of which opens the other's data.
var patchReleases = [2]string{"8.4.0", "8.4.2"}

// event is something that happens to a cluster. Its runs are numbered from 1.
type event struct {
	name string
	do   func(s *shop, run int)
}

// eventGroups lists the events. Those of a group share a cluster and its clients.
var eventGroups = []struct {
	name   string
	open   func(*testing.T) *shop
	events []event
}{
	{"defaults", func(t *testing.T) *shop { return openShop(t, fixture.Engine, usualLifetime) }, []event{
		{"nothing", func(*shop, int) {}},
		{"switchover", func(s *shop, _ int) { s.run("switchover") }},
		{"mysqld-option", (*shop).changeStartupOption},
		{"rolling-restart", func(s *shop, _ int) { s.run("rolling-restart") }},
		{"upgrade", func(s *shop, run int) { s.changeProgram(run) }},
		{"reboot-master", func(s *shop, _ int) { s.reboot(s.master()) }},
		{"reboot-holder", func(s *shop, _ int) { s.reboot(s.holder()) }},
	}},
	{"short lifetime", func(t *testing.T) *shop { return openShop(t, fixture.Engine, shortLifetime) }, []event{
		{"rolling-restart-wait", func(s *shop, _ int) { s.run("rolling-restart", "--drain-wait", longerWait.String()) }},
		{"upgrade-wait", func(s *shop, run int) { s.changeProgram(run, "--drain-wait", longerWait.String()) }},
		{"maintenance-wait", (*shop).maintain},
	}},
	{"patch releases", openShopOnPatchRelease, []event{
		{"mysql-patch", (*shop).changePatchRelease},
	}},
	{"failures", func(t *testing.T) *shop { return openShop(t, fixture.Engine, usualLifetime, viaSurvivor) }, []event{
		{"kill-mysqld", func(s *shop, _ int) { fixture.NoError(s.t, s.master().KillServer()) }},
		{"kill-machine", (*shop).killMachine},
	}},
}

// TestFailedRequests prints how many requests of applications without retries fail in each event. It is a
// measurement: it fails only if an event does, if a request hangs, or if the stored data is wrong.
func TestFailedRequests(t *testing.T) {
	if *runs == 0 {
		testenv.RunBy(t, "failed-requests")
	}
	selected := selectedEvents(t)
	var table strings.Builder
	for _, group := range eventGroups {
		events := slices.DeleteFunc(slices.Clone(group.events), func(e event) bool { return !slices.Contains(selected, e.name) })
		if len(events) == 0 {
			continue
		}
		t.Run(group.name, func(t *testing.T) {
			s := group.open(t)
			s.discardResults() // the start of the clients is no event
			for _, e := range events {
				s.measure(e, &table)
			}
		})
	}
	fmt.Print(tallyHeading, table.String())
}

func selectedEvents(t *testing.T) []string {
	var all []string
	for _, group := range eventGroups {
		for _, e := range group.events {
			all = append(all, e.name)
		}
	}
	if *onlyEvents == "" {
		return all
	}
	names := strings.Split(*onlyEvents, ",")
	for _, name := range names {
		if !slices.Contains(all, name) {
			t.Fatalf("the event %q is not one of %v", name, all)
		}
	}
	return names
}

// measure runs an event repeatedly, and adds its rows to the table, also if a run ends the test.
func (s *shop) measure(e event, table *strings.Builder) {
	tallies := make([]tally, len(s.kinds))
	var rows string
	defer func() { table.WriteString(rows) }()
	for run := 1; run <= *runs; run++ {
		if deadline, ok := s.t.Deadline(); ok && time.Until(deadline) < time.Minute {
			s.t.Fatal("the test's timeout leaves no time for another run")
		}
		s.spareSurvivor()
		s.awaitTransactions(openTransactions)
		s.t.Logf("%s %s, run %d", time.Now().Format(time.TimeOnly), e.name, run)
		e.do(s, run)
		s.settle()
		rows = ""
		for i, kind := range s.kinds {
			s.count(&tallies[i], kind)
			rows += tallies[i].row(e.name, kind)
		}
		s.t.Log("so far:\n" + rows)
	}
}

func startShopCluster(t *testing.T, engine install.Install, program string) *drill.Cluster {
	opt := drill.Options{Program: program, Namespaces: true, Split: true, SkipTimeZones: true}
	if *lease != 0 {
		opt.Extra = fmt.Sprintf("[consensus]\nlease = %q\n", *lease)
	}
	return fixture.StartWithEngine(t, opt, engine)
}

func (s *shop) master() *drill.Node {
	return fixture.Master(s.t, s.Cluster, fixture.Timeout(s.t, time.Minute))
}

// reboot stops a node with SIGTERM, as the init system does, and starts it again.
func (s *shop) reboot(n *drill.Node) {
	fixture.NoError(s.t, n.Stop(s.t.Context()))
	fixture.NoError(s.t, n.Start())
}

// spareSurvivor moves the master role away from the node that must not fail, if there is one.
func (s *shop) spareSurvivor() {
	if slices.Contains(s.kinds, viaSurvivor) && s.master() == s.survivor() {
		makeMaster(s.t, s.Cluster, s.Nodes[0])
		s.settle()
		s.discardResults()
	}
}

// killMachine cuts the master's power, and restores it when another node is the master.
func (s *shop) killMachine(int) {
	n := s.master()
	restore := cutPower(s.t, n)
	testenv.EventuallyNil(s.t, "the failover", func() error { return s.MasterBesides(fixture.Timeout(s.t, 5*time.Second), n) })
	fixture.NoError(s.t, restore())
}

// changeProgram upgrades PhxSQL in odd runs, and returns to the tested program in even ones.
func (s *shop) changeProgram(run int, flags ...string) {
	s.installProgram([]string{fixture.Program, cmp.Or(*upgradeTo, fixture.Program)}[run%2])
	s.run(append([]string{"rolling-restart"}, flags...)...)
	for _, n := range s.Nodes {
		runs, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", n.PID()))
		if runs != s.program {
			s.t.Fatalf("node %d runs %q: %v", n.ID, runs, err)
		}
	}
}

// installProgram replaces the nodes' program file, as a package manager does.
func (s *shop) installProgram(from string) {
	fixture.NoError(s.t, os.WriteFile(s.program+".new", []byte(read(s.t, from)), 0o755))
	fixture.NoError(s.t, os.Rename(s.program+".new", s.program))
}

// maintain takes a node out of service for a reboot. Each run takes the next node.
func (s *shop) maintain(run int) {
	n := s.Nodes[run%len(s.Nodes)]
	s.run("maintenance", "begin", fmt.Sprint(n.ID), "--drain-wait", longerWait.String())
	s.reboot(n)
	s.run("maintenance", "end", fmt.Sprint(n.ID))
}

// changeStartupOption sets an option for which each mysqld must restart.
func (s *shop) changeStartupOption(run int) {
	want := fmt.Sprint(1000 + run)
	master := s.master()
	s.run("config", "set", "mysqld.back_log", want)
	for _, n := range s.Nodes {
		if n != master {
			s.awaitVariable(n, "back_log", want)
		}
	}
	fixture.AwaitServing(s.t, s.Cluster)
	s.run("switchover")
	s.awaitVariable(master, "back_log", want)
}

// awaitVariable waits until a system variable has a value on the node's own server.
func (s *shop) awaitVariable(n *drill.Node, name, want string) {
	db, err := s.Open(n.RO, "")
	fixture.NoError(s.t, err)
	defer db.Close()
	db.SetMaxIdleConns(0)
	testenv.Eventually(s.t, fmt.Sprintf("%s is %s on node %d", name, want, n.ID), func() bool {
		var value string
		err := db.QueryRowContext(s.t.Context(), "SELECT @@"+name).Scan(&value)
		return err == nil && value == want
	})
}

// openShopOnPatchRelease opens a shop whose nodes find MySQL through a symbolic link.
func openShopOnPatchRelease(t *testing.T) *shop {
	first := mysqltest.Release(t, patchReleases[0])
	mysqltest.Release(t, patchReleases[1]) // download it before the measurement
	link := filepath.Join(t.TempDir(), "engine")
	fixture.NoError(t, os.Symlink(first.Basedir, link))
	t.Setenv(install.EnvBasedir, link)
	return openShop(t, first, usualLifetime)
}

// changePatchRelease upgrades MySQL in odd runs, and downgrades it in even ones.
func (s *shop) changePatchRelease(run int) {
	release := patchReleases[run%2]
	link := os.Getenv(install.EnvBasedir)
	fixture.NoError(s.t, os.Symlink(mysqltest.Release(s.t, release).Basedir, link+".new"))
	fixture.NoError(s.t, os.Rename(link+".new", link))
	s.run("engine", "upgrade")
	for _, n := range s.Nodes {
		s.awaitVariable(n, "innodb_version", release)
	}
}
