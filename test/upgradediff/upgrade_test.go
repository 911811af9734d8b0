package upgradediff

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/verify/rehearsal"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/sessiondiff"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/harness/testtools"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/test/mysqlsuite"
)

var (
	scripts = flag.Int("scripts", 0, "the number of regression tests")
	only    = flag.String("only-scripts", "", "run only the regression tests whose names match this pattern")
)

const (
	// Each script has only its first failures rehearsed, so that no single cause dominates.
	maxFailures = 8
	// A generated session runs for every sessionEvery tests. Because such sessions are valid on both series, one
	// for every plantEvery tests also gets a known change.
	sessionEvery, plantEvery = 5, 100
	// A statement that takes longer ends its script.
	statementLimit = 3 * time.Second
)

// The outcomes for a statement that fails only on the later series.
const (
	found     = "found"
	notPassed = "not passed"
	named     = "passed and named"
	silent    = "passed silently"
)

const plain, planted = "plain", "planted"

// unwanted matches the statements that wait, or that name another server or a file.
var unwanted = regexp.MustCompile(`(?i)sleep\s*\(|benchmark\s*\(|connection\s*=|create server|infile|://`)

// drill counts the outcomes by form.
type drill struct {
	*servers
	t         *testing.T
	succeeded int
	expected  int // errors that the suite expects
	seen      map[string]bool
	outcomes  map[string]map[string]int
}

func TestRehearsalPredictsUpgrade(t *testing.T) {
	if *scripts == 0 {
		testenv.RunBy(t, "drill NAME=upgrade")
	}
	seed := testenv.Seed(t, 1)
	tests := regressionTests(t, seed)
	d := &drill{servers: startServers(t), t: t, seen: map[string]bool{}, outcomes: map[string]map[string]int{"all": {}}}
	defer d.print()
	wanted, err := regexp.Compile(*only)
	must(t, err)
	for i := range min(*scripts, len(tests)) {
		if !wanted.MatchString(tests[i].Name) {
			continue
		}
		if i%sessionEvery == 0 {
			reset(t, d.earlier, d.later)
			queries := sessiondiff.GenerateReader((seed+uint64(i))|sessiondiff.Extended, nil).Queries()
			d.run(fmt.Sprint("session ", i), "sd", queries)
			if i%plantEvery == 0 {
				d.run(planted, "sd", withKnownChange(queries, i/plantEvery))
			}
		}
		cases, err := tests[i].ErrorCases()
		must(t, err)
		for _, c := range cases {
			if d.isNew(c) && d.succeedsOnEarlier(c) {
				reset(t, d.earlier, d.later)
				d.run(fmt.Sprint(i, " ", tests[i].Name), "test", c.Statements)
			}
		}
		if i%100 == 99 {
			t.Logf("%d scripts, %d expected errors", i+1, d.expected)
		}
	}
	if len(d.outcomes["all"]) == 0 {
		t.Error("no statement has failed on the later series; use more scripts")
	}
}

// isNew omits the cases that several tests share.
func (d *drill) isNew(c mysqlsuite.ErrorCase) bool {
	key := strings.Join(c.Statements, ";")
	known := d.seen[key]
	d.seen[key] = true
	return !known
}

// succeedsOnEarlier reports whether the earlier series lacks one of the errors that the later one's suite expects.
func (d *drill) succeedsOnEarlier(c mysqlsuite.ErrorCase) bool {
	reset(d.t, d.earlier)
	conn, end := connect(d.t, "unix("+d.earlier.Socket+")", "test")
	defer end()
	d.expected += len(c.Failing)
	s := &script{drill: d}
	for i, text := range c.Statements {
		if !unwanted.MatchString(text) && s.exec(conn, text) == nil && slices.Contains(c.Failing, i) {
			return true
		}
	}
	return false
}

// languageTests matches the suites of the SQL language.
var languageTests = regexp.MustCompile(`^(main|json|gcol|gis)\.`)

