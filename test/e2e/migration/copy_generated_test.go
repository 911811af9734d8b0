package migration

import (
	"bytes"
	"database/sql"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/inventory"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var copyRuns = flag.Int("copy-runs", 0, "number of generated copies beside live data; see 'make copy-drill'")

// disturbance is what happens while a copy runs.
type disturbance string

const (
	undisturbed   disturbance = "none"
	interrupted   disturbance = "interrupt"      // SIGINT
	sourceWritten disturbance = "source-write"   // the application that moves was not stopped
	commandKilled disturbance = "kill"           // SIGKILL, and the command is repeated
	killedRemoved disturbance = "kill-and-abort" // SIGKILL, and then 'import abort --remove'
	secondCommand disturbance = "second-command" // another import starts
	masterKilled  disturbance = "master"
)

var disturbances = []disturbance{undisturbed, interrupted, sourceWritten, commandKilled, killedRemoved, secondCommand, masterKilled}

// TestGeneratedCopies copies generated databases into a cluster that another application uses
// throughout. All runs share the cluster and the source servers.
// docs/internals/migration-testing.md describes a run.
func TestGeneratedCopies(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	first := uint64(1)
	runs := 1
	members := 1
	series := []string{"8.0"}
	if *copyRuns > 0 {
		first = *migrationSeed
		runs = *copyRuns
		members = 3
		series = []string{"8.0", "5.7", mariaDBSeries}
	}
	to := fixture.Start(t, drill.Options{Nodes: members, Extra: fixture.LongLease})
	fixture.ImportPassword(to, sourcePassword)
	admin := fixture.OpenAs(t, to.Nodes[0].RW, to.User, to.Password)
	admin.SetMaxIdleConns(0) // a run may kill the master
	var sources []*copySource
	for _, s := range series {
		sources = append(sources, startCopySource(t, s))
	}
	live := startResident(t, to)
	for seed := first; seed < first+uint64(runs); seed++ {
		r := &copyRun{
			to: to, admin: admin, live: live, from: sources[seed%uint64(len(sources))], seed: seed, random: rand.New(rand.NewPCG(seed, 2)),
			schema: fmt.Sprintf("app%dx", seed), disturbance: disturbances[seed%uint64(len(disturbances))],
		}
		began := time.Now()
		passed := t.Run(strconv.FormatUint(seed, 10), r.run)
		if *copyRuns > 0 {
			fmt.Printf("copy %d passed=%t in %v: source=%s disturbance=%s outcome=%s\n",
				seed, passed, time.Since(began).Round(time.Second), r.from.series, r.disturbance, r.outcome)
		}
		if !passed {
			t.Fatalf("repeat with: make drill NAME=copy SEED=%d RUNS=1", seed)
		}
	}
	live.mu.Lock()
	t.Logf("the resident application has %d acknowledged writes; the slowest took %v", len(live.acknowledged), live.longest)
	live.mu.Unlock()
}

// copyRun moves one application.
type copyRun struct {
	t           *testing.T
	to          *drill.Cluster
	admin       *sql.DB
	live        *resident
	from        *copySource
	seed        uint64
	random      *rand.Rand
	schema      string // also the prefix of the application's accounts
	disturbance disturbance
	outcome     string
}

func (r *copyRun) run(t *testing.T) {
	r.t = t
	r.from.createApplication(t, r.schema, r.seed)
	before := r.state()
	r.requireRefused("cluster_in_use|cannot replicate from MariaDB", slices.DeleteFunc(r.args(), func(a string) bool { return a == "--copy-only" })...)
	r.requireRefused("live_privileges", r.command()...)
	if r.random.IntN(2) == 0 {
		_, _ = r.to.Run(t.Context(), r.args("--check")...) // the copy reports the same findings
	}
	r.requireState("after a refusal and a check", before)

	err := r.disturbedCopy()
	r.outcome = "copied"
	if err != nil {
		r.requireExplained(err)
		if r.disturbance == killedRemoved {
			fixture.MustRun(t, t.Context(), r.to, "import", "abort", "--remove")
		}
		if r.disturbance != commandKilled {
			r.requireState("after a failed copy", before)
		}
		r.outcome = "repeated"
		_, err = r.to.Run(t.Context(), r.args()...)
	}
	if err != nil {
		r.requireExplained(err)
		r.requireState("after a refused copy", before)
		r.outcome = "refused: " + lastError(err)
		if !cannotCopy.MatchString(r.outcome) {
			t.Fatal(err)
		}
	} else {
		r.requireCopied(before)
	}
	r.live.verify(t, r.admin)
	r.dropApplication()
}

// command returns the command that copies the application.
func (r *copyRun) command() []string {
	return []string{"import", "--source", moverUser + "@" + r.from.addr, tlsFlag(r.from.series), "--copy-only", "--include", r.schema}
}

// args extends command. It accepts the global privileges of the account that defines the application's objects.
func (r *copyRun) args(more ...string) []string {
	return slices.Concat(r.command(), []string{"--accept", "live_privileges"}, more)
}

// disturbedCopy runs the copy, and disturbs it when the cluster has its first rows.
func (r *copyRun) disturbedCopy() error {
	rate := "256KiB"
	if r.disturbance == secondCommand { // outlast the time for which the second command waits
		rate = "64KiB"
	}
	cmd := exec.CommandContext(r.t.Context(), fixture.Program, r.args("--max-rate", rate, "--config", r.to.Nodes[0].Config())...)
	cmd.Env = append(os.Environ(), r.to.Env...)
	var out bytes.Buffer
	cmd.Stderr = &out
	fixture.NoError(r.t, cmd.Start())
	c := &command{done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.err = cmd.Wait()
	}()
	trigger := "SELECT 1 FROM " + r.schema + ".bulk LIMIT 1"
	if r.disturbance != sourceWritten && r.disturbance != secondCommand && r.random.IntN(3) == 0 { // while objects are created
		trigger = "SHOW DATABASES LIKE '" + r.schema + "'"
	}
	testenv.Eventually(r.t, "the copy to begin", func() bool {
		rows, _ := table.Strings(r.t.Context(), r.admin, trigger) // the table may not exist yet
		return len(rows) > 0 || !c.running()
	})
	if c.running() {
		r.disturb(cmd.Process)
	}
	<-c.done
	if c.err != nil {
		return fmt.Errorf("%w: %s", c.err, &out)
	}
	return nil
}

func (r *copyRun) disturb(command *os.Process) {
	switch r.disturbance {
	case undisturbed:
	case interrupted:
		_ = command.Signal(syscall.SIGINT) // it may have ended
	case commandKilled, killedRemoved:
		_ = command.Kill()
	case sourceWritten:
		mustExec(r.t, r.from.db, "UPDATE "+r.schema+".bulk SET n = n + 1 WHERE id = 1")
	case secondCommand:
		second := [][]string{r.args(), r.args("--check"), {"import", "abort", "--remove"}}[r.random.IntN(3)]
		_, err := r.to.Run(r.t.Context(), second...) // it is refused, or waits for the first one to end
		r.t.Logf("%v: %.100v", second, err)
	case masterKilled:
		r.live.excused.Store(true)
		master := fixture.Master(r.t, r.to, r.t.Context())
		testenv.EventuallyNil(r.t, "a server to kill", master.KillServer)
		testenv.EventuallyNil(r.t, "a new master", func() error { return r.to.Exec(r.t.Context(), "DO 1") })
		fixture.NoError(r.t, r.to.WaitHealthy(fixture.Timeout(r.t, 3*time.Minute)))
		r.live.awaitWrite()
		r.live.excused.Store(false)
	}
}

// requireExplained fails unless the disturbance or the generated data explains a failed copy.
func (r *copyRun) requireExplained(err error) {
	r.t.Helper()
	switch {
	case cannotCopy.MatchString(lastError(err)):
	case r.disturbance == sourceWritten && strings.Contains(err.Error(), "changed during the copy: rows of "+r.schema+".bulk"):
	case r.disturbance == interrupted, r.disturbance == commandKilled, r.disturbance == killedRemoved:
	default:
		r.t.Fatal(err)
	}
}

func (r *copyRun) requireRefused(pattern string, args ...string) {
	r.t.Helper()
	out, err := r.to.Run(r.t.Context(), args...)
	if err == nil || !regexp.MustCompile(pattern).MatchString(lastError(err)) {
		r.t.Fatalf("%v: %v, want %s\n%s", args, err, pattern, out)
	}
}

// state lists the cluster's databases, definitions, rows and accounts. It omits the rows of the
// resident application.
func (r *copyRun) state() inventory.Inventory {
	facts, err := inventory.Take(r.t.Context(), r.admin, inventory.Options{SkipRows: []string{"resident.writes"}},
		inventory.Definitions, inventory.Rows, inventory.Accounts)
	fixture.NoError(r.t, err)
	const logins = "SELECT CONCAT_WS(' ', user, host, SHA2(authentication_string, 256), account_locked) FROM mysql.user " +
		"WHERE user NOT LIKE 'phxsql%'" // each member has its own passwords for these
	for _, query := range []string{"SHOW DATABASES", logins} {
		names, err := table.Values[string](r.t.Context(), r.admin, query)
		fixture.NoError(r.t, err)
		for _, name := range names {
			facts["name "+name] = "exists"
		}
	}
	return facts
}

func (r *copyRun) requireState(when string, want inventory.Inventory) {
	r.t.Helper()
	if err := differences(want, r.state()); err != nil {
		r.t.Fatalf("%s: %v", when, err)
	}
}

// requireCopied compares the application with the source on every member. Nothing else may have
// changed, and a second copy must be refused.
func (r *copyRun) requireCopied(before inventory.Inventory) {
	t := r.t
	after := r.state()
	others := maps.Clone(after)
	maps.DeleteFunc(others, func(name, _ string) bool { return strings.Contains(name, r.schema) })
	if err := differences(before, others); err != nil {
		t.Fatalf("outside the copied database: %v", err)
	}
	want := r.from.facts(t, r.from.db, r.schema)
	r.live.awaitWrite()
	newest := slices.Max(r.live.written())
	for _, n := range r.to.Nodes {
		member := fixture.OpenAs(t, n.RO, r.to.User, r.to.Password)
		testenv.EventuallyNil(t, "the member to catch up", func() error {
			return member.QueryRow("SELECT id FROM resident.writes WHERE id = ?", newest).Scan(new(int64))
		})
		if err := differences(want, r.from.facts(t, member, r.schema)); err != nil {
			t.Fatalf("member %d: %v", n.ID, err)
		}
	}
	r.requireRefused("names_taken", r.args()...)
	fixture.MustRun(t, t.Context(), r.to, "import", "abort", "--remove")
	r.requireState("after the commands were repeated", after)
	r.requireWorking()
}

// requireWorking uses the application's account, whose view and trigger need their definer.
func (r *copyRun) requireWorking() {
	if r.from.series != "8.0" { // the default MySQL series lacks mysql_native_password
		(&mariaDBImport{t: r.t, to: r.to}).resetPassword(r.schema, sourcePassword)
	}
	app := fixture.OpenAs(r.t, r.to.Nodes[0].RW, r.schema, sourcePassword)
	mustExec(r.t, app, "INSERT INTO "+r.schema+".bulk (id) VALUES (-1)", "SELECT * FROM "+r.schema+".total")
}

func (r *copyRun) dropApplication() {
	for _, db := range []*sql.DB{r.admin, r.from.db} {
		mustExec(r.t, db, "DROP DATABASE IF EXISTS "+r.schema, fmt.Sprintf("DROP USER IF EXISTS %s, %[1]s_owner", r.schema))
	}
}
