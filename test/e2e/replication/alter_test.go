package replication

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	alterFaultCount = flag.Int("alter-faults", 0, "number of faults in TestAlterFaults; without it, 40 in the long suite")
	alterDisks      = flag.Bool("alter-disks", false, "add power cuts to TestAlterFaults; needs root and /dev/fuse")
)

// alterPhase is the phase of a concurrent ALTER TABLE in which a fault is injected.
type alterPhase string

const (
	phaseAnnounced  alterPhase = "announced"  // the master is executing the ALTER TABLE, and followers may be starting it
	phaseRunning    alterPhase = "running"    // a follower has started
	phaseHeld       alterPhase = "held"       // a follower has finished before the master
	phaseCommitting alterPhase = "committing" // within milliseconds of the master's commit
	phaseReleased   alterPhase = "released"   // the master has committed, and a reader delays a follower's commit
	phaseCommitted  alterPhase = "committed"  // a follower has just committed
)

var alterPhases = []alterPhase{phaseAnnounced, phaseRunning, phaseHeld, phaseCommitting, phaseReleased, phaseCommitted}

// alterRig runs generated ALTER TABLE statements on one cluster. The master's result is the
// reference, because the master's mysqld executes the client's statement like a standalone server.
// All members must end up with the master's table definitions and rows, without a repair or a
// rebuild.
type alterRig struct {
	*testing.T
	c      *drill.Cluster
	random *rand.Rand
	round  int
	rows   int // table size, in rows, at which an in-place ALTER runs long enough for the master to announce it to the followers
	joined int // the highest node ID
}

// alterRound is the execution of one generated statement.
type alterRound struct {
	*alterRig
	alterCase
	ctx              context.Context
	master, follower *drill.Node
	client           uint64        // ID of the connection that runs the statement
	done             chan struct{} // closed when the statement has returned and the field err is set
	err              error
	concurrent       int      // number of concurrent ALTER TABLE statements that the follower committed in earlier rounds
	after            []func() // checks to run once the cluster is healthy again
}

// alterFaults are the faults that can be injected into a round. The cluster is healed afterward.
var alterFaults = map[string]func(*alterRound) error{
	"cancel": func(r *alterRound) error {
		_ = r.c.Exec(r.ctx, fmt.Sprint("KILL QUERY ", r.client)) // the statement may have ended already
		return nil
	},
	"kill master":          func(r *alterRound) error { return r.master.KillAll() },
	"kill master mysqld":   func(r *alterRound) error { return r.master.KillServer() },
	"kill follower":        func(r *alterRound) error { return r.follower.KillAll() },
	"kill follower agent":  func(r *alterRound) error { return r.follower.KillAgent() },
	"kill follower mysqld": func(r *alterRound) error { return r.follower.KillServer() },
	"stop follower":        func(r *alterRound) error { return r.follower.Stop(r.ctx) },
	"shut down follower mysqld": func(r *alterRound) error {
		pid, err := r.follower.ServerPID()
		r.must(err)
		r.must(syscall.Kill(pid, syscall.SIGTERM))
		testenv.Eventually(r.T, "the server has ended", func() bool { return syscall.Kill(pid, 0) != nil })
		return nil
	},
	"kill all": func(r *alterRound) (err error) {
		for _, n := range r.c.Nodes {
			err = errors.Join(err, n.KillAll())
		}
		return err
	},
	"switchover": func(r *alterRound) error {
		r.background("switchover", "--to", fmt.Sprint(r.follower.ID)) // the switchover may be refused
		return nil
	},
	"backup":        (*alterRound).backUp,
	"join":          (*alterRound).join,
	"power cut":     func(r *alterRound) error { return r.c.LosePower([]*drill.Node{r.follower}, r.random) },
	"power cut all": func(r *alterRound) error { return r.c.LosePower(r.c.Nodes, r.random) },
}

func newAlterRig(t *testing.T, c *drill.Cluster, seed uint64) *alterRig {
	return &alterRig{T: t, c: c, random: rand.New(rand.NewPCG(seed, 0)), rows: 4000, joined: len(c.Nodes)}
}

