package failover

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// A scheduled event starts at most once for each due time, as on one server.
func TestEventsRunOnce(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	s := fixture.Share(t, drill.Options{})
	s.Run("events that the server disables", eventsThatTheServerDisables)
	s.Run("generated schedules", generatedSchedules)
	s.Run("prepared schedules", preparedSchedules)
}

// eventRun is a cluster with a schema for scheduled events.
type eventRun struct {
	*testing.T
	ctx context.Context
	c   *drill.Cluster
}

func newEventRun(t *testing.T, c *drill.Cluster) *eventRun {
	r := &eventRun{t, fixture.Timeout(t, 15*time.Minute), c}
	r.exec("DROP DATABASE IF EXISTS ev", "CREATE DATABASE ev", "CREATE TABLE ev.other (id INT PRIMARY KEY, n INT)",
		"CREATE TABLE ev.runs (id INT PRIMARY KEY AUTO_INCREMENT, name VARCHAR(30), at BIGINT)")
	return r
}

func (r *eventRun) exec(statements ...string) {
	r.Helper()
	fixture.NoError(r.T, r.c.Exec(r.ctx, statements...))
}

func (r *eventRun) run(args ...string) { fixture.MustRun(r.T, r.ctx, r.c, args...) }

func (r *eventRun) master() *drill.Node { return fixture.Master(r.T, r.c, r.ctx) }

// await waits until a query on the master returns the given value.
func (r *eventRun) await(query, want string) {
	r.Helper()
	fixture.NoError(r.T, drill.Eventually(fixture.Timeout(r.T, 2*time.Minute), func() error {
		return fixture.CheckValue(r.c, r.master(), query, want)
	}))
}

func (r *eventRun) awaitStatus(name, want string) {
	r.Helper()
	r.await("SELECT MAX(status) FROM information_schema.events WHERE event_name = '"+name+"'", want)
}

func (r *eventRun) switchover(to *drill.Node) {
	fixture.AwaitServing(r.T, r.c)
	r.run("switchover", "--to", fmt.Sprint(to.ID))
}

// kill kills the master, and returns a time by which it was dead.
func (r *eventRun) kill() time.Time {
	old := r.master()
	fixture.NoError(r.T, old.KillAll())
	dead := time.Now()
	fixture.NoError(r.T, drill.Eventually(r.ctx, func() error { return r.c.MasterBesides(r.ctx, old) }))
	fixture.NoError(r.T, old.Start())
	fixture.AwaitServing(r.T, r.c)
	return dead
}

// execAndAwaitLogged runs statements, and waits until the master has added one of its own.
func (r *eventRun) execAndAwaitLogged(statements ...string) {
	master := r.master()
	db := fixture.OpenSocket(r.T, master)
	const query = "SELECT SUM(variable_value) FROM performance_schema.global_status WHERE variable_name = 'Rpl_semi_sync_source_yes_tx'"
	var before int
	fixture.NoError(r.T, db.QueryRowContext(r.ctx, query).Scan(&before))
	r.exec(statements...)
	testenv.Eventually(r.T, "the master's statement", func() bool {
		var now int
		return db.QueryRowContext(r.ctx, query).Scan(&now) == nil && now > before+len(statements)
	})
}

func recordRun(name string) string {
	return "INSERT INTO ev.runs (name, at) VALUES ('" + name + "', UNIX_TIMESTAMP())"
}

