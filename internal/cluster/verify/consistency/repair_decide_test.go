package consistency

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// chunkThrough returns the chunk of the table s.NAME that ends at the given key.
func chunkThrough(name string, key int) Chunk {
	return Chunk{Table: Table{"s", name}, Range: table.Range{Key: []string{"id"}, Through: []table.KeyValue{{Int: new(strconv.Itoa(key))}}}}
}

func TestRepairPlanListsEachRepairableChunkOnce(t *testing.T) {
	now := time.Unix(100, 0)
	t1 := chunkThrough("t", 1)
	t2 := chunkThrough("t", 2)
	u1 := chunkThrough("u", 1)
	large := Chunk{Table: Table{"s", "large"}, Range: table.Range{Large: true}}
	indexes := Chunk{Table: t1.Table, Rule: indexRule}
	verdicts := []Verdict{{Where: []Chunk{t1, t2}}, {Where: []Chunk{chunkThrough("t", 2), large, indexes}}, {Where: []Chunk{indexes, u1}}}
	if got := planRepairs(verdicts, true, now); !slices.EqualFunc(got, []Chunk{t1, t2, u1}, Chunk.is) {
		t.Errorf("planned %v", got)
	}
	for i, want := range []string{
		"",
		"s.large: " + table.ErrNoChunkKey.Error() + ", so its rows cannot be repaired individually",
		"s.t: indexes, tablespaces and reference systems cannot be repaired individually",
	} {
		if v := verdicts[i]; v.Failed != want || v.failedAt.Equal(now) != (want != "") {
			t.Errorf("verdict %d failed at %v with %q, want %q", i, v.failedAt, v.Failed, want)
		}
	}
}

func TestAccountsAreRepairedOnlyIfAllMembersCan(t *testing.T) {
	for _, all := range []bool{false, true} {
		verdicts := []Verdict{{Where: []Chunk{{Table: Table{"mysql", "user"}, Rule: accountRule}}}}
		if got := planRepairs(verdicts, all, time.Unix(100, 0)); (len(got) == 1) != all || (verdicts[0].Failed == "") != all {
			t.Errorf("all members can: %v; planned %v, failed %q", all, got, verdicts[0].Failed)
		}
	}
}

func TestRepairResultDecidesVerdictAndRetry(t *testing.T) {
	chunk := chunkThrough("t", 1)
	right := Sum{Add: "1"}
	wrong := Sum{Add: "2"}
	unknown := Sum{Unknown: "busy"}
	answer := func(s Sum, done Repaired) []Result {
		return []Result{{Node: 2, Sums: []Sum{s}, Repaired: map[int]Repaired{0: done}}}
	}
	differs := Verdict{Node: 2, Where: []Chunk{chunk}}
	const unlisted = disposition(-1)
	busy := chunkRetry{why: "s.t on node 2: busy"}
	split := chunkRetry{why: busy.why, split: true}
	for _, c := range []struct {
		name    string
		before  Verdict // zero if the member is not known to differ
		results []Result
		retry   chunkRetry
		want    disposition // if this is the last attempt, and the chunk cannot be split
	}{
		{"repaired", differs, answer(right, Repaired{Rows: 3}), chunkRetry{}, wasRepaired},
		{"no longer differs", differs, answer(right, Repaired{}), chunkRetry{}, wasTransient},
		{"failed", differs, answer(wrong, Repaired{Failed: "no"}), chunkRetry{}, mustRebuild},
		{"busy", differs, answer(unknown, Repaired{Later: "busy"}), busy, awaitsRepair},
		{"too large", differs, answer(wrong, Repaired{Later: "busy", Large: true}), split, mustRebuild},
		{"not attempted", differs, answer(wrong, Repaired{}), chunkRetry{}, awaitsRepair},
		{"absent", differs, nil, chunkRetry{why: "s.t on node 2: it did not take part in the repair"}, awaitsRepair},
		{"absent, differs in another table", Verdict{Node: 2, Where: []Chunk{chunkThrough("u", 1)}}, nil, chunkRetry{}, awaitsRepair},
		{"absent, has already failed", Verdict{Node: 2, Where: differs.Where, Failed: "no"}, nil, chunkRetry{}, mustRebuild},
		{"failure outweighs repaired rows", Verdict{Node: 2, Repaired: 1}, answer(wrong, Repaired{Failed: "no"}), chunkRetry{}, mustRebuild},

		{"matching member", Verdict{}, answer(right, Repaired{}), chunkRetry{}, unlisted},
		{"matching member is busy", Verdict{}, answer(unknown, Repaired{Later: "busy"}), chunkRetry{}, unlisted},
		{"new difference is repaired", Verdict{}, answer(right, Repaired{Rows: 1}), chunkRetry{}, wasRepaired},
		{"new difference fails", Verdict{}, answer(wrong, Repaired{Failed: "no"}), chunkRetry{}, mustRebuild},
		{"new difference is too large", Verdict{}, answer(wrong, Repaired{Later: "busy", Large: true}), split, mustRebuild},
	} {
		a := repairAttempt{batch: []Chunk{chunk}, results: append(c.results, Result{Node: 1, Sums: []Sum{right}}), master: 1}
		a.by = map[paxos.NodeID]*Verdict{}
		if c.before.Node != 0 {
			a.by[2] = &c.before
		}
		a.found = maps.Clone(a.by)
		retry := a.record(0)
		a.failUnsplittable(0)
		got := unlisted
		if v := a.found[2]; v != nil {
			v.deferred = v.unrepaired(a.batch, a.results)
			got = v.disposition()
		}
		if retry != c.retry || got != c.want || a.found[1] != nil {
			t.Errorf("%s: retry %+v, disposition %d, verdicts %v", c.name, retry, got, a.found)
		}
	}
}