func regressionTests(t *testing.T, seed uint64) []mysqlsuite.Test {
	suite, err := testtools.FetchRegression(t.Context(), install.Options{})
	must(t, err)
	tests, err := mysqlsuite.Tests(suite.Dir)
	must(t, err)
	tests = slices.DeleteFunc(tests, func(test mysqlsuite.Test) bool { return !languageTests.MatchString(test.Name) })
	rand.New(rand.NewPCG(seed, 0)).Shuffle(len(tests), func(i, j int) { tests[i], tests[j] = tests[j], tests[i] })
	t.Logf("the suite has %d suitable tests", len(tests))
	return tests
}

func (d *drill) print() {
	d.t.Logf("%d statements have succeeded on the earlier series; of those that have failed on the later one:", d.succeeded)
	for _, name := range slices.Sorted(maps.Keys(d.outcomes)) {
		n := d.outcomes[name]
		d.t.Logf("%-28s %3d %s, %3d %s, %3d %s, %3d %s", name, n[found], found, n[notPassed], notPassed, n[named], named, n[silent], silent)
	}
}

// script is a session on each server.
type script struct {
	*drill
	name               string
	onEarlier, onLater *sql.Conn
	cause              string // of the latest plain statement that has failed
	lost               bool
}

func (d *drill) run(name, schema string, statements []string) {
	onEarlier, endEarlier := connect(d.t, "tcp("+d.addr+")", schema)
	defer endEarlier()
	onLater, endLater := connect(d.t, "unix("+d.later.Socket+")", schema)
	defer endLater()
	s := &script{drill: d, name: name, onEarlier: onEarlier, onLater: onLater}
	failures := 0
	for _, text := range statements {
		verb := sqltext.Head(text, sqltext.Mode{}, 1)
		if s.lost || failures == maxFailures {
			return
		}
		if unwanted.MatchString(text) || !s.fails(form{name: plain, text: text}) {
			continue
		}
		failures++
		switch {
		case verb.Is(0, "select", "with", "("):
			s.wrap(formsOfQuery(text))
		case verb.Is(0, "do"):
			s.wrap(formsOfQuery("SELECT" + text[verb[0].To():]))
		case verb.Is(0, "insert", "replace", "update", "delete"):
			s.wrap(formsOfStatement(text))
			return // the servers now differ, which would cause further failures
		case !verb.Is(0, "explain", "show", "prepare"):
			return
		}
	}
}

// withKnownChange returns the first query of a session, with something that the later series refuses.
func withKnownChange(queries []string, n int) []string {
	changes := []string{"1 AS external", "MD5(7)", "1 library", "SHA1(1 + 2)"}
	i := slices.IndexFunc(queries, func(q string) bool { return strings.HasPrefix(q, "SELECT") && !strings.ContainsAny(q, ";@") })
	if i < 0 {
		return nil
	}
	return []string{"SELECT " + changes[n%len(changes)] + " FROM (" + queries[i] + ") known"}
}

func (s *script) wrap(forms []form) {
	for _, f := range forms {
		if f.define == "" || !s.fails(form{name: "definition", text: f.define}) {
			s.fails(f)
		}
		if f.undo != "" {
			s.exec(s.onEarlier, f.undo)
			s.exec(s.onLater, f.undo)
		}
	}
}

func (s *script) exec(conn *sql.Conn, text string) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), statementLimit*time.Duration(1+len(text)>>22))
	defer cancel()
	_, err := conn.ExecContext(ctx, text)
	s.lost = s.lost || (err != nil && !wire.IsServerError(err))
	return err
}

