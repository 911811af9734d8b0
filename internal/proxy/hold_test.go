package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// holdingNodes are proxies that can hold a command for each reason. The first one is the master.
type holdingNodes struct {
	*nodes
	t        *testing.T
	outcomes fakeOutcomes
	caughtUp atomic.Pointer[chan struct{}] // nil unless fresh reads must wait
}

func startHoldingNodes(t *testing.T, changes ...func(*Options)) *holdingNodes {
	n := &holdingNodes{t: t}
	n.nodes = startNodes(t, append(changes, func(o *Options) {
		o.Outcomes = &n.outcomes
		o.Fresh = func(ctx context.Context, _ time.Duration) error {
			if lagging := n.caughtUp.Load(); lagging != nil {
				await(*lagging, ctx.Done(), testLimit)
			}
			return ctx.Err()
		}
	})...)
	for _, member := range n.all {
		member.SetLocal(true, "")
		member.SetReads(Reads{Wait: true})
	}
	n.exec(t, "CREATE TABLE t.held (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(20))")
	t.Cleanup(func() { n.exec(t, "DROP TABLE t.held") })
	return n
}

const (
	heldInsert = "INSERT INTO held (v) VALUES ('a')"
	heldAlter  = "ALTER TABLE held ADD extra INT"
	heldQuery  = "SELECT COUNT(*) FROM held"
)

// obstacle makes the commands of a member's clients wait, until the function that begin returns is called.
type obstacle struct {
	name      string
	reason    lifecycle.Reason
	member    int
	readOnly  bool
	statement string
	begin     func(n *holdingNodes, member *node) (end func())
}

var obstacles = []obstacle{
	{"no server", lifecycle.Server, 1, false, heldInsert, (*holdingNodes).loseRoute},
	{"switchover", lifecycle.Switchover, 1, false, heldAlter, (*holdingNodes).postpone},
	{"switchover at the master", lifecycle.Switchover, 0, false, heldAlter, (*holdingNodes).postpone},
	{"recovery phase", lifecycle.RecoveryPhase, 1, false, heldInsert, (*holdingNodes).beginPhase},
	{"recovery phase at the master", lifecycle.RecoveryPhase, 0, false, heldInsert, (*holdingNodes).beginPhase},
	{"permit", lifecycle.Permit, 1, false, heldInsert, (*holdingNodes).takePermit},
	{"permit at the master", lifecycle.Permit, 0, false, heldInsert, (*holdingNodes).takePermit},
	{"fresh data", lifecycle.FreshData, 1, true, heldQuery, (*holdingNodes).lag},
}

func (n *holdingNodes) loseRoute(member *node) func() {
	member.SetRoute(None("no master is known"))
	member.Cut("the master is lost")
	return n.route
}

func (n *holdingNodes) postpone(member *node) func() {
	member.Postpone(Postponement{For: time.Hour})
	return func() { member.Postpone(Postponement{}) }
}

// beginPhase first lets the sessions of other members migrate, as those with a claim do.
func (n *holdingNodes) beginPhase(member *node) func() {
	if member != n.all[0] {
		n.loseRoute(member)()
		n.awaitSessions("the migration", func(s *session) bool { return s.migration.stage != attached || s.dispatcher.busy }, false)
	}
	phase := &recoveryPhase{over: make(chan struct{})}
	n.all[0].phase.Store(phase)
	return func() {
		n.all[0].phase.Store(nil)
		close(phase.over)
	}
}

func (n *holdingNodes) takePermit(*node) func() {
	for _, member := range n.all {
		member.SetRules([]limit.Rule{{Name: "one", User: "sha2", Concurrency: 1, Wait: time.Hour}})
	}
	permit := n.all[0].Rules().Find("one").Occupy()
	return func() {
		permit.Release()
		for _, member := range n.all {
			member.SetRules(nil)
		}
	}
}

func (n *holdingNodes) lag(*node) func() {
	caughtUp := make(chan struct{})
	n.caughtUp.Store(&caughtUp)
	return func() {
		n.caughtUp.Store(nil)
		close(caughtUp)
	}
}

