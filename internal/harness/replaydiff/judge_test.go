package replaydiff

import (
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
)

var rollback = response{code: codeDeadlock, message: "the master has changed"}

// sample returns a result in which a transaction inserts a row, and a rival waits for it across the fault.
func sample(id int64, idText, at string) *Result {
	sent := time.Date(2030, time.May, 1, 12, 0, 0, 0, time.UTC)
	return &Result{
		schedule: &Schedule{sessions: make([]sessionPlan, 2), steps: []step{
			{sql: "INSERT", effect: write, transaction: 1, generates: true},
			{sql: "UPDATE", effect: write, session: 1},
			{sql: "SELECT", effect: plainRead, transaction: 1},
			{sql: "COMMIT", transaction: 1, ends: true},
		}},
		events: []*event{
			{step: 0, began: 1, ended: 1, response: response{affected: 1, id: id}, sent: sent, received: sent.Add(time.Second)},
			{step: 1, began: 2, ended: 5, response: response{affected: 1}},
			{step: 2, began: 4, ended: 4, response: response{rows: [][]string{{"10", at}}}},
			{step: 3, began: 5, ended: 5},
		},
		fault:   3,
		atFault: []position{{open: true, wrote: true}, {waiting: true}},
		rows:    [][]string{{"a", idText, "10", at}},
	}
}

func observedSample() *Result { return sample(1000017, "1000017", "2030-05-01 12:00:00.500000") }

// imitateSample is a stock server on which a restarted waiter changes two rows.
func imitateSample(observed *Result, v variant) *Result {
	r := sample(1000010, "1000010", stepTime(0).Format(time.DateTime))
	if len(v.restart) > 0 {
		r.events[1].affected = 2
	}
	for step, refusal := range observed.losses().refusals {
		r.events[step].response = refusal
	}
	return r
}

func TestJudge(t *testing.T) {
	storedAt := func(at string) func(*Result) {
		return func(r *Result) { *r = *sample(1000017, "1000017", at) }
	}
	for _, c := range []struct {
		name   string
		want   Class
		change func(*Result)
	}{
		{"another ID and time", Equal, func(*Result) {}},
		{"an error at the fault", RolledBack, func(r *Result) { r.events[2].response, r.events[3].response = rollback, rollback }},
		{"a commit after an error at a read", ForgottenLoss, func(r *Result) { r.events[2].response = rollback }},
		{"a restarted waiter", Restarted, func(r *Result) { r.events[1].affected = 2 }},
		{"a newer row", WrongResponse, func(r *Result) { r.events[2].rows[0][0] = "11" }},
		{"an older row", WrongResponse, func(r *Result) { r.events[2].rows[0][0] = "9" }},
		{"an error after continuing", MisplacedError, func(r *Result) { r.events[3].response = rollback }},
		{"a waiter passes the holder", WrongWait, func(r *Result) { r.events[1].ended = r.fault }},
		{"another stored value", WrongRows, func(r *Result) { r.rows[0][2] = "99" }},
		{"a missing row", WrongRows, func(r *Result) { r.rows = nil }},
		{"the reported ID is not stored", WrongRows, func(r *Result) { r.rows[0][1] = "1000018" }},
		{"the time that was read is not stored", WrongRows, func(r *Result) { r.rows[0][3] = "2030-05-01 12:00:00.500001" }},
		{"an early time", WrongTime, storedAt("2030-05-01 11:59:59.999999")},
		{"a late time", WrongTime, storedAt("2030-05-01 12:00:01.000001")},
		{"one ID in two rows", DuplicateID, func(r *Result) { r.rows = append(r.rows, r.rows[0]) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			observed := observedSample()
			c.change(observed)
			got, err := judge(observed, 0, func(v variant) (*Result, error) { return imitateSample(observed, v), nil })
			if err != nil || got.Class != c.want {
				t.Errorf("got %q, %v; want %q\n%s", got.Class, err, c.want, got.Report)
			}
		})
	}
}

func TestDeadlockIsNoLockWait(t *testing.T) {
	if got, _ := sortWaiters([][]string{{"a", "c"}, {"b", "a"}}); !reflect.DeepEqual(got, []string{"b", "a"}) {
		t.Errorf("a chain has the waiters %v", got)
	}
	if got, _ := sortWaiters([][]string{{"a", "b"}, {"b", "a"}}); len(got) > 0 {
		t.Errorf("a deadlock has the waiters %v", got)
	}
}