// Followers execute a long ALTER TABLE concurrently with the master. Whatever faults occur, they
// must end up with the same table as the master.
func TestConcurrentAlter(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	c := fixture.Start(t, drill.Options{Extra: fixture.LongLease})
	rig := newAlterRig(t, c, testenv.Seed(t, 1))
	type variant struct{ inPlace, commutes, writes bool }
	variants := []variant{{false, true, true}, {true, true, true}, {true, false, true}}
	if testenv.Long() {
		variants = append(variants, variant{false, false, true}, variant{false, true, false}, variant{true, false, false})
	}
	for _, v := range variants {
		// A follower may finish the ALTER TABLE before the master does, and only then receive a
		// write that the master committed before the ALTER TABLE. If the order of the write and the
		// ALTER TABLE matters (they do not commute), the follower has to discard its result, apply
		// the write, and run the ALTER TABLE again.
		r := rig.until(v.inPlace, func(a alterCase) bool { return a.commutes == v.commutes && !a.fails }, v.writes, phaseHeld, nil)
		blocked := v.writes && (v.inPlace || strings.Contains(strings.Join(r.create, ""), "FOREIGN"))
		if got, want := r.committedConcurrently(), v.commutes || !blocked; got != want {
			t.Errorf("%q with writes=%v: committed concurrently: %v, want %v\n%s", r.text, v.writes, got, want, r.follower.LogTail())
		}
	}
	succeeds := func(a alterCase) bool { return !a.fails }
	rig.until(false, succeeds, true, phaseHeld, alterFaults["cancel"])
	rig.until(false, succeeds, false, phaseCommitted, alterFaults["kill follower"])
	rig.until(false, succeeds, false, phaseHeld, alterFaults["kill master"])

	// Test a copying ALTER TABLE that takes seconds, on a table with an AUTO_INCREMENT column.
	// MySQL changes the session's sql_mode while it copies this kind of table.
	slow := generateAlter(rig.random, 1, false, 200)
	slow.session = []string{"USE alt"}
	slow.text = "ALTER TABLE " + slow.table + " ADD " + slow.tag + " CHAR(128) AS (SHA2(REPEAT(c, 3000), 512)) STORED"
	if r, _ := rig.run(slow, false, phaseHeld, nil); !r.committedConcurrently() {
		t.Errorf("a follower abandoned the copy of an AUTO_INCREMENT column\n%s", r.follower.LogTail())
	}

	ctx := fixture.Timeout(t, time.Minute)
	if out := fixture.MySQLClient(t, ctx, c, fixture.Master(t, c, ctx).RW, "SHOW REPLICA STATUS"); out != "" {
		t.Errorf("the master looks like a replica: %s", out)
	}
	if _, err := c.Run(ctx, "config", "set", "replication.concurrent_alter", "false"); err != nil {
		t.Fatal(err)
	}
	if r, reached := rig.run(generateAlter(rig.random, 0, true, rig.rows), false, phaseRunning, nil); reached || r.committedConcurrently() {
		t.Error("a follower executed the statement although the setting is off")
	}
	rig.checkNoRepairs()
}

// TestAlterFaults injects random faults in all phases of generated ALTER TABLE statements, while
// clients write.
func TestAlterFaults(t *testing.T) {
	count := *alterFaultCount
	if count == 0 {
		testenv.OnlyLong(t)
		count = 40
	}
	c := fixture.Start(t, drill.Options{Disks: *alterDisks, Extra: "[copy]\nreplay_rate = \"1MiB\"\n"})
	rig := newAlterRig(t, c, testenv.Seed(t, 1))
	var names []string
	for name, weight := range map[string]int{"cancel": 6, "kill master": 4, "kill master mysqld": 4, "kill follower": 4, "kill follower agent": 3,
		"kill follower mysqld": 4, "stop follower": 2, "shut down follower mysqld": 1, "kill all": 2, "switchover": 2, "backup": 1, "join": 1} {
		names = append(names, slices.Repeat([]string{name}, weight)...)
	}
	if *alterDisks {
		names = append(names, slices.Repeat([]string{"power cut", "power cut all"}, 12)...)
	}
	slices.Sort(names)
	injected := map[string]int{}
	for i := range count {
		name, phase := pick(rig.random, names...), pick(rig.random, alterPhases...)
		t.Logf("fault %d: %s, phase %s", i+1, name, phase)
		rig.until(rig.random.IntN(3) == 0, func(alterCase) bool { return true }, rig.random.IntN(2) == 0, phase, alterFaults[name])
		injected[name]++
		injected["phase "+string(phase)]++
		rig.checkNoRepairs()
	}
	t.Logf("%d statements; faults: %v", rig.round, injected)
}

