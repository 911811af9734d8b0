package replaydiff

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// afterFault returns the result of a session whose transaction was open at the fault. The suffix "!" gives a statement
// error 1213.
func afterFault(statements ...string) *Result {
	effects := map[string]effect{"UPDATE": write, "SELECT *": plainRead, "SELECT * FOR UPDATE": lockingRead, "CALL p()": write}
	r := &Result{schedule: &Schedule{sessions: make([]sessionPlan, 1)}, fault: 1, atFault: []position{{open: true, wrote: true, locked: true}}}
	for i, text := range statements {
		text, refused := strings.CutSuffix(text, "!")
		r.schedule.steps = append(r.schedule.steps, step{sql: text, effect: effects[text]})
		r.events = append(r.events, &event{step: i, began: i + 2, ended: i + 2})
		if refused {
			r.events[i].response = rollback
		}
	}
	return r
}

func TestError1213IsAcceptedOnlyWhereOneServerCanGiveIt(t *testing.T) {
	for story, want := range map[string]Class{
		"UPDATE!, UPDATE":                  "",
		"SELECT * FOR UPDATE!, COMMIT":     "",
		"BEGIN!, BEGIN, UPDATE":            "",
		"SAVEPOINT s, SET @v = 1, COMMIT!": "",
		"SELECT *!, SELECT *, UPDATE!":     "",
		"SELECT *!, BEGIN, UPDATE":         "",
		"SELECT *!, ROLLBACK, UPDATE":      "",
		"CALL p()!, CALL p()!, CALL p()":   "",
		"SAVEPOINT s!":                     MisplacedError,
		"RELEASE SAVEPOINT s!":             MisplacedError,
		"ROLLBACK TO s!":                   MisplacedError,
		"ROLLBACK!":                        MisplacedError,
		"SHOW WARNINGS!":                   MisplacedError,
		"SELECT 1!, DO 1!, COMMIT!":        "",
		"SELECT *!, SELECT 1, UPDATE!":     "",
		"SELECT 1!, SELECT 1":              ForgottenLoss,
		"SELECT 1, COMMIT!":                MisplacedError,
		askReadOnly + "!":                  MisplacedError,
		"SELECT *, UPDATE!":                MisplacedError,
		"ROLLBACK, UPDATE!":                MisplacedError,
		"UPDATE!, UPDATE!":                 MisplacedError,
		"SELECT *!, SELECT *!":             MisplacedError,
		"SELECT *!, BEGIN!":                MisplacedError,
		"SELECT *!, UPDATE!, COMMIT!":      MisplacedError,
		"SELECT *!, COMMIT":                ForgottenLoss,
		"SELECT *!, CALL p()":              ForgottenLoss,
		"SELECT *!, ROLLBACK TO s, UPDATE": ForgottenLoss,
		"SET TRANSACTION READ COMMITTED!":  MisplacedError,
	} {
		if got := afterFault(strings.Split(story, ", ")...).losses().class; got != want {
			t.Errorf("%s: got %q, want %q", story, got, want)
		}
	}
}

func TestReplayedTransactionIsLostOnlyWhereItsSnapshotCanShow(t *testing.T) {
	for story, want := range map[string]Class{
		"UPDATE, SELECT *!, UPDATE!":     "",
		"SELECT *, SELECT 1, UPDATE!":    "",
		"SELECT *, SELECT *!, COMMIT":    ForgottenLoss,
		"SELECT *, COMMIT!":              MisplacedError,
		"SELECT *, SELECT 1!":            MisplacedError,
		"SELECT *, SELECT * FOR UPDATE!": MisplacedError,
		"SELECT *, BEGIN, SELECT *!":     MisplacedError,
	} {
		r := afterFault(strings.Split(story, ", ")...)
		r.atFault[0].snapshot = true
		if l := r.losses(); l.class != want || (want == "" && l.victims[0]) {
			t.Errorf("%s: got %+v, want %q", story, l, want)
		}
	}
}

