package libraries

import (
	"bufio"
	"database/sql"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var quartzChanges = flag.Int("quartz-changes", 50, "how often the master changes while Quartz runs")

const quartzJobs = 20

// TestQuartzJobsNeitherStopNorRunTwice runs clustered Quartz schedulers through kills and switchovers.
//
// By default, Quartz acquires triggers without its lock. Its instances then change each other's rows, which prevents
// the replay of some transactions, but they also fire some triggers twice on a stock server. So only a second
// scheduler, with acquireTriggersWithinLock, is checked for repeated firings.
func TestQuartzJobsNeitherStopNorRunTwice(t *testing.T) {
	if *programPattern == "" {
		testenv.RunBy(t, "test-libraries")
	}
	java := languages[slices.IndexFunc(languages, func(l language) bool { return l.dir == "java" })]
	if !matches(t, languagePattern, java.dir) || !matches(t, programPattern, "scheduler/quartz") {
		t.Skip(testenv.OtherSuite + "the flags do not select scheduler/quartz")
	}
	dir := java.build(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	schedulers := []*scheduler{
		{database: "quartz_default"},
		{database: "quartz_within_lock", withinLock: true},
	}
	for _, s := range schedulers {
		s.start(t, c, dir)
	}

	for i := range *quartzChanges {
		fixture.AwaitServing(t, c)
		next := change{kill: i%2 == 0}
		next.replace(t, c, fixture.Master(t, c, fixture.Timeout(t, time.Minute)))
		changed := time.Now()
		for _, s := range schedulers {
			s.awaitAllJobs(t, changed)
		}
		t.Logf("all jobs have fired after change %d, a %s", i+1, next.cause())
	}
	for _, s := range schedulers {
		s.checkFirings(t)
	}
}

// scheduler is a Quartz cluster of two instances, which connect to different nodes.
type scheduler struct {
	database   string
	withinLock bool // the value of acquireTriggersWithinLock
	db         *sql.DB

	mu      sync.Mutex
	firings []firing
}

// firing is one execution of a job.
type firing struct {
	instance  int
	job       string
	scheduled int64 // in milliseconds since 1970
}

// start starts the instances, and waits until both have run a job.
func (s *scheduler) start(t *testing.T, c *drill.Cluster, dir string) {
	fixture.NoError(t, c.Exec(fixture.Timeout(t, time.Minute), "CREATE DATABASE "+s.database))
	s.db = fixture.OpenAs(t, c.Nodes[2].RW, c.User, c.Password)
	s.startInstance(t, c, dir, 0, strconv.Itoa(quartzJobs))
	s.startInstance(t, c, dir, 1)
}

// startInstance starts an instance on the node with the same index, and waits until it has run a job. It ends with the test.
func (s *scheduler) startInstance(t *testing.T, c *drill.Cluster, dir string, index int, extra ...string) {
	name := fmt.Sprintf("%s_%d", s.database, index)
	log, err := os.Create(filepath.Join(dir, name+".log"))
	fixture.NoError(t, err)
	defer log.Close()
	url := fmt.Sprintf("jdbc:mysql://%s/%s", c.Nodes[index].RW, s.database)
	args := []string{"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", ".:lib/*", "QuartzInstance", name, url, strconv.FormatBool(s.withinLock)}
	cmd := exec.CommandContext(t.Context(), "java", append(args, extra...)...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "DB_USER="+c.User, "DB_PASSWORD="+c.Password)
	cmd.Stderr = log
	output, err := cmd.StdoutPipe()
	fixture.NoError(t, err)
	fixture.NoError(t, cmd.Start())
	var reader sync.WaitGroup
	reader.Go(func() { s.record(t, index, output) })
	t.Cleanup(func() {
		reader.Wait()
		cmd.Wait()
	})
	testenv.Eventually(t, "a firing of the instance that writes "+log.Name(), func() bool {
		return slices.ContainsFunc(s.recorded(), func(f firing) bool { return f.instance == index })
	})
}

// record collects the firings of an instance until its output ends.
func (s *scheduler) record(t *testing.T, instance int, output io.Reader) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		f := firing{instance: instance}
		if _, err := fmt.Sscan(lines.Text(), &f.job, &f.scheduled); err != nil {
			t.Errorf("%s: read the firing %q: %v", s.database, lines.Text(), err)
			continue
		}
		s.mu.Lock()
		s.firings = append(s.firings, f)
		s.mu.Unlock()
	}
	if t.Context().Err() == nil {
		t.Errorf("%s: instance %d has exited", s.database, instance)
	}
}

func (s *scheduler) recorded() []firing {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.firings)
}

// awaitAllJobs waits until each job has run a firing that was scheduled after a time. A trigger in the state ERROR ends the test.
func (s *scheduler) awaitAllJobs(t *testing.T, after time.Time) {
	testenv.EventuallyNil(t, "a firing of each job of "+s.database, func() error {
		triggers, err := table.Strings(t.Context(), s.db, "SELECT trigger_name, trigger_state FROM "+s.database+".QRTZ_TRIGGERS")
		if err != nil {
			return err
		}
		if len(triggers) != quartzJobs {
			t.Fatalf("%s has %d triggers instead of %d", s.database, len(triggers), quartzJobs)
		}
		fired := s.jobsFiredAfter(after)
		var late []string
		for _, trigger := range triggers {
			job, state := trigger[0], trigger[1]
			if state == "ERROR" {
				t.Fatalf("%s: the trigger of %s is in the state ERROR, and never fires again", s.database, job)
			}
			if !fired[job] {
				late = append(late, job+" is "+state)
			}
		}
		if late != nil {
			return fmt.Errorf("not fired: %q", late)
		}
		return nil
	})
}

func (s *scheduler) jobsFiredAfter(after time.Time) map[string]bool {
	jobs := map[string]bool{}
	for _, f := range s.recorded() {
		if f.scheduled > after.UnixMilli() {
			jobs[f.job] = true
		}
	}
	return jobs
}

// checkFirings reports the firings that have run more than once.
func (s *scheduler) checkFirings(t *testing.T) {
	firings := s.recorded()
	var byInstance [2]int
	var repeated []firing
	seen := map[firing]bool{}
	for _, f := range firings {
		byInstance[f.instance]++
		key := firing{job: f.job, scheduled: f.scheduled}
		if seen[key] {
			repeated = append(repeated, f)
		}
		seen[key] = true
	}
	t.Logf("%s: the instances have run %d and %d firings, of which %d were repeated", s.database, byInstance[0], byInstance[1], len(repeated))
	if s.withinLock && repeated != nil {
		t.Errorf("%s: these firings have run twice: %+v", s.database, repeated)
	}
}