// eventsThatTheServerDisables covers the events about which the commit times say nothing, in a
// cluster without other writes.
func eventsThatTheServerDisables(t *testing.T, c *drill.Cluster) {
	r := newEventRun(t, c)
	first := r.master()
	const runs = "SELECT COALESCE(GROUP_CONCAT(name), 'none') FROM ev.runs"
	r.execAndAwaitLogged("CREATE EVENT ev.again ON SCHEDULE AT NOW() + INTERVAL 1 SECOND ON COMPLETION PRESERVE DO DO 1")
	r.execAndAwaitLogged("CREATE EVENT ev.moved ON SCHEDULE AT '2021-01-01' ON COMPLETION PRESERVE DO " + recordRun("moved"))
	r.exec("ALTER EVENT ev.moved ON SCHEDULE AT '2037-01-01'") // without ENABLE, the event stays disabled
	// This run has written nothing when its master is killed.
	r.execAndAwaitLogged(fmt.Sprintf("CREATE EVENT ev.cut ON SCHEDULE AT NOW() + INTERVAL 1 SECOND DO "+
		"BEGIN IF @@server_id = %d THEN DO SLEEP(1000); END IF; %s; END", first.ID, recordRun("cut")))
	r.kill()
	for _, name := range []string{"again", "moved", "cut"} {
		r.awaitStatus(name, "DISABLED")
	}

	// An event that gets a new schedule runs again, also on the server that has run it before.
	r.run("config", "set", "engine.run_events", "false")
	r.exec("ALTER EVENT ev.again ON SCHEDULE AT NOW() + INTERVAL 1 SECOND ENABLE DO " + recordRun("again"))
	r.switchover(first)
	r.run("config", "set", "engine.run_events", "true")
	r.await(runs, "again")
}

// preparedSchedules prepares and executes statements at different times. One with a schedule
// must be refused, and leave the same schedules on all members.
func preparedSchedules(t *testing.T, c *drill.Cluster) {
	if !fixture.Engine.Version.AtLeast(9, 0) {
		t.Skip(testenv.OtherSuite + "only MySQL 9 can prepare CREATE EVENT")
	}
	r := newEventRun(t, c)
	const later = "SET timestamp = UNIX_TIMESTAMP() + 100, @at = '2036-01-01'"
	r.exec("CREATE EVENT ev.e ON SCHEDULE AT '2037-01-01' DO DO 1")
	conn := holdSession(t, r.ctx, c, r.master().RW)
	forms := map[string]func(text, between string) error{
		"text": func(text, between string) error {
			return table.Exec(r.ctx, conn, `PREPARE s FROM "`+text+`"`, between, "EXECUTE s")
		},
		"binary": func(text, between string) error {
			s, err := conn.PrepareContext(r.ctx, text)
			fixture.NoError(t, err)
			defer s.Close()
			fixture.NoError(t, table.Exec(r.ctx, conn, between))
			_, err = s.ExecContext(r.ctx)
			return err
		},
		"procedure": func(text, between string) error {
			r.exec("DROP PROCEDURE IF EXISTS ev.p", `CREATE PROCEDURE ev.p() BEGIN PREPARE s FROM "`+text+`"; `+between+"; EXECUTE s; END")
			return table.Exec(r.ctx, conn, "CALL ev.p()")
		},
	}
	const schedules = "SELECT GROUP_CONCAT(CONCAT_WS(' ', event_name, execute_at, starts, ends) ORDER BY event_name) FROM information_schema.events"
	for form, execute := range forms {
		for _, schedule := range []string{
			"EVERY 1 DAY", "AT NOW() + INTERVAL 1 DAY", "AT @at", "EVERY 1 DAY STARTS '2021-01-01' ENDS CURRENT_TIMESTAMP + INTERVAL 1 YEAR",
			"AT TIMESTAMP '2035-01-01 00:00:00' + INTERVAL 1 DAY", "EVERY '1:30' HOUR_MINUTE STARTS '2035-01-01'",
		} {
			for _, text := range []string{"CREATE EVENT ev.new ON SCHEDULE " + schedule + " DO DO NOW()", "ALTER EVENT ev.e ON SCHEDULE " + schedule} {
				fixture.NoError(t, table.Exec(r.ctx, conn, "SET timestamp = DEFAULT, @at = '2035-01-01'", "DROP EVENT IF EXISTS ev.new"))
				if err := execute(text, later); !wire.HasCode(err, wire.CodeNotSupported) {
					t.Fatalf("%s, as %s: %v", text, form, err)
				}
				want := fixture.Column(t, r.ctx, c, r.master(), schedules, 0)[0]
				follower := fixture.SomeFollower(t, c)
				testenv.EventuallyNil(t, text, func() error { return fixture.CheckValue(c, follower, schedules, want) })
			}
		}
		if err := execute("ALTER EVENT ev.e COMMENT '"+form+"'", later); err != nil {
			t.Errorf("a statement without a schedule, as %s: %v", form, err)
		}
	}
}

