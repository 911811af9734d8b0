package libraries

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// startingRuns is the number of runs that are on their way to their pauses at once. Many more would slow down
// their statements so much that the proxy does not record them.
const startingRuns = 3

// TestServicesNoticeNoChangeOfMaster changes the master before each command of each service and migration, and
// compares the runs with one on a stock server.
func TestServicesNoticeNoChangeOfMaster(t *testing.T) {
	if *programPattern == "" {
		testenv.RunBy(t, "test-libraries")
	}
	selected := func(name string) bool { return matches(t, programPattern, name) }
	if *onlyCalm {
		s := openSuite(t, credentials{"app", rand.Text()}, selectedLanguages(t), selected)
		s.printReferences()
		return
	}
	c := startServiceCluster(t)
	s := openSuite(t, credentials{c.User, c.Password}, selectedLanguages(t), selected)
	s.moveTo(t, c)
	s.playRounds(t, allChanges, s.pauses())
	s.results.require(t, 99)
}

func startServiceCluster(t *testing.T) *drill.Cluster {
	return fixture.Start(t, drill.Options{MaxConnections: 1000, BufferPool: "256MiB", Extra: fixture.LongLease})
}

// suite holds the programs that have a reference, and the results of their pauses.
type suite struct {
	tenants
	services  []*service
	databases []*database
	cluster   *drill.Cluster
	store     store // of the cluster
	results   results
}

// openSuite records the references of the selected programs.
func openSuite(t *testing.T, account credentials, languages []language, selected func(name string) bool) *suite {
	s := &suite{tenants: tenants{certificate: selfSignedCertificate(t)}}
	s.services, s.databases = startServices(t, account, languages, selected)
	if len(s.services) == 0 {
		t.Skipf("no service or migration matches %q", *programPattern)
	}
	stock := startStockServer(t, account, s.databases)
	s.keep(t, "on the stock server", func(x *serviceRun) error { return stock.record(t, x) })
	s.keep(t, "in its second run on the stock server", func(x *serviceRun) error { return x.repeat(t, stock.store, stock.addr) })
	return s
}

// keep calls a function with a new run of each program. An error fails the test, which goes on without that program.
func (s *suite) keep(t *testing.T, where string, run func(*serviceRun) error) {
	s.services = slices.DeleteFunc(s.services, func(p *service) bool {
		err := run(s.newRun(p))
		if err != nil {
			t.Errorf("%s %s: %v", p.name, where, err)
		}
		return err != nil
	})
}

func (s *suite) printReferences() {
	for _, p := range s.services {
		fmt.Printf("%s\n%sresult: %s\n\n", p.name, numbered(p.commands), p.result)
	}
	fmt.Printf("%d programs send %d commands\n", len(s.services), len(s.pauses()))
}

// moveTo creates the databases in a cluster, and checks that each program runs there as on the stock server.
func (s *suite) moveTo(t *testing.T, c *drill.Cluster) {
	s.cluster = c
	s.store = store{fixture.OpenAs(t, c.Nodes[0].RW, c.User, c.Password)}
	for _, d := range s.databases {
		s.store.create(t, d)
	}
	if slices.ContainsFunc(s.databases, func(d *database) bool { return d.data == shop }) {
		s.store.createNeighbor(t)
	}
	s.keep(t, "without a change of master", func(x *serviceRun) error { return x.repeat(t, s.store, c.Nodes[0].RW) })
}

// pause is a command of a program, before which the master changes.
type pause struct {
	*service
	command int // from 1
}

func (p pause) text() string { return p.commands[p.command-1] }

// pauses returns all pauses of all programs.
func (s *suite) pauses() (all []pause) {
	for _, p := range s.services {
		for i := range p.commands {
			all = append(all, pause{p, i + 1})
		}
	}
	return all
}

// playRounds plays pauses with each selected kind of change, and prints the results.
func (s *suite) playRounds(t *testing.T, changes []change, pauses []pause) {
	// Migrations have their own batches, because Flyway's commands depend on the user variables of all sessions.
	migrations := filter(pauses, func(p pause) bool { return p.kind == kindMigration })
	others := filter(pauses, func(p pause) bool { return p.kind != kindMigration })
	for _, c := range selectedChanges(t, changes) {
		t.Run(c.String(), func(t *testing.T) {
			if c.duringDDL {
				s.play(t, c, filter(migrations, pause.interruptible))
				return
			}
			s.play(t, c, others)
			s.play(t, c, migrations)
		})
	}
	s.results.print()
	fixture.RequireConverged(t, s.cluster)
}

