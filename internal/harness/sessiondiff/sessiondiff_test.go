package sessiondiff

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/exception"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

var batches = flag.Int("batches", 1, "batches of 500 sessions that run on two stock servers")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pause is a fault without any effect.
func pause(planned bool) []Fault {
	return []Fault{{Name: "pause", Planned: planned, Inject: func(context.Context, func(time.Duration)) error { return nil }}}
}

func script(statements ...string) Session {
	s := Session{caps: capSchema | capSessionTrack | capMultiResults, commands: []command{{op: comConnect, user: "sd_one", text: "sd"}}}
	s.positions[0].command = 1
	for _, text := range statements {
		s.commands = append(s.commands, query(text))
	}
	return s
}

func TestDifferentialTesterWorksOnTwoStockServers(t *testing.T) {
	testenv.OnlyFull(t)
	options := mysqltest.Options{Args: append([]string{"--max-connections=1000"}, OracleArgs...)}
	target, oracle := mysqltest.Start(t, options), mysqltest.Start(t, options)
	tester := &Tester{
		Target: Target{target.DB, func(context.Context) ([]Endpoint, error) { return []Endpoint{{"unix", target.Socket}}, nil }},
		Oracle: Oracle{oracle.DB, Endpoint{"unix", oracle.Socket}},
	}
	must(t, tester.Setup(t.Context(), nil))
	t.Run("no differences", func(t *testing.T) { testNoDifferences(t, tester) })
	t.Run("verdicts", func(t *testing.T) { testVerdicts(t, tester) })
	t.Run("closing every session", func(t *testing.T) { testClosingEverySession(t, tester) })
	t.Run("reloaded programs", func(t *testing.T) { testReloadedPrograms(t, tester) })
	t.Run("shrinking", func(t *testing.T) { testShrinking(t, tester) })
}

// testReloadedPrograms shows on a stock server that a procedure keeps each of capturedVariables until
// another session runs unrelated DDL. The oracle must accept the current value only after a fault.
func testReloadedPrograms(t *testing.T, tester *Tester) {
	must(t, tester.execOnBoth(t.Context(), "CREATE PROCEDURE sd.captures() BEGIN SELECT k / 7, WEEK('2021-01-01'), "+
		"MONTHNAME(FROM_DAYS(738000 + k)) FROM sd.ro ORDER BY k; SELECT k FROM sd.ro; SELECT GROUP_CONCAT(k) FROM sd.ro; END"))
	var sessions []Session
	for i, value := range []string{"2", "1", "3", "'fr_FR'", "5"} {
		s := script("CALL sd.captures()", "SET "+capturedVariables[i]+" = "+value, "CALL sd.captures()")
		s.positions[0].command = 2
		sessions = append(sessions, s)
	}
	faults := pause(true)
	faults[0].Inject = func(ctx context.Context, _ func(time.Duration)) error {
		return execAll(ctx, tester.Target.DB, reloadPrograms...)
	}
	results, err := tester.Run(t.Context(), sessions, faults)
	must(t, err)
	for i, r := range results {
		if r.difference != nil {
			t.Errorf("%s: %+v", capturedVariables[i], r.difference)
		}
		r.faults = nil
	}
	must(t, tester.Oracle.checkAll(t.Context(), results))
	for i, r := range results {
		if r.difference == nil {
			t.Errorf("%s: a reload makes no difference", capturedVariables[i])
		}
	}
}

func testNoDifferences(t *testing.T, tester *Tester) {
	var report Report
	seed, codes := testenv.Seed(t, 1), counts{}
	for range *batches {
		sessions := make([]Session, 500)
		for i := range sessions {
			sessions[i] = generate(Extended|(seed+uint64(report.Sessions+i)), nil, port(i%3))
		}
		results, err := tester.Run(t.Context(), sessions, pause(true))
		must(t, err)
		report.Add(results)
		for _, r := range results {
			for _, e := range r.exchanges {
				codes[fmt.Sprint(e.serverError().code)]++
			}
		}
	}
	t.Logf("%v\nresponses by error code: %v", &report, codes)
	if codes["0"] < 10*report.Sessions {
		t.Error("too few generated commands succeed")
	}
	for _, f := range report.Failures(10) {
		t.Error(f.Describe())
	}
}

func alter(command, index int, change func(*packet)) func(*Result) {
	return func(r *Result) { change(&r.exchanges[command].packets[index]) }
}

func fail(command int, err error) func(*Result) {
	return func(r *Result) {
		r.exchanges[command].response = response{err: err}
		if r.exchanges[command].claim().endsSession() {
			r.exchanges, r.sent = r.exchanges[:command+1], command+1
		}
	}
}

const insert = "INSERT INTO a (s) VALUES ($s)"

var (
	errDeadlock  = &serverError{1213, "40001", "phxsql"}
	errExecuted  = &serverError{1105, "HY000", "phxsql: do not repeat it"}
	errRefused   = &serverError{1053, "08S01", "phxsql: nothing was done [lock]"}
	errLostValue = &serverError{1105, "HY000", "phxsql: [lost_value] the statement may read @a, which was lost; nothing was done"}
)