// awaitSessions waits until any session of a member, or none, satisfies the condition.
func (n *holdingNodes) awaitSessions(what string, condition func(*session) bool, exists bool) {
	n.t.Helper()
	testenv.Eventually(n.t, what, func() bool {
		var all []*session
		for _, member := range n.all {
			all = slices.Concat(all, member.Proxy.rw.all(), member.Proxy.ro.all())
		}
		return exists == slices.ContainsFunc(all, func(s *session) bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return condition(s)
		})
	})
}

func (n *holdingNodes) connect(addr, user string, statements ...string) *sql.Conn {
	n.t.Helper()
	conn, err := openDB(n.t, addr, user, nil).Conn(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	for _, text := range append([]string{"DO 0"}, statements...) {
		if _, err := conn.ExecContext(n.t.Context(), text); err != nil {
			n.t.Fatalf("%s: %v", text, err)
		}
	}
	return conn
}

// victim connects the client whose command will wait. It returns the ID that the client would use in a KILL.
func (n *holdingNodes) victim(o obstacle, statements ...string) (*sql.Conn, uint32) {
	member := n.all[o.member]
	if o.readOnly {
		conn := n.connect(member.ro, "sha2", statements...)
		return conn, slices.Max(member.Proxy.ro.ids.of(slices.MaxFunc(member.Proxy.ro.all(), byAge)))
	}
	conn := n.connect(member.rw, "sha2", statements...)
	return conn, connectionID(n.t, conn)
}

func byAge(a, b *session) int { return a.accepted.Compare(b.accepted) }

// start sends a statement, and returns when it has been held for the given reason for a while.
func (n *holdingNodes) start(ctx context.Context, conn *sql.Conn, text string, reason lifecycle.Reason) <-chan error {
	n.t.Helper()
	done := make(chan error, 1)
	go func() {
		_, err := conn.ExecContext(ctx, text)
		done <- err
	}()
	n.awaitSessions("a held command", func(s *session) bool {
		c := &s.dispatcher.current
		return c.Command == lifecycle.Command{State: lifecycle.Held, Reason: reason} && c.hasWaited()
	}, true)
	return done
}

func hasCommand(s *session) bool { return s.dispatcher.current.State != lifecycle.Answered }

// effects waits for all commands, and then returns the number of rows and extra columns in the table. It removes them.
func (n *holdingNodes) effects() (count int) {
	n.t.Helper()
	n.awaitSessions("the end of all commands", hasCommand, false)
	const query = "SELECT (SELECT COUNT(*) FROM t.held) + COUNT(*) FROM information_schema.columns WHERE table_name = 'held' AND column_name = 'extra'"
	if err := n.DB.QueryRow(query).Scan(&count); err != nil {
		n.t.Fatal(err)
	}
	n.exec(n.t, "DROP TABLE t.held")
	n.exec(n.t, "CREATE TABLE t.held (id INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(20))")
	return count
}

// forEachObstacle runs a subtest for each obstacle, on nodes of its own.
func forEachObstacle(t *testing.T, test func(*testing.T, *holdingNodes, obstacle)) {
	for _, o := range obstacles {
		t.Run(o.name, func(t *testing.T) { test(t, startHoldingNodes(t), o) })
	}
}

func TestHeldCommandIsDroppedAtDisconnect(t *testing.T) {
	forEachObstacle(t, func(t *testing.T, n *holdingNodes, o obstacle) {
		for _, noticedWhileHeld := range []bool{true, false} {
			conn, _ := n.victim(o)
			end := o.begin(n, n.all[o.member])
			ctx, disconnect := context.WithCancel(t.Context())
			done := n.start(ctx, conn, o.statement, o.reason)
			disconnect()
			<-done
			if noticedWhileHeld {
				n.awaitSessions("the end of the command", hasCommand, false)
			} else {
				n.awaitSessions("the arrival of the disconnect", func(s *session) bool {
					forwardsPermitRequest := s.isForwarded() && o.reason == lifecycle.Permit
					return hasCommand(s) && !hungUp(s.socket) && !forwardsPermitRequest
				}, false)
			}
			end()
			if n.effects() != 0 {
				t.Errorf("the abandoned command has run (noticed while held: %t)", noticedWhileHeld)
			}
		}
	})
}

// killerAt returns a session from which a KILL can be sent despite the obstacle, through the given member if possible.
func (n *holdingNodes) killerAt(member int, o obstacle, user string) *sql.Conn {
	switch {
	case o.reason == lifecycle.RecoveryPhase:
		return n.connect(n.all[0].ro, user)
	case o.readOnly:
		return n.connect(n.all[member].ro, user)
	case o.reason == lifecycle.Server && member == o.member:
		member = 0
	}
	return n.connect(n.all[member].rw, user)
}

func TestHeldCommandIsEndedByKill(t *testing.T) {
	forEachObstacle(t, func(t *testing.T, n *holdingNodes, o obstacle) {
		for through, verb := range []string{"KILL QUERY", "KILL QUERY", "KILL QUERY", "KILL"} {
			killer := n.killerAt(through%len(n.all), o, "sha2")
			conn, id := n.victim(o, "SET @a = 7")
			end := o.begin(n, n.all[o.member])
			done := n.start(t.Context(), conn, o.statement, o.reason)
			if _, err := killer.ExecContext(t.Context(), fmt.Sprint(verb, " ", id)); err != nil {
				t.Fatalf("%s through member %d: %v", verb, through, err)
			}
			err := <-done
			end()
			if err == nil || wire.HasCode(err, wire.CodeInterrupted) != (verb == "KILL QUERY") {
				t.Errorf("%s through member %d: the command has ended with %v", verb, through, err)
			}
			if verb == "KILL QUERY" {
				checkSessionGoesOn(t, conn, wire.CodeInterrupted)
			}
			conn.Close()
			if n.effects() != 0 {
				t.Errorf("%s through member %d: the command has run", verb, through)
			}
		}
	})
}

func TestKillNeedsNoMasterForTheSameUser(t *testing.T) {
	n := startHoldingNodes(t)
	for through, verb := range []string{"KILL QUERY", "kill query", "KILL"} {
		killer, stranger := n.connect(n.all[through].rw, "sha2", "SET @a = 7"), n.connect(n.all[through].rw, "blank")
		conn, id := n.victim(obstacle{member: 1}, "SET @a = 7")
		other, otherID := n.victim(obstacle{member: 2})
		for _, member := range slices.Backward(n.all) {
			n.loseRoute(member)
		}
		done, survivor := n.start(t.Context(), conn, heldInsert, lifecycle.Server), n.start(t.Context(), other, heldInsert, lifecycle.Server)
		denied := n.start(t.Context(), stranger, fmt.Sprint(verb, " ", otherID), lifecycle.Server)
		n.awaitSessions("both inserts", func(s *session) bool {
			return !s.isForwarded() && slices.Contains([]uint32{id, otherID}, s.handshake.Greeting.Connection) && !hasCommand(s)
		}, false)
		if _, err := killer.ExecContext(t.Context(), fmt.Sprint(verb, " ", id)); err != nil {
			t.Fatalf("%s through member %d: %v", verb, through, err)
		}
		if err := <-done; err == nil || wire.HasCode(err, wire.CodeInterrupted) != (verb != "KILL") {
			t.Errorf("%s through member %d: the command has ended with %v", verb, through, err)
		}
		n.route()
		if err := <-denied; err == nil {
			t.Errorf("%s through member %d: another user's KILL has succeeded", verb, through)
		}
		if err := errors.Join(<-survivor, killer.PingContext(t.Context())); err != nil || n.effects() != 1 {
			t.Errorf("%s through member %d: only the other insert must have run: %v", verb, through, err)
		}
	}
}

// The server's own KILL has no effect here, as if it had come before the statement had begun.
func TestKillIsRepeatedForCommandThatWasJustSent(t *testing.T) {
	n := startHoldingNodes(t)
	conn, id := n.victim(obstacle{member: 1})
	end := n.loseRoute(n.all[1])
	done := n.start(t.Context(), conn, "SELECT COUNT(*) FROM k WHERE SLEEP(30) = 0", lifecycle.Server)
	end()
	n.running(t, "SLEEP(30) = 0")
	s := n.all[1].Proxy.rw.ids.find(id)
	s.mu.Lock()
	s.dispatcher.sentTime = time.Since(started)
	s.recordKill(Kill{Query: true})
	s.recordKill(Kill{Query: true, Done: true})
	s.mu.Unlock()
	if err := <-done; !wire.HasCode(err, wire.CodeInterrupted) {
		t.Errorf("the query has ended with %v", err)
	}
}

// losingMembers lose the master while a KILL is being announced.
type losingMembers struct {
	Members
	meanwhile func()
}

func (m losingMembers) ExpectKill(ctx context.Context, k Kill) []Client {
	m.meanwhile()
	return m.Members.ExpectKill(ctx, k)
}

func TestKillThatLosesItsServerSaysSo(t *testing.T) {
	for at, name := range []string{"at the master", "forwarded"} {
		t.Run(name, func(t *testing.T) {
			n := startHoldingNodes(t)
			_, id := n.victim(obstacle{member: 2})
			killer := n.connect(n.all[at].rw, "sha2", "SET @a = 7")
			n.all[0].opt.Members = losingMembers{n.all[0].opt.Members, sync.OnceFunc(func() {
				n.loseRoute(n.all[at])
				n.loseRoute(n.all[0])
				n.route()
			})}
			if _, err := killer.ExecContext(t.Context(), fmt.Sprint("KILL QUERY ", id)); err == nil || !strings.Contains(err.Error(), errKillInDoubt.Message) {
				t.Errorf("the KILL has ended with %v", err)
			}
			var a int
			if err := killer.QueryRowContext(t.Context(), "SELECT @a").Scan(&a); err != nil || a != 7 {
				t.Errorf("the next query: %d, %v", a, err)
			}
		})
	}
}

// The killer's session notices a crash of the master before the target's does. No server has seen the KILL yet, so it
// cannot be the reason why the target loses its server.
func TestKillFindsTargetThatLosesItsServerMeanwhile(t *testing.T) {
	n := startHoldingNodes(t)
	conn, id := n.victim(obstacle{member: 2})
	killer := n.connect(n.all[1].rw, "sha2", "SET @a = 7")
	target := n.all[2].Proxy.rw.ids.find(id)
	announced, proceed := make(chan struct{}), make(chan struct{})
	var calls atomic.Int32
	n.all[1].opt.Members = losingMembers{n.all[1].opt.Members, func() {
		if calls.Add(1) == 2 { // the first call is the announcement, and the second its result
			close(announced)
			<-proceed
		}
	}}
	n.loseRoute(n.all[1])
	killed := make(chan error, 1)
	go func() {
		_, err := killer.ExecContext(t.Context(), fmt.Sprint("KILL ", id))
		killed <- err
	}()
	<-announced
	n.loseRoute(n.all[0])
	n.awaitSessions("the target's loss", func(s *session) bool {
		return s == target && s.ending == nil && s.migration.stage == attached
	}, false)
	close(proceed)
	n.route()
	if err := <-killed; err != nil {
		t.Errorf("the KILL has ended with %v", err)
	}
	testenv.Eventually(t, "the end of the target", func() bool { return conn.PingContext(t.Context()) != nil })
}

// checkSessionGoesOn checks that the session has kept its variable, and that its diagnostics area has the error.
func checkSessionGoesOn(t *testing.T, conn *sql.Conn, code uint16) {
	t.Helper()
	var level, message string
	var shown, variable int
	if err := conn.QueryRowContext(t.Context(), "SHOW WARNINGS").Scan(&level, &shown, &message); err != nil || shown != int(code) {
		t.Errorf("SHOW WARNINGS: %d %s, %v; want %d", shown, message, err, code)
	}
	if err := conn.QueryRowContext(t.Context(), "SELECT @a FROM k LIMIT 1").Scan(&variable); err != nil || variable != 7 {
		t.Errorf("the next query: %d, %v", variable, err)
	}
}

func TestHeldCommandSurvivesDeniedKill(t *testing.T) {
	forEachObstacle(t, func(t *testing.T, n *holdingNodes, o obstacle) {
		killer := n.killerAt(2, o, "blank")
		conn, id := n.victim(o)
		end := o.begin(n, n.all[o.member])
		done := n.start(t.Context(), conn, o.statement, o.reason)
		if _, err := killer.ExecContext(t.Context(), fmt.Sprint("KILL QUERY ", id)); err == nil {
			t.Error("another user's KILL has succeeded")
		}
		end()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if got := n.effects(); got != 1 && !o.readOnly {
			t.Errorf("the command has run %d times", got)
		}
	})
}

func TestHeldQueryIsEndedByItsTimeLimit(t *testing.T) {
	forEachObstacle(t, func(t *testing.T, n *holdingNodes, o obstacle) {
		if o.reason == lifecycle.Switchover { // it holds no query
			return
		}
		queries := map[string]string{"0": "SELECT /*+ MAX_EXECUTION_TIME(80) */ COUNT(*) FROM held", "80": heldQuery}
		if o.readOnly { // the variable would be read from the Performance Schema, which this server lacks
			delete(queries, "80")
		}
		for variable, query := range queries {
			conn, _ := n.victim(o, "SET @a = 7, max_execution_time = "+variable)
			end := o.begin(n, n.all[o.member])
			_, err := conn.ExecContext(t.Context(), query)
			end()
			if !wire.HasCode(err, wire.CodeQueryTimeout) || strings.Contains(err.Error(), "phxsql") {
				t.Errorf("%s: %v", query, err)
			}
			conn.Close()
		}
	})
}

// The limit applies only to queries, and a query that has waited gets only the rest of its time.
func TestTimeLimitIncludesTheWait(t *testing.T) {
	testenv.OnlyFull(t)
	n := startHoldingNodes(t)
	const limit = 1500 * time.Millisecond
	conn := n.connect(n.all[1].rw, "sha2", fmt.Sprint("SET @a = 7, max_execution_time = ", limit.Milliseconds()))
	hasAge := func(age time.Duration) func(*session) bool {
		return func(s *session) bool { return hasCommand(s) && s.dispatcher.current.age() > age }
	}
	end := n.loseRoute(n.all[1])
	done := n.start(t.Context(), conn, "SELECT COUNT(*) FROM k WHERE id = 1 AND SLEEP(1) = 0", lifecycle.Server)
	n.awaitSessions("half of the limit", hasAge(limit/2), true)
	end()
	if err := <-done; !wire.HasCode(err, wire.CodeQueryTimeout) {
		t.Errorf("the query has ended with %v", err)
	}
	end = n.loseRoute(n.all[1])
	done = n.start(t.Context(), conn, heldInsert, lifecycle.Server)
	n.awaitSessions("the limit", hasAge(limit), true)
	end()
	if err := <-done; err != nil {
		t.Errorf("the insert has ended with %v", err)
	}
}

// A prepared statement keeps the types of its parameters although its first execution has never reached a server.
func TestExecutionThatTimesOutWithoutServerBindsItsTypes(t *testing.T) {
	testenv.OnlyFull(t)
	n := startHoldingNodes(t)
	c := n.logIn(t, n.all[1].rw, 0)
	id := c.prepare("SELECT /*+ MAX_EXECUTION_TIME(1000) */ CONCAT(?, '!')")
	end := n.loseRoute(n.all[1])
	if got := c.execute(id, true, "first"); !strings.Contains(got, errTimedOut.Message) {
		t.Errorf("the first execution: %q", got)
	}
	end()
	n.awaitSessions("the migration", func(s *session) bool { return s.migration.stage != attached }, false)
	if got := c.execute(id, false, "second"); got != "second!" {
		t.Errorf("the second execution: %q", got)
	}
}

// A pool takes a transaction for ended after any response to COMMIT, so it must not stay open.
func TestKillOfHeldCommitRollsBack(t *testing.T) {
	n := startHoldingNodes(t)
	for through := range n.all {
		killer := n.connect(n.all[through].rw, "sha2")
		conn, id := n.victim(obstacle{member: 1}, "SET @a = 7", "BEGIN", heldInsert)
		end := n.loseRoute(n.all[1])
		done := n.start(t.Context(), conn, "COMMIT", lifecycle.Server)
		if _, err := killer.ExecContext(t.Context(), fmt.Sprint("KILL QUERY ", id)); err != nil {
			t.Fatal(err)
		}
		end()
		if err := <-done; !wire.HasCode(err, wire.CodeInterrupted) {
			t.Errorf("through member %d: COMMIT has ended with %v", through, err)
		}
		checkSessionGoesOn(t, conn, wire.CodeInterrupted)
		if _, err := conn.ExecContext(t.Context(), "COMMIT"); err != nil || n.effects() != 0 {
			t.Errorf("through member %d: the next COMMIT must succeed, and store nothing: %v", through, err)
		}
	}
}

// A pool ignores an error of ROLLBACK, and would reuse the connection with its transaction.
func TestKillDoesNotEndHeldRollback(t *testing.T) {
	n := startHoldingNodes(t)
	o := obstacle{reason: lifecycle.RecoveryPhase}
	killer := n.killerAt(0, o, "sha2")
	conn, id := n.victim(o, "BEGIN", heldInsert)
	end := n.beginPhase(n.all[0])
	done := n.start(t.Context(), conn, "/* pool */ rollback", o.reason)
	if _, err := killer.ExecContext(t.Context(), fmt.Sprint("KILL QUERY ", id)); err != nil {
		t.Error(err)
	}
	end()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// A KILL in a stored program or a batch cannot reach a held command, so it must not report success.
func TestIndirectKillOfHeldCommandIsRefused(t *testing.T) {
	n := startHoldingNodes(t)
	conn, id := n.victim(obstacle{member: 1})
	killer := n.connect(n.all[2].rw, "sha2", fmt.Sprint("SET @id = ", id))
	end := n.postpone(n.all[1])
	done := n.start(t.Context(), conn, heldAlter, lifecycle.Switchover)
	for _, text := range []string{fmt.Sprint("KILL QUERY ", id, " + 0"), "KILL QUERY @id + 0"} {
		if _, err := killer.ExecContext(t.Context(), text); !wire.HasCode(err, wire.CodeNoSuchThread) {
			t.Errorf("%s: %v", text, err)
		}
	}
	end()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// slowGuard delays the statements that contain "older" until its channel is closed.
type slowGuard chan struct{}

func (slowGuard) Checks(script *sqltext.Script, _ *GuardedSession) bool {
	return strings.Contains(script.Text, "older")
}

func (g slowGuard) Admit(context.Context, *GuardedCommand) (done func(), err error) {
	<-g
	return nil, nil
}

func TestWriteThatHasWaitedPrecedesLaterOnes(t *testing.T) {
	guard := make(slowGuard)
	admit := sync.OnceFunc(func() { close(guard) })
	defer admit()
	n := startHoldingNodes(t, func(o *Options) { o.Guard = guard })
	older, newer := n.connect(n.all[1].rw, "sha2"), n.connect(n.all[1].rw, "sha2")
	end := n.loseRoute(n.all[1])
	first := n.start(t.Context(), older, "INSERT INTO held (v) VALUES ('older')", lifecycle.Server)
	end()
	if _, err := newer.ExecContext(t.Context(), heldQuery); err != nil {
		t.Errorf("a query: %v", err)
	}
	waiting := &n.all[1].Proxy.rw.waitingCommands
	if _, err := newer.ExecContext(t.Context(), heldInsert); err != nil || waiting.count.Load() != 1 {
		t.Errorf("a write must go on after maxOrderWait: %v, with %d waiting commands", err, waiting.count.Load())
	}
	waiting.mu.Lock()
	waiting.until = time.Now().Add(testLimit)
	waiting.mu.Unlock()
	second := n.start(t.Context(), newer, heldInsert, lifecycle.EarlierCommands)
	admit()
	if err := errors.Join(<-first, <-second); err != nil || n.effects() != 3 || waiting.count.Load() != 0 {
		t.Errorf("%v, with %d waiting commands", err, waiting.count.Load())
	}
}