// until runs generated ALTER TABLE statements until one of them reaches the given phase, and
// injects the fault in that phase. It runs only the statements for which accept returns true. The
// fault may be nil.
func (g *alterRig) until(inPlace bool, accept func(alterCase) bool, writes bool, phase alterPhase, fault func(*alterRound) error) *alterRound {
	g.Helper()
	for tries := 0; tries < 8; {
		rows := 200
		if inPlace {
			rows = g.rows
		}
		a := generateAlter(g.random, g.round+1, inPlace, rows)
		// Inject faults only if the table is named t, to avoid a MySQL 9.7 bug. The other generated
		// table names have special characters, which MySQL encodes in the names of their files. If
		// an ALTER TABLE is interrupted while it renames such a file, MySQL cannot find the table
		// until the next restart.
		if !accept(a) || (fault != nil && a.table != "t") {
			continue
		}
		r, reached := g.run(a, writes, phase, fault)
		if reached {
			return r
		}
		if !inPlace && fault == nil {
			g.Fatalf("a follower did not execute a copying ALTER TABLE\n%s\n%s", r.master.LogTail(), r.follower.LogTail())
		}
		tries++
		if inPlace && !a.fails && !r.committedConcurrently() {
			g.rows += g.rows / 4 * tries
		}
	}
	g.Fatalf("no statement reached the phase %s\n%s", phase, g.c.Nodes[0].LogTail())
	return nil
}

// run executes one ALTER TABLE and checks the outcome. If the statement reaches the given phase,
// run injects the fault at that point.
func (g *alterRig) run(a alterCase, writes bool, phase alterPhase, fault func(*alterRound) error) (r *alterRound, reached bool) {
	g.Helper()
	g.round++
	defer func(began time.Time) {
		g.Logf("reached the phase: %v, after %.1f s", reached, time.Since(began).Seconds())
	}(time.Now())
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	r = &alterRound{alterRig: g, alterCase: a, ctx: ctx, master: fixture.Master(g.T, g.c, ctx), done: make(chan struct{})}
	r.follower = pick(g.random, slices.DeleteFunc(slices.Clone(g.c.Nodes), func(n *drill.Node) bool { return n == r.master })...)
	g.Logf("round %d, master %d, follower %d, writes %v: %q after %q", g.round, r.master.ID, r.follower.ID, writes, a.text, a.session[1:])
	client := r.connect(r.master.RW, slices.Concat(a.create, a.session)...)
	defer client.end()
	r.must(client.QueryRowContext(ctx, "SELECT CONNECTION_ID()").Scan(&r.client))
	r.concurrent = r.concurrentCommits()

	// Keep a transaction open on the master. Its metadata lock blocks the master's ALTER TABLE
	// until a follower has reached the target phase. If the transaction writes, the write precedes
	// the ALTER TABLE in the log, but the follower receives the write only after it has reached the
	// phase.
	first := "SELECT 1 FROM alt." + a.table + " LIMIT 0"
	switch {
	case writes && a.inPlace && !strings.Contains(fmt.Sprint(a.text, a.session), "SHARED"):
		first = "UPDATE alt." + a.table + " SET k = k + 1 WHERE id BETWEEN 2 AND 5"
	case writes:
		first = "INSERT INTO alt.child (parent) SELECT id FROM alt." + a.table + " WHERE id = 3"
	}
	holder := r.connect(r.master.RW, "SET transaction_isolation = 'READ-COMMITTED'", "BEGIN")
	defer holder.end()
	if !a.inPlace {
		holder.try(first)
	}
	go func() {
		defer close(r.done)
		_, r.err = client.ExecContext(ctx, a.text)
	}()
	if a.inPlace && r.await(r.master, "PROCESSLIST_STATE = 'altering table' OR PROCESSLIST_STATE LIKE 'alter table (%'") {
		holder.try(first)
	}
	var background *alterWriter
	if writes && fault != nil {
		background = r.startWriter()
	}
	reached, end := r.reach(phase, holder)
	if reached && fault != nil {
		r.must(fault(r))
	}
	end()
	holder.try("COMMIT")
	<-r.done
	for _, n := range g.c.Nodes {
		r.must(n.Heal())
	}
	r.check(background)
	return r, reached
}