// verdicts lists test cases in which a session's recorded responses are deliberately falsified.
// Each case names the kind of difference that Oracle.check must report. An empty kind means that it
// must report none.
var verdicts = []struct {
	kind    string
	planned bool
	session Session
	falsify func(*Result)
}{
	{"affected rows", false, script(insert), alter(1, 0, func(p *packet) { p.affected++ })},
	{"insert id", false, script(insert), alter(1, 0, func(p *packet) { p.insertID = 0 })},
	{"final data", false, script(insert), alter(1, 0, func(p *packet) { p.insertID++ })},
	{"status flags 0x1", false, script("BEGIN"), alter(1, 0, func(p *packet) { p.status ^= 1 })},
	{"warning count", false, script("DO 1/0"), alter(1, 0, func(p *packet) { p.warnings = 0 })},
	{"info", false, script(insert + ", ($s)"), alter(1, 0, func(p *packet) { p.info = "" })},
	{"session tracker", false, script("USE sd"), alter(1, 0, func(p *packet) { p.tracker = "" })},
	{"column", false, script("SELECT 1"), alter(1, 1, func(p *packet) { p.text += "0" })},
	{"row", false, script(insert, "SELECT LAST_INSERT_ID()"), alter(2, 3, func(p *packet) { p.text = `"77079999999"` })},
	{"error", false, script("DO 1"), fail(1, &serverError{1213, "40001", "from the server"})},
	{"failure without a fault", false, script(), fail(0, io.EOF)},
	{"malformed or missing response", false, script("DO 1"), fail(1, errProtocol)},
	{"final data", false, script("BEGIN", insert, "COMMIT"), fail(3, errDeadlock)},
	{"", false, script("BEGIN", insert, "ROLLBACK", "COMMIT"), fail(3, errDeadlock)},
	{"final data", false, script(insert), fail(1, errRefused)},
	{"", false, script(insert), fail(1, errExecuted)},
	{"final data", false, script("DO 1"), func(r *Result) { fail(1, errExecuted)(r); r.session = script(insert) }},
	{"", false, script(insert), fail(1, io.EOF)},
	{"final data", false, script(insert, insert), fail(1, io.EOF)},
	{"not migrated: no message", true, script("DO 1"), fail(1, io.EOF)},
	{"not migrated: [lock]", true, script("SET autocommit = 0", "DO 1"), fail(2, errRefused)},
	{"[lost_value] for a command that reads no such value", true, script("DO 1"), fail(1, errLostValue)},
	{"[lost_value] for a command that reads no such value", true, script("DO @a"), fail(1, errLostValue)},
	{"[lost_value] for a command that reads no such value", false, script("DO @b"), fail(1, errLostValue)},
	{"[lost_value] has closed the session", false, script("DO @a"), fail(1, &serverError{1053, "08S01", errLostValue.message})},
	{"", false, script("BEGIN", insert, "DO @a", "COMMIT"), fail(3, errLostValue)},
	{"final data", false, script(insert + " -- @a"), fail(1, errLostValue)},
	{"", true, script("CALL take_lock($s)", "DO 1"), fail(2, errRefused)},
	{"", true, script("CALL make_temporary()", "DO 1"), fail(2, errRefused)},
	{"", true, script("LOCK TABLES ro READ", "DO 1"), fail(2, errRefused)},
	{"", true, script("HANDLER ro OPEN AS h", "DO 1"), fail(2, errRefused)},
}

func testVerdicts(t *testing.T, tester *Tester) {
	for i, v := range verdicts {
		results, err := tester.Record(t.Context(), []Session{v.session}, pause(v.planned))
		must(t, err)
		v.falsify(results[0])
		must(t, tester.Check(t.Context(), results))
		if d := results[0].difference; cmp.Or(d, &difference{}).kind != v.kind {
			t.Errorf("case %d, %v: got %+v, want %q", i, v.session.commands, d, v.kind)
		}
	}
}

func testShrinking(t *testing.T, tester *Tester) {
	results, err := tester.Run(t.Context(), []Session{script("BEGIN", "SET @a = @@socket", insert, "COMMIT", "SELECT @a", "DO 1")}, pause(true))
	must(t, err)
	if results[0].difference == nil {
		t.Fatal("the different sockets were not detected")
	}
	must(t, tester.Shrink(t.Context(), results))
	if len(results[0].session.commands) != 3 {
		t.Errorf("want the login, SET and SELECT:\n%s", results[0].Describe())
	}
}

// testClosingEverySession imitates proxies that give up every session or transaction at a kill. Each
// error is truthful, so only a limit can fail the comparison. The sample is half that of 'make test'.
func testClosingEverySession(t *testing.T, tester *Tester) {
	for kind, failure := range map[*exception.Kind]error{
		exception.ClosedAtKill: errRefused, exception.Disconnected: io.EOF, exception.RolledBackAtKill: errDeadlock,
	} {
		results, err := tester.Record(t.Context(), slices.Repeat([]Session{script("DO 1", "DO 2")}, 150), pause(false))
		must(t, err)
		for _, r := range results {
			fail(1, failure)(r)
		}
		must(t, tester.Check(t.Context(), results))
		var report Report
		report.Add(results)
		if err := report.Exceptions.Err(); report.Differences > 0 || !strings.Contains(fmt.Sprint(err), kind.String()) {
			t.Errorf("%d differences and the error %v; want only too many of %s", report.Differences, err, kind)
		}
	}
}

func TestOnlyNeededExceptionsAreCounted(t *testing.T) {
	want := packet{kind: "OK", affected: 1, info: "Records: 1"}
	permitted := tolerance{rebuilt: true, tracker: true, migrated: true, inherits: true}
	for got, needed := range map[packet]exception.Set{
		want:                      nil,
		{kind: "OK", affected: 1}: {exception.RebuiltOK},
		{kind: "OK", info: want.info, status: statusSlow}: {exception.SlowFlag, exception.LostAffectedRows},
	} {
		var used exception.Set
		d := idMap{}.compare(response{packets: []packet{want}}, response{packets: []packet{got}}, permitted, &used)
		if d != nil || !slices.Equal(used, needed) {
			t.Errorf("%v: difference %v and exceptions %v, want %v", got, d, used, needed)
		}
	}
}
