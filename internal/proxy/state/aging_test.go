package state_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

var agingSchema = []string{
	"CREATE PROCEDURE balanced() BEGIN DO GET_LOCK(DATABASE(), 0); DO RELEASE_LOCK(DATABASE()); END",
	"CREATE PROCEDURE takes() DO GET_LOCK(CONCAT(DATABASE(), '.kept'), 0)",
	"CREATE PROCEDURE dynamic(q TEXT) BEGIN SET @q = q; PREPARE s FROM @q; EXECUTE s; DEALLOCATE PREPARE s; END",
}

// episode is something that a session has done once. Unless it holds something until its cleanup, it must not
// cost the session.
type episode struct {
	statements []string
	cleanup    string
}

func repeated(n int, formats ...string) (statements []string) {
	for i := range n {
		for _, format := range formats {
			statements = append(statements, strings.ReplaceAll(format, "#", fmt.Sprint(i)))
		}
	}
	return statements
}

var episodes = []episode{
	{statements: []string{"CALL balanced()"}},
	{statements: []string{"CALL dynamic('SET @tenant = @tenant + 1')"}},
	{statements: []string{"CALL dynamic('SET div_precision_increment = 7')"}},
	{statements: []string{"SET timestamp = 1000", "SET timestamp = DEFAULT"}},
	{statements: []string{"SET div_precision_increment = 2, time_zone = 'nowhere'"}},
	{statements: []string{"SET @large = '" + strings.Repeat("x", 9<<20) + "'", "SET @large = 1"}},
	{statements: []string{"CREATE TEMPORARY TABLE a (n INT)", "ALTER TABLE a RENAME TO b", "DROP TEMPORARY TABLE b"}},
	{statements: append(repeated(300, "DO GET_LOCK(CONCAT(DATABASE(), #), 0)"), "DO RELEASE_ALL_LOCKS()")},
	{statements: repeated(300, "PREPARE s# FROM 'DO 1'", "DEALLOCATE PREPARE s#")},
	{statements: []string{"DO (SELECT 1 FROM (SELECT " + strings.Join(repeated(4000, "1 AS a#"), ", ") + ") d)"}},
	{statements: []string{"CALL takes()"}, cleanup: "DO RELEASE_ALL_LOCKS()"},
	{statements: []string{"CALL dynamic('CREATE TEMPORARY TABLE c (n INT)')"}, cleanup: "DROP TEMPORARY TABLE c"},
}

// upkeep does what the proxy does for a session in doubt.
func (s *session) upkeep() {
	if s.state.InDoubt(s.catalog) && s.state.MayReconcile() && s.state.Summarize(s.catalog) {
		s.recording.check(s.state.Reconcile(s.master, s.master.inventory()))
	}
}

func (p *twins) requireEqual(texts ...string) {
	p.Helper()
	for _, text := range texts {
		if got, want := p.query(text); got != want {
			p.Fatalf("%.100s: got %.200s, want %.200s, after:\n%.100q", text, got, want, p.history[max(0, len(p.history)-20):])
		}
	}
}

func (p *twins) requireMoved(how string) {
	p.Helper()
	if got := p.moving.step(how); got != "moved" {
		p.Fatalf("%s: %s, after:\n%.100q", how, got, p.history[max(0, len(p.history)-20):])
	}
}

// After generated episodes, a session survives a crash exactly if it holds nothing, and then equals a plain connection.
func TestPastEpisodesDoNotCostSession(t *testing.T) {
	testenv.OnlyFull(t)
	p := startTwins(t)
	p.define(agingSchema)
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	p.connect()
	p.requireEqual("SET @tenant = 7")
	for _, i := range append(random.Perm(len(episodes)), random.Perm(len(episodes))...) {
		e := episodes[i]
		p.requireEqual(e.statements...)
		p.requireEqual("SELECT 1 UNION SELECT 2")
		p.moving.upkeep()
		p.requireEqual("SELECT ROW_COUNT(), FOUND_ROWS()")
		if e.cleanup != "" {
			if p.moving.state.Check() == nil && p.moving.state.ForeseePrograms(t.Context(), p.moving.catalog) == nil {
				t.Fatalf("a session could move after %s", e.statements)
			}
			p.requireEqual(e.cleanup)
			p.moving.upkeep()
		}
		if random.IntN(3) > 0 {
			p.requireMoved("crash")
			p.requireEqual("SELECT @tenant, @@div_precision_increment, @@timestamp > 1000")
		}
	}
}

// The proxy's queries would destroy a positive ROW_COUNT() and the warnings, so a doubt outlasts such a statement. It ends
// with what drivers and pools send next.
func TestDoubtEndsWithTheCommandAfterAWrite(t *testing.T) {
	testenv.OnlyFull(t)
	p := startTwins(t)
	p.define(append([]string{"CREATE TABLE written (n INT PRIMARY KEY AUTO_INCREMENT)"}, agingSchema...))
	for _, next := range []string{"query COMMIT", "query SET autocommit = 1", "query SELECT 1", "ping"} {
		p.connect()
		p.requireEqual("CALL dynamic('SET @tenant = 7')", "INSERT INTO written VALUES (), ()")
		p.moving.upkeep()
		p.requireEqual("SET @count = ROW_COUNT()", "SELECT @count", "INSERT INTO written VALUES ()")
		p.moving.step(next)
		p.moving.upkeep()
		p.requireMoved("crash")
		p.requireEqual("SELECT @tenant, @count")
	}
}

// A session that has passed a limit loses only what is beyond it.
func TestLimitsDoNotCostSession(t *testing.T) {
	testenv.OnlyFull(t)
	p := startTwins(t)
	p.define(agingSchema)
	refused := func(step string) {
		t.Helper()
		if got := p.moving.step(step); got != "refused 1105" {
			t.Fatalf("%s: %.100s", step, got)
		}
	}
	for _, how := range []string{"crash", "switchover"} {
		p.connect()
		p.requireEqual("SET @tenant = 7", "SET @large = '"+strings.Repeat("x", 9<<20)+"'")
		for thousand := range 90 {
			p.requireEqual("SET " + strings.Join(repeated(1000, fmt.Sprintf("@v%d_# = 1", thousand)), ", "))
		}
		for range 3 {
			p.moving.step("prepare SELECT 'ok' /* " + strings.Repeat("x", 3<<20) + " */")
		}
		p.requireMoved(how)
		refused("query SELECT LENGTH(@large)")
		refused("execute 3")
		if got := p.moving.step("execute 2"); got != "ok" {
			t.Errorf("a statement within the limit: %s", got)
		}
		for i := range 1000 { // with the Performance Schema, the order of the variables is arbitrary
			if got, want := p.query(fmt.Sprintf("SELECT @v89_%d", i)); got != want && got != "refused 1105" {
				t.Fatalf("a variable beyond the limit: %s", got)
			}
		}
		p.requireEqual("SET @large = 1", "SELECT @large")
		if how == "crash" {
			p.requireEqual("SELECT @tenant")
		}
	}

	p.connect()
	p.requireEqual("CALL takes()")
	p.moving.step("reset")
	p.requireMoved("crash")
}