// reach tries to drive the ALTER TABLE to the given phase, and reports whether it got there. A lock
// keeps the statement in that phase until the returned function is called.
func (r *alterRound) reach(phase alterPhase, holder *alterSession) (reached bool, end func()) {
	const alterChannel = "THREAD_ID IN (SELECT THREAD_ID FROM performance_schema.replication_applier_status_by_worker WHERE CHANNEL_NAME = 'phxsql_alter')"
	const waiting = alterChannel + " AND PROCESSLIST_STATE = 'Waiting for table metadata lock'"
	end = func() {}
	if phase == phaseAnnounced {
		return retry.Sleep(r.ctx, time.Duration(200+r.random.IntN(500))*time.Millisecond) == nil, end
	}
	if reached = r.await(r.follower, alterChannel); !reached || phase == phaseRunning {
		return reached, end
	}
	// An in-place ALTER TABLE can wait for a metadata lock twice: before it starts, and before it
	// commits. The test looks for the second lock wait, which follows the thread state "altering
	// table". So wait for that state first, but with a timeout, because the state can be too brief
	// to observe.
	if r.inPlace {
		r.awaitFor(10*time.Second, r.follower, alterChannel+" AND (PROCESSLIST_STATE = 'altering table' OR PROCESSLIST_STATE LIKE 'alter table (%')")
	}
	if phase == phaseReleased {
		reader := r.connect(r.follower.RO, "SET lock_wait_timeout = 1", "BEGIN")
		reader.try("SELECT 1 FROM alt." + r.table + " LIMIT 0") // this read cannot block a copying ALTER, because that ALTER is already waiting for its lock
		end = reader.end
	}
	if reached = r.await(r.follower, waiting); !reached || phase == phaseHeld {
		return reached, end
	}
	holder.try("COMMIT")
	if phase == phaseCommitting {
		return retry.Sleep(r.ctx, time.Duration(r.random.IntN(80))*time.Millisecond) == nil, end
	}
	<-r.done
	if r.err != nil {
		return false, end
	}
	if phase == phaseReleased {
		return retry.Sleep(r.ctx, time.Duration(r.random.IntN(300))*time.Millisecond) == nil, end
	}
	db := r.connect(r.follower.RO)
	defer db.end()
	for !strings.Contains(db.definition(r.table), r.tag) && r.ctx.Err() == nil {
	}
	return true, end
}

// await waits until a thread of a node's mysqld matches an SQL condition, and reports whether any
// thread matched. It gives up early in two cases: the client's ALTER TABLE has returned, or a
// follower has not started the statement within startTimeout.
func (r *alterRound) await(n *drill.Node, condition string) bool {
	return r.awaitFor(time.Minute, n, condition)
}

func (r *alterRound) awaitFor(longest time.Duration, n *drill.Node, condition string) bool {
	db := r.connect(n.RO)
	defer db.end()
	for began := time.Now(); time.Since(began) < longest; {
		var found, started bool
		r.must(db.QueryRowContext(r.ctx, "SELECT EXISTS (SELECT 1 FROM performance_schema.threads WHERE "+condition+"), "+
			"EXISTS (SELECT 1 FROM performance_schema.replication_applier_status WHERE CHANNEL_NAME <> '')").Scan(&found, &started))
		if found {
			return true
		}
		if n == r.follower && !started && time.Since(began) > r.startTimeout() {
			return false
		}
		select {
		case <-r.done:
			return false
		case <-time.After(10 * time.Millisecond):
		}
	}
	return false
}