// modelEvent is a generated event, with what one server that never fails would do.
type modelEvent struct {
	name       string
	statements []string
	due        []int64 // the due times, in seconds since 1970
	once       bool
	mustRun    bool     // no fault can have cut off the run of this one-time event
	statuses   []string // the possible final statuses; "" if the event is gone
}

// eventKinds is the number of kinds that generateEvent knows.
const eventKinds = 9

// generateEvent returns an event of the given kind whose first due time, if it has one, is at.
func generateEvent(name string, kind int, at int64, random *rand.Rand) *modelEvent {
	zone := []string{"SYSTEM", "+05:30", "-08:00"}[random.IntN(3)]
	e := &modelEvent{name: name, statuses: []string{"DISABLED"}, statements: []string{"SET time_zone = '" + zone + "'"}}
	const preserve = " ON COMPLETION PRESERVE"
	when := func(seconds int64) string { return fmt.Sprintf("FROM_UNIXTIME(%d)", seconds) }
	create := func(schedule string) {
		// The statement's own time keeps the schedule in the future, however slow the machine is.
		e.statements = append(e.statements, fmt.Sprintf("SET timestamp = LEAST(UNIX_TIMESTAMP(), %d)", at),
			"CREATE EVENT ev."+name+" ON SCHEDULE "+schedule+" DO "+recordRun(name), "SET timestamp = DEFAULT")
	}
	switch kind {
	case 0:
		create("EVERY 1 MINUTE STARTS " + when(at) + " ENDS " + when(at+1))
		e.due, e.statuses = []int64{at}, []string{"", "DISABLED"}
	case 1:
		create("AT " + when(at) + preserve)
		e.due, e.once = []int64{at}, true
	case 2:
		create("AT " + when(at))
		e.due, e.statuses = []int64{at}, []string{"", "DISABLED"} // an event stays if a fault has cut off its run
		e.once = true
	case 3:
		create("AT " + when(at-100) + preserve)
	case 4:
		create("AT '2037-01-01'" + preserve)
		e.statements = append(e.statements, "ALTER EVENT ev."+name+" ON SCHEDULE AT "+when(at-100))
	case 5:
		create("AT " + when(at) + " DISABLE")
	case 6:
		create("EVERY 1 HOUR STARTS " + when(at))
		e.due, e.statuses = []int64{at}, []string{"ENABLED"}
	case 7: // ENDS lies long after the last due time
		create("EVERY 1 DAY STARTS " + when(at-86400) + " ENDS " + when(at+3600) + preserve)
		e.due = []int64{at}
	case 8:
		create("EVERY 1 SECOND STARTS " + when(at) + " ENDS " + when(at+1) + preserve)
		e.due = []int64{at, at + 1}
	}
	return e
}

// check compares the times of an event's runs with the model.
func (e *modelEvent) check(runs []string) error {
	switch {
	case len(runs) > len(e.due):
		return fmt.Errorf("%s has run at %v, but was due at %v: %q", e.name, runs, e.due, e.statements)
	case e.mustRun && len(runs) == 0:
		return fmt.Errorf("%s has not run, although it was due at %v: %q", e.name, e.due, e.statements)
	}
	return nil
}