func TestRepairAddsToEarlierVerdictOfTheCheck(t *testing.T) {
	earlier := &Verdict{Node: 2, Where: []Chunk{chunkThrough("u", 1)}, Repaired: 5, Kept: "old.sql"}
	a := repairAttempt{
		batch:   []Chunk{chunkThrough("t", 1), chunkThrough("t", 2), chunkThrough("t", 3), chunkThrough("t", 4)},
		results: []Result{{Node: 2, Kept: "new.sql", Repaired: map[int]Repaired{0: {Rows: 1}, 1: {Failed: "first"}, 2: {Rows: 2}, 3: {Failed: "second"}}}},
		by:      map[paxos.NodeID]*Verdict{},
		found:   map[paxos.NodeID]*Verdict{2: earlier},
	}
	for i := range a.batch {
		a.record(i)
	}
	if earlier.Repaired != 8 || earlier.Failed != "s.t: first" || earlier.Kept != "new.sql" {
		t.Errorf("got %+v", *earlier)
	}
}

func TestRepairIsPostponedAfterAttemptsWithoutProgress(t *testing.T) {
	for _, c := range []struct {
		name     string
		noRetry  bool
		attempts string // s: the same chunks need another attempt; f: one is finished; d: one is divided; x: both at once
		want     string // p: proceed; r: pause and retry; P: postpone
		left     int
	}{
		{"finished", false, "fff", "ppp", 0},
		{"stuck", false, "ssss", "rrrP", 0},
		{"progress resets the count", false, "sssfsss", "rrrprrr", 2},
		{"a split is progress", false, "sssds", "rrrpr", 4},
		{"progress that keeps the number of chunks", false, "sssx", "rrrp", 3},
		{"caller retries", true, "fs", "pP", 0},
	} {
		q := repairQueue{todo: []Chunk{chunkThrough("t", 10), chunkThrough("t", 20), chunkThrough("t", 30)}, noRetry: c.noRetry}
		parts := []Chunk{chunkThrough("t", 5), chunkThrough("t", 6)}
		got := ""
		for _, attempt := range c.attempts {
			again := slices.Clone(q.batch())
			switch attempt {
			case 'f':
				again = again[1:]
			case 'd':
				again = append(again[1:], parts...)
			case 'x':
				again = append(again[2:], parts...)
			}
			got += map[repairStep]string{proceed: "p", pauseAndRetry: "r", postponeBatch: "P"}[q.advance(again)]
		}
		if got != c.want || len(q.todo) != c.left {
			t.Errorf("%s: got %s with %d chunks left", c.name, got, len(q.todo))
		}
	}
}