// fails reports whether a statement fails only on the later series. It then counts the outcome of its rehearsal.
func (s *script) fails(f form) bool {
	var earlier []string
	if f.before != nil {
		earlier = slices.DeleteFunc(f.before(), func(text string) bool { return s.exec(s.onLater, text) != nil })
	}
	s.proxy.TakeSamples(0)
	s.proxy.TakeSamples(time.Hour)
	for _, text := range earlier {
		s.exec(s.onEarlier, text)
	}
	if s.exec(s.onEarlier, f.text) != nil {
		// Even a failure has effects, such as the release of locks. A success lets the servers differ.
		if f.name == plain && s.exec(s.onLater, f.text) == nil && !sqltext.Head(f.text, sqltext.Mode{}, 1).Is(0, "select", "do", "explain", "show") {
			s.lost = true
		}
		return false
	}
	s.programs.Observe(f.text, sqltext.Mode{})
	s.succeeded++
	failure := s.exec(s.onLater, f.text)
	if failure == nil || s.lost {
		return false
	}
	outcome, reason := s.judge(f, s.rehearse(f.limits))
	group := s.cause + ", wrapped"
	if f.name == plain {
		s.cause = s.causeOf(f.text)
		group = s.cause + ", " + plain
	}
	for _, key := range []string{"all", group, "form: " + f.name} {
		if s.outcomes[key] == nil {
			s.outcomes[key] = map[string]int{}
		}
		s.outcomes[key][outcome]++
	}
	s.t.Logf("%s | %s | %s | %.200q | %.120v | %s", outcome, f.name, s.name, strings.TrimSpace(f.text), failure, reason)
	if outcome == silent {
		s.t.Fail()
	}
	return true
}

// causeOf tells apart the failures that the table of defects knows.
func (s *script) causeOf(text string) string {
	statement := defects.Statement{Tokens: sqltext.Tokenize(text, sqltext.Mode{}), From: install.Pinned("8.4"), To: mysqltest.Engine(s.t).Version.Release()}
	switch {
	case s.name == planted:
		return planted
	case len(statement.Find()) > 0:
		return "known change"
	}
	return "unknown change"
}

// rehearse checks the proxy's samples, together with a query that would pass by itself.
func (s *script) rehearse(limits rehearsal.Limits) api.RehearsalReport {
	limits.Duty = 1
	c := rehearsal.NewComparison(limits)
	c.Add(s.proxy.TakeSamples(time.Hour))
	other, end := connect(s.t, "tcp("+s.addr+")", "sd")
	defer end()
	must(s.t, s.exec(other, "SELECT 1 AS bystander"))
	c.Add(s.proxy.TakeSamples(time.Hour))
	for c.Pending() {
		if err := c.Run(s.t.Context(), s.servers); err != nil {
			s.t.Log(err)
			break
		}
	}
	return c.Report()
}

func (s *script) judge(f form, r api.RehearsalReport) (outcome, reason string) {
	own := slices.DeleteFunc(r.Statements, func(st api.RehearsedStatement) bool { return strings.Contains(st.Text, "bystander") })
	outcome = silent
	for _, st := range own {
		for _, d := range st.Differences {
			if d.Kind == api.DiffersInError || d.Kind == api.DiffersByDefect {
				return found, d.Summary
			}
		}
		if len(st.Gaps) > 0 {
			outcome, reason = named, st.Gaps[0].Why
		}
	}
	switch {
	case f.name == "routine" && s.engineCheckNames("wrapped"):
		return found, "the engine check"
	case r.Verdict != api.RehearsalPassed:
		return notPassed, reason
	}
	return outcome, reason
}

// engineCheckNames reports whether the search that begins a rehearsal finds an object.
func (s *script) engineCheckNames(object string) bool {
	conn, err := s.earlier.DB.Conn(s.t.Context())
	must(s.t, err)
	defer conn.Close()
	inventory, err := defects.ReadInventory(s.t.Context(), conn)
	must(s.t, err)
	findings := inventory.FindNew(defects.Target{Release: mysqltest.Engine(s.t).Version.Release()})
	return slices.ContainsFunc(findings, func(f defects.Finding) bool { return strings.Contains(fmt.Sprint(f.Affected), object) })
}