func TestPreparationNeitherReportsNorSettlesLoss(t *testing.T) {
	const readOnlyTransaction = 1792
	r := afterFault("UPDATE", "COMMIT!")
	r.events[0].response = response{code: readOnlyTransaction, unprepared: true}
	if l := r.losses(); l.class != "" || !l.victims[0] {
		t.Errorf("after a refused preparation: %+v", l)
	}
	r = afterFault("UPDATE!")
	r.events[0].unprepared = true
	if l := r.losses(); l.class != MisplacedError {
		t.Errorf("with error 1213 at the preparation: %+v", l)
	}
}

func TestRollbackLeavesLossUndecidedWithoutProbe(t *testing.T) {
	for probe, want := range map[probeResult][2]bool{notProbed: {true, false}, probePassed: {false, false}, probeRefused: {false, true}} {
		r := afterFault("SAVEPOINT s", "ROLLBACK")
		r.events[1].probe = probe
		if l := r.losses(); l.class != "" || [2]bool{len(l.undecided) > 0, l.victims[0]} != want {
			t.Errorf("probe %d: %+v", probe, l)
		}
	}
}

func TestOnlyWarningsFromBeforeFaultMayBeLost(t *testing.T) {
	for began, want := range map[int]bool{0: true, 2: false} {
		r := afterFault("DO 1 / 0", showWarnings)
		r.events[0].began = began
		r.events[1].response = response{rows: [][]string{{"Warning", "1105"}}, message: "phxsql: the warnings were lost"}
		if _, accepted := r.losses().refusals[1]; accepted != want {
			t.Errorf("after a statement that began at %d, accepted is %v", began, accepted)
		}
	}
}

func TestLedgerShowsPartialAndRepeatedTransfers(t *testing.T) {
	for _, c := range []struct {
		debits, credits string
		commit          response
		want            Class
	}{
		{"1", "1", response{}, ""},
		{"0", "0", response{code: codeLost}, ""},
		{"0", "1", response{}, PartialCommit},
		{"2", "2", response{}, WrongOutcome},
		{"1", "1", rollback, WrongOutcome},
		{"0", "0", rollback, NoProgress},
	} {
		r := afterFault("COMMIT")
		r.schedule.sessions[0].kind = Repeating
		r.schedule.transfers = []transfer{{id: 1}}
		r.schedule.steps[0].transfer = 1
		r.events[0].response = c.commit
		r.rows = [][]string{{ledger, "2", c.debits}, {ledger, "3", c.credits}}
		if got, _ := r.checkTransfers(); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

// sentBy returns the statements that the first client of a schedule sends if fails selects those that get error 1213.
func sentBy(s *Schedule, fails func(step) bool) (sent []step) {
	client := &session{}
	for i, st := range s.steps {
		if st.session != 0 || client.omits(st) {
			continue
		}
		e := &event{step: i}
		if fails(st) {
			e.response = rollback
		}
		client.record(st, e)
		sent = append(sent, st)
	}
	return sent
}

func TestClientsReactByTheirKinds(t *testing.T) {
	for seed := range 400 {
		s := GenerateReacting(rand.New(rand.NewPCG(uint64(seed), 0)), Defaults{}, seed)
		if slices.ContainsFunc(sentBy(s, func(step) bool { return false }), step.conditional) {
			t.Fatalf("seed %d: a client sends a conditional step without an error", seed)
		}
		if s.sessions[0].kind == Holding {
			continue
		}
		fails := map[Kind]func(step) bool{
			Ignoring:  func(st step) bool { return st.usesSavepoint() || st.sql == showWarnings },
			Nesting:   func(st step) bool { return st.block != 0 && st.role == inBlock },
			Repeating: func(st step) bool { return st.effect == write && st.afterFailureOf == 0 },
		}[s.sessions[0].kind]
		ends := 0
		for _, st := range sentBy(s, fails) {
			if st.ends && st.transfer == 1 {
				ends++
			}
		}
		if ends != 1 {
			t.Fatalf("seed %d: the client that %s ends its first transfer %d times", seed, s.sessions[0].kind, ends)
		}
	}
}