// startTimeout returns how long the test waits for a follower to start the ALTER TABLE concurrently
// with the master. The timeout is shorter for an in-place ALTER, which a follower might never start
// concurrently: the master announces only statements that have run long enough.
func (r *alterRound) startTimeout() time.Duration {
	if r.inPlace {
		return 4 * time.Second
	}
	return 15 * time.Second
}

// check compares all members with each other, and with the results that clients received.
func (r *alterRound) check(w *alterWriter) {
	r.Helper()
	acknowledged := w.stop()
	r.must(r.c.WaitHealthy(r.ctx))
	for _, f := range r.after {
		f()
	}
	r.must(drill.Eventually(fixture.Timeout(r.T, time.Minute), func() error { return errors.Join(r.c.WaitHealthy(r.ctx), r.c.Compare(r.ctx)) }))
	refused, _ := errors.AsType[*mysql.MySQLError](r.err)
	failed := refused != nil && slices.Contains([]uint16{1062, 1213, 1317}, refused.Number)
	if refused != nil && !failed {
		r.Logf("the statement returned %v", r.err)
	}
	var first string
	for _, n := range r.c.Nodes {
		db := r.connect(n.RO)
		definition := db.definition(r.table)
		var rows, channels int
		r.must(db.QueryRowContext(r.ctx, "SELECT COUNT(*) FROM alt.child WHERE FIND_IN_SET(id, ?)", strings.Join(acknowledged, ",")).Scan(&rows))
		r.must(drill.Eventually(fixture.Timeout(r.T, time.Minute), func() error {
			err := db.QueryRowContext(r.ctx, "SELECT COUNT(*) FROM performance_schema.replication_applier_status WHERE CHANNEL_NAME <> ''").Scan(&channels)
			if err == nil && channels > 0 {
				err = fmt.Errorf("node %d keeps the channel of the statement", n.ID)
			}
			return err
		}))
		db.end()
		if first == "" {
			first = definition
		}
		switch has := strings.Contains(definition, r.tag); {
		case definition != first:
			r.Fatalf("node %d has another definition:\n%s\n%s", n.ID, definition, first)
		case r.err == nil && (!has || r.fails), failed && has:
			r.Fatalf("the statement returned %v, and node %d has\n%s", r.err, n.ID, definition)
		case rows != len(acknowledged):
			r.Fatalf("node %d has %d of %d acknowledged rows", n.ID, rows, len(acknowledged))
		}
	}
}

func (g *alterRig) checkNoRepairs() {
	g.Helper()
	list, err := fixture.Events(fixture.Timeout(g.T, time.Minute), g.c, g.c.Nodes[0])
	if err != nil {
		g.Fatal(err)
	}
	for _, e := range list {
		if e.Kind == events.Repaired || e.Kind == events.Diverged || (e.Kind == events.Rebuilt && e.Node <= 3) {
			g.Fatalf("a member differed from the master: %s", e.Line())
		}
	}
}

func (r *alterRound) concurrentCommits() int {
	log, err := os.ReadFile(r.follower.Log())
	r.must(err)
	return strings.Count(string(log), "ALTER TABLE committed with the master")
}

func (r *alterRound) committedConcurrently() bool { return r.concurrentCommits() > r.concurrent }

func (r *alterRound) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatalf("round %d: %v", r.round, err)
	}
}

// background runs a command concurrently with the rest of the round.
func (r *alterRound) background(args ...string) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = r.c.Run(r.ctx, args...)
	}()
	_ = retry.Sleep(r.ctx, time.Duration(r.random.IntN(500))*time.Millisecond)
	r.after = append(r.after, func() { <-ended })
}