func TestUnresolvedDeadlockBecomesLockWait(t *testing.T) {
	var c cycle
	began := time.Now()
	later := began.Add(2 * detectionTime)
	waits := [][]string{{"a", "b"}, {"b", "a"}, {"a", "c"}, {"b", "c"}}
	if c.lasts(waits, began) || !c.lasts(waits, later) {
		t.Error("a deadlock must count as a wait only after InnoDB has had time to find it")
	}
	if c.lasts(waits[:2], later) {
		t.Error("InnoDB has had no time since the third transaction ended")
	}
}

func TestSeedDeterminesSchedule(t *testing.T) {
	for seed := range uint64(200) {
		generate := func() []any {
			random := rand.New(rand.NewPCG(seed, 0))
			return []any{Generate(random, Defaults{}), GenerateReacting(random, Defaults{}, int(seed)), GenerateCancellation(random, int(seed), "")}
		}
		if !reflect.DeepEqual(generate(), generate()) {
			t.Fatalf("seed %d gives two schedules", seed)
		}
	}
}

// A rival can change a row so that a read sees only another time.
func TestLaterSnapshotCanShowOnlyInTime(t *testing.T) {
	observed := observedSample()
	rival := observed.events[1]
	rival.sent = observed.events[0].received.Add(time.Second)
	rival.received = rival.sent.Add(time.Second)
	observed.events[2].rows[0][1] = "2030-05-01 12:00:02.500000"
	observed.rows = nil
	got, err := judge(observed, 0, func(variant) (*Result, error) {
		r := sample(1000010, "1000010", stepTime(0).Format(time.DateTime))
		r.rows = nil
		return r, nil
	})
	if err != nil || got.Class != WrongTime {
		t.Errorf("got %q, %v; want %q\n%s", got.Class, err, WrongTime, got.Report)
	}
}

func TestCheckOfMutexFailsAfterRivalHasGotIt(t *testing.T) {
	const lock = "SELECT v FOR UPDATE"
	for _, c := range []struct {
		check response
		want  Class
	}{{response{}, TwoHolders}, {rollback, ""}} {
		r := &Result{
			schedule: &Schedule{sessions: []sessionPlan{{kind: Holding}, {kind: Holding}}, steps: []step{
				{sql: lock, effect: lockingRead}, {sql: lock, effect: lockingRead, session: 1}, {protocol: pingOnly},
			}},
			events:  []*event{{step: 0, began: 1, ended: 1}, {step: 1, began: 2, ended: 3}, {step: 2, began: 4, ended: 4, response: c.check}},
			fault:   3,
			atFault: []position{{open: true, locked: true}, {waiting: true}},
		}
		if got, reason := r.violation(); got != c.want {
			t.Errorf("check with %v: got %q: %s", c.check, got, reason)
		}
	}
}

// Two statements wait for one transaction, which commits before the fault. The loser of their race goes on waiting,
// until the fault ends it.
func TestLoserOfRaceCanBeEndedByFault(t *testing.T) {
	const first, second = 1, 2
	const commit, fault = 4, 5
	wonBy := func(winner int) *Result {
		r := &Result{
			schedule: &Schedule{sessions: make([]sessionPlan, 3), steps: []step{
				{sql: "UPDATE", effect: write, transaction: 1},
				{sql: "UPDATE", effect: write, session: 1, transaction: 2},
				{sql: "UPDATE", effect: write, session: 2, transaction: 3},
				{sql: "COMMIT", transaction: 1, ends: true},
			}},
			events: []*event{
				{step: 0, began: 1, ended: 1},
				{step: first, began: 2, ended: fault, response: rollback},
				{step: second, began: 3, ended: fault},
				{step: 3, began: commit, ended: commit},
			},
			fault:   fault,
			atFault: []position{{}, {open: true, waiting: true}, {open: true, wrote: true}},
		}
		r.events[winner].ended = commit
		if winner == first {
			r.events[first].response = response{}
		}
		return r
	}
	got, err := judge(wonBy(second), 0, func(v variant) (*Result, error) {
		if v.race.at == commit {
			return wonBy(v.race.steps[0]), nil
		}
		return wonBy(first), nil
	})
	if err != nil || got.Class != Restarted {
		t.Errorf("got %q, %v; want %q\n%s", got.Class, err, Restarted, got.Report)
	}
}