func filter(pauses []pause, keep func(pause) bool) []pause {
	return slices.DeleteFunc(slices.Clone(pauses), func(p pause) bool { return !keep(p) })
}

// play divides pauses into batches of about the same size, and changes the master once for each batch.
func (s *suite) play(t *testing.T, c change, pauses []pause) {
	for batches := (len(pauses) + *batchSize - 1) / *batchSize; batches > 0; batches-- {
		size := len(pauses) / batches
		s.playBatch(t, c, pauses[:size])
		pauses = pauses[size:]
	}
}

func (s *suite) playBatch(t *testing.T, c change, pauses []pause) {
	began := time.Now()
	resume := make(chan struct{})
	var runs []*serviceRun
	for _, p := range pauses {
		x := s.newRun(p.service)
		x.relay.pauseAt = p.command
		x.relay.resume = resume
		runs = append(runs, x)
	}
	s.store.prepare(t, runs)
	others := startWriters(t, s.store, runs)
	master := s.awaitHealthy(t)
	startUntilPaused(t, runs, c.clientNodes(s.cluster, master))
	others.writeDuringPause(t)

	s.awaitHealthy(t) // a follower that lags would prolong the change
	changed := time.Now()
	if c.duringDDL {
		blockDDL(t, master, len(runs), func() { close(resume) })
		c.replace(t, s.cluster, master)
	} else {
		c.replace(t, s.cluster, master)
		others.competeForIDs(t)
		close(resume)
	}
	for _, x := range runs {
		x.finish()
	}
	others.finish(t)

	harm, err := api.ListInterruptedSessions.Call(t.Context(), s.cluster.API(), api.HarmQuery{Last: time.Since(changed)})
	fixture.NoError(t, err)
	s.store.collect(t, runs)
	for _, x := range runs {
		s.results.add(x.service, c, x.judge(t, harm))
	}
	t.Logf("%d pauses up to %s took %.0f s", len(runs), runs[len(runs)-1].name, time.Since(began).Seconds())
}

// awaitHealthy waits until all members have caught up, and returns the master.
func (s *suite) awaitHealthy(t *testing.T) *drill.Node {
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.NoError(t, s.cluster.WaitHealthy(ctx))
	return fixture.Master(t, s.cluster, ctx)
}

// startUntilPaused spreads runs over nodes, and waits until all have paused.
func startUntilPaused(t *testing.T, runs []*serviceRun, nodes []*drill.Node) {
	for i, x := range runs {
		if i >= startingRuns {
			runs[i-startingRuns].awaitPause(t)
		}
		x.start(t, nodes[i%len(nodes)].RW)
	}
	for _, x := range runs {
		x.awaitPause(t)
	}
}

// judge compares a run with its reference, and explains it unless it has continued.
func (x *serviceRun) judge(t *testing.T, harm api.Harm) verdict {
	if err := x.check(x.relay.pauseAt, x.told, x.stored); err != nil {
		t.Errorf("WRONG %s\n%v", x.explain(harm), err)
		return verdictWrong
	}
	if x.told.word == "done" {
		return verdictContinued
	}
	t.Logf("failed %s", x.explain(harm))
	for _, session := range harm.Harmed {
		if x.relay.connectedFrom(session.Client) && strings.Contains(session.Reason, " later (snapshot):") {
			return verdictOvertaken
		}
	}
	return verdictFailed
}

// explain describes the pause, the errors that followed, and what the proxy reports about the run's sessions.
func (x *serviceRun) explain(harm api.Harm) string {
	number := x.relay.pauseAt
	sent := x.relay.sent()
	lines := []string{fmt.Sprintf("%s, paused before command %d: %s", x.name, number, abbreviate(sent[number-1], 160))}
	for i := number; i < len(sent); i++ {
		if strings.Contains(sent[i], errorMark) {
			lines = append(lines, fmt.Sprintf("command %d: %s", i+1, abbreviate(sent[i], 160)))
		}
	}
	if x.told.word != "done" {
		lines = append(lines, fmt.Sprintf("application: %.400s", x.told.detail))
	}
	for _, session := range harm.Harmed {
		if x.relay.connectedFrom(session.Client) {
			lines = append(lines, "proxy: "+session.Reason)
		}
	}
	return strings.Join(lines, "\n")
}