// backUp starts a full backup. At the end of the round, the backup is restored and compared with
// the cluster's data.
func (r *alterRound) backUp() error {
	s := fixture.EnableBackups(r.T, r.c, fixture.TempDir(r.T))
	_ = retry.Sleep(r.ctx, time.Duration(r.random.IntN(1500))*time.Millisecond)
	r.after = append(r.after, func() {
		s.RecordPoint(r.T)
		s.Await(r.T)
		restored, _ := fixture.RestoreAlone(r.T, s.Target, s.Key, r.c.User, r.c.Password)
		state, err := restored.DumpState(r.ctx, restored.Nodes[0])
		r.must(err)
		if state != s.Contents {
			r.Fatalf("the restored cluster differs:\n%s", drill.Difference(s.Contents, state))
		}
		r.must(restored.Nodes[0].KillAll())
		_, err = r.c.Run(r.ctx, "config", "unset", "backup.target")
		r.must(errors.Join(err, os.RemoveAll(s.Target), os.RemoveAll(restored.Nodes[0].Dir())))
	})
	return nil
}

// join adds a member. At the end of the round, the new member's data is compared with the other
// members' data, and the new member is removed.
func (r *alterRound) join() error {
	token, err := r.c.Run(r.ctx, "token", "create")
	r.must(err)
	r.joined++
	n, err := r.c.Add(r.joined)
	r.must(err)
	r.must(n.Join(token))
	_ = retry.Sleep(r.ctx, time.Duration(r.random.IntN(8000))*time.Millisecond)
	r.after = append(r.after, func() {
		fixture.AwaitMembers(r.T, r.c, fmt.Sprintf("1 voter, 2 voter, 3 voter, %d voter", n.ID))
		fixture.AwaitEqualData(r.T, r.c, r.ctx)
		_, err := r.c.Run(r.ctx, "member", "remove", fmt.Sprint(n.ID))
		r.must(errors.Join(err, r.c.Forget(n), os.RemoveAll(n.Dir())))
		// The new member was cloned from an existing member, the donor. A donor does not execute
		// ALTER TABLE concurrently with the master while another node might still be cloning it.
		// Restart the members to lift that restriction.
		_, err = r.c.Run(r.ctx, "rolling-restart")
		r.must(err)
	})
	return nil
}

// alterSession is a client connection that is used in one round of the test.
type alterSession struct {
	*sql.Conn
	r   *alterRound
	end func()
}

func (r *alterRound) connect(addr string, statements ...string) *alterSession {
	r.Helper()
	db, err := r.c.Open(addr, "", drill.AnyReads) // a follower is examined while it applies the statement
	r.must(err)
	conn, err := db.Conn(r.ctx)
	r.must(err)
	for _, s := range statements {
		_, err := conn.ExecContext(r.ctx, s)
		r.must(err)
	}
	return &alterSession{Conn: conn, r: r, end: func() { conn.Close(); db.Close() }}
}

// try runs a statement and ignores its error, because an injected fault or unlucky timing may make
// it fail.
func (s *alterSession) try(statement string) { _, _ = s.ExecContext(s.r.ctx, statement) }

func (s *alterSession) definition(table string) (text string) {
	s.r.must(s.QueryRowContext(s.r.ctx, "SHOW CREATE TABLE alt."+table).Scan(new(string), &text))
	return text
}

// alterWriter runs transactions that change the altered table and its child table, and records
// which transactions were acknowledged.
type alterWriter struct {
	quit         context.CancelFunc
	acknowledged chan []string
}

func (r *alterRound) startWriter() *alterWriter {
	db, err := r.c.Open(r.master.RW, "alt")
	r.must(err)
	ctx, quit := context.WithCancel(r.ctx)
	w := &alterWriter{quit: quit, acknowledged: make(chan []string, 1)}
	go func() {
		defer db.Close()
		var ids []string
		for id := 1000000; retry.Sleep(ctx, 20*time.Millisecond) == nil; id += 1000 {
			_, err := db.ExecContext(r.ctx, fmt.Sprintf("INSERT INTO child VALUES (%d, %d)", id, 10+id/1000%100))
			if err == nil {
				ids = append(ids, fmt.Sprint(id))
				_, _ = db.ExecContext(r.ctx, fmt.Sprintf("UPDATE %s SET c = CONCAT('z', %d) WHERE id = %d", r.table, id, 110+id/1000%80))
			}
		}
		w.acknowledged <- ids
	}()
	return w
}

// stop stops the writer and returns the acknowledged IDs. It accepts a nil writer.
func (w *alterWriter) stop() []string {
	if w == nil {
		return nil
	}
	w.quit()
	return <-w.acknowledged
}