// generatedSchedules creates events of all kinds that are due around a change of master.
func generatedSchedules(t *testing.T, c *drill.Cluster) {
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	r := newEventRun(t, c)
	// Each fault returns the time after which it has kept no run from committing.
	switchover := func() time.Time {
		r.switchover(fixture.OtherNode(c, r.master()))
		return time.Now()
	}
	paused := func() time.Time {
		r.run("config", "set", "engine.run_events", "false")
		r.await("SELECT @@event_scheduler", "OFF")
		stopped := time.Now()
		r.await(fmt.Sprintf("SELECT UNIX_TIMESTAMP() > %d", stopped.Unix()+1), "1")
		r.exec("REPLACE INTO ev.other VALUES (2, UNIX_TIMESTAMP())")
		switchover()
		r.run("config", "set", "engine.run_events", "true")
		return stopped
	}
	faults := []func() time.Time{r.kill, paused, switchover}
	if testenv.Long() {
		faults = slices.Repeat(faults, 6)
		random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
	}
	var events []*modelEvent
	for round, fault := range faults {
		events = append(events, r.round(round, fault, random)...)
		fixture.NoError(t, drill.Eventually(fixture.Timeout(t, time.Minute), func() error { return r.compare(events, false) }))
	}
	switchover()
	r.await("SELECT @@event_scheduler", "ON")
	fixture.NoError(t, drill.Eventually(fixture.Timeout(t, time.Minute), func() error { return r.compare(events, true) }))
	required := slices.DeleteFunc(slices.Clone(events), func(e *modelEvent) bool { return !e.mustRun })
	t.Logf("%d events in %d rounds, of which %d had to run", len(events), len(faults), len(required))
}

// round creates one event of each kind for each of five seconds, and injects a fault among them.
func (r *eventRun) round(round int, fault func() time.Time, random *rand.Rand) (events []*modelEvent) {
	const seconds = 5
	start := time.Now().Unix() + 2
	var statements []string
	for i := range seconds * eventKinds {
		e := generateEvent(fmt.Sprintf("e%d_%d", round, i), i%eventKinds, start+int64(i/eventKinds), random)
		events, statements = append(events, e), append(statements, e.statements...)
	}
	r.exec(statements...)
	if random.IntN(3) > 0 {
		defer r.keepWriting()()
	}
	r.await(fmt.Sprintf("SELECT UNIX_TIMESTAMP(NOW(3)) > %d + %f", start, 2*random.Float64()), "1")
	harmless := fault()
	r.await(fmt.Sprintf("SELECT UNIX_TIMESTAMP() > %d", start+seconds), "1")
	for _, e := range events {
		e.mustRun = e.once && e.due[0] > harmless.Unix()
	}
	return events
}

// keepWriting commits to another table until stop is called. The commits advance the horizon of the
// events.
func (r *eventRun) keepWriting() (stop func()) {
	ctx, cancel := context.WithCancel(r.ctx)
	var writers sync.WaitGroup
	db := fixture.OpenAs(r.T, fixture.OtherNode(r.c, r.master()).RW, r.c.User, r.c.Password)
	writers.Go(func() {
		for range retry.Every(ctx, 100*time.Millisecond) {
			_, _ = db.ExecContext(ctx, "INSERT INTO ev.other VALUES (1, 0) ON DUPLICATE KEY UPDATE n = n + 1") // a fault may fail it
		}
	})
	return func() {
		cancel()
		writers.Wait()
	}
}

// compare compares the runs with the model, and the statuses if they are final.
func (r *eventRun) compare(events []*modelEvent, final bool) error {
	db, err := r.c.Open(r.master().RW, "ev")
	if err != nil {
		return err
	}
	defer db.Close()
	runs, err := valuesByName(r.ctx, db, "SELECT name, at FROM runs ORDER BY id")
	if err != nil {
		return err
	}
	statuses, err := valuesByName(r.ctx, db, "SELECT event_name, status FROM information_schema.events")
	failures := []error{err}
	for _, e := range events {
		failures = append(failures, e.check(runs[e.name]))
		if status := append(statuses[e.name], "")[0]; final && !slices.Contains(e.statuses, status) {
			failures = append(failures, fmt.Errorf("%s has the status %q, want %q: %q", e.name, status, e.statuses, e.statements))
		}
	}
	return errors.Join(failures...)
}

func valuesByName(ctx context.Context, db *sql.DB, query string) (map[string][]string, error) {
	rows, err := table.Collect(ctx, db, query, nil, func(row *[2]string) []any { return []any{&row[0], &row[1]} })
	values := map[string][]string{}
	for _, row := range rows {
		values[row[0]] = append(values[row[0]], row[1])
	}
	return values, err
}