// Each chunk is busy for a random number of attempts. The queue must end, and must finish or
// postpone each chunk exactly once.
func TestRepairQueueLosesNoChunk(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	for range 100 {
		q := repairQueue{noRetry: r.IntN(4) == 0}
		busy := map[string]int{}
		for key := range 1 + r.IntN(3*repairChunksPerRound) {
			q.todo = append(q.todo, chunkThrough("t", key))
			busy[q.todo[key].String()] = []int{0, 1, 3, 1 << 30}[r.IntN(4)]
		}
		for attempts, limit := 0, repairTries*len(busy); len(q.todo) > 0; attempts++ {
			batch := q.batch()
			if len(batch) > repairChunksPerRound || attempts == limit {
				t.Fatalf("attempt %d has %d chunks", attempts, len(batch))
			}
			again := slices.DeleteFunc(slices.Clone(batch), func(c Chunk) bool { return busy[c.String()] == 0 })
			postponed := q.advance(again) == postponeBatch
			for _, c := range batch {
				n, open := busy[c.String()]
				if !open {
					t.Fatalf("%v is repaired again", c)
				}
				busy[c.String()]--
				if n == 0 || postponed {
					delete(busy, c.String())
				}
			}
		}
		if len(busy) > 0 {
			t.Fatalf("neither finished nor postponed: %v", busy)
		}
	}
}

func TestChecksumsDecideWhetherRowsAreCopied(t *testing.T) {
	rows := Sum{Shape: 1, Rows: 5, Add: "1"}
	overflow := Sum{Unknown: tooManyRows}
	missing := Repaired{Failed: "the table does not exist on both members"}
	for _, c := range []struct {
		name        string
		own, master Sum
		redefined   bool
		want        Repaired
		copies      bool
	}{
		{name: "equal", own: rows, master: rows},
		{name: "different rows", own: Sum{Shape: 1, Rows: 5, Add: "2"}, master: rows, copies: true},
		{name: "equal after ALTER TABLE", own: rows, master: rows, redefined: true, want: Repaired{Rows: 5}},
		{name: "different after ALTER TABLE", own: Sum{Shape: 1}, master: rows, redefined: true, copies: true},
		{name: "other columns", own: Sum{Shape: 2}, master: rows, want: Repaired{Failed: "its columns differ from the master's"}},
		{name: "no table here", own: Sum{Missing: true}, master: rows, want: missing},
		{name: "no table on the master", own: rows, master: Sum{Missing: true}, want: missing},
		{name: "dropped on both", own: Sum{Missing: true}, master: Sum{Missing: true}},
		{name: "locked here", own: Sum{Unknown: "locked"}, master: rows, want: Repaired{Later: "locked"}},
		{name: "locked on the master", own: rows, master: Sum{Unknown: "locked"}, want: Repaired{Later: "locked"}},
		{name: "too many rows here", own: overflow, master: rows, want: Repaired{Later: tooManyRows, Large: true}},
		{name: "too many rows on the master", own: rows, master: overflow, want: Repaired{Later: tooManyRows, Large: true}},
		{name: "too many rows on both", own: overflow, master: overflow, want: Repaired{Later: tooManyRows}},
	} {
		if got, final := withoutCopying(c.own, c.master, c.redefined); got != c.want || final == c.copies {
			t.Errorf("%s: got %+v, final %v", c.name, got, final)
		}
	}
}

// A failed repair makes the member rebuild its data, so a temporary error must not count as one.
func TestOnlyPermanentErrorsFailARepair(t *testing.T) {
	for cause, want := range map[error]string{
		&mysql.MySQLError{Number: 1205, Message: "lock wait timeout"}: "later",
		&mysql.MySQLError{Number: 1213, Message: "deadlock"}:          "later",
		&mysql.MySQLError{Number: 1114, Message: "table is full"}:     "later",
		&mysql.MySQLError{Number: 1062, Message: "duplicate entry"}:   "failed",
		errors.Join(errMaster, &mysql.MySQLError{Number: 1146}):       "later",

		errInService:         "later",
		errLarge:             "later split",
		errStillDiffers:      "failed",
		errNotKept:           "failed",
		table.ErrInexact:     "failed",
		mysql.ErrInvalidConn: "lost",
	} {
		_, done, err := repairOutcome(Sum{}, fmt.Errorf("repair s.t: %w", cause))
		var got []string
		for word, applies := range map[string]bool{"later": done.Later != "", "split": done.Large, "failed": done.Failed != "", "lost": err != nil} {
			if applies {
				got = append(got, word)
			}
		}
		slices.Sort(got)
		if strings.Join(got, " ") != want {
			t.Errorf("%v: got %v, want %s", cause, got, want)
		}
	}
}
