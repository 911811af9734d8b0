package sim

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// fixedSeeds are the seeds that every run includes, among them those that have found a bug.
var fixedSeeds = []uint64{
	386, 10714, 17248, 17630, 17641, 17811, 18206, 18473, 18600, 18954, 19108, 20874, 34028, 100570,
	// Damage and a power cut: an older promise, or fewer chosen instances.
	1755442207069711, 1755443358114734, 1755443358164416,
	// A vote that was acknowledged late, after a chosen value had replaced it.
	445092,
	// A log that begins after the application's state ends.
	1755443358093652, 444692, 444968,
	// A damaged vote below a snapshot.
	1755443207706281, 1755443358139633, 1755443358160262, 1755443358167157, 1755443358195158,
	// A link that reorders, and a leader that resends everything after each gap.
	1755443358084020,
	// Entries that only a removed member still has in its log.
	2677,
	// A chosen value that is damaged before any sync covered it.
	3533333340032,
	// Two leaders, of the memberships before and after a change, each with a lease.
	80000045586,
	// A member learns from two histories, and its own has no checkpoint.
	1502103, 3708703, 14047882,
}

func check(t *testing.T, seed uint64) Stats {
	t.Helper()
	st, v := Run(seed)
	if v == nil {
		return st
	}
	if _, again := Explain(seed); again != nil {
		t.Log("\n" + strings.Join(again.Trace[max(0, len(again.Trace)-60):], "\n"))
	}
	what, more, _ := strings.Cut(v.Error(), "\n")
	t.Fatalf("%s; repeat with: go run ./internal/harness/sim/cmd/phxsim -seed %d -n 1\n%s", what, seed, more)
	return st
}

func TestFixedSeeds(t *testing.T) {
	var sum Stats
	for _, seed := range fixedSeeds {
		sum.Add(check(t, seed))
	}
	if testing.Short() {
		return
	}
	for seed := range uint64(200) {
		sum.Add(check(t, seed+1))
	}
	// Check that the schedules exercise enough faults to find bugs.
	if sum.Chosen < 5000 || sum.Told < 4000 || sum.Terms < 200 || sum.Crashes < 500 || sum.Members < 100 || sum.Snapshots < 30 || sum.Refused < 5 ||
		sum.Flips < 50 || sum.Repaired < 3 || sum.Gone < 3 || sum.Full < 20 || sum.SyncFails < 20 || sum.Ops < 1000 || sum.Abstained < 3 {
		t.Errorf("the schedules exercise too few faults: %+v", sum)
	}
	t.Logf("%+v", sum)
}

// TestSeedRange runs consecutive seeds: always the same ones, except in the long suite. Add a seed
// that fails to fixedSeeds.
func TestSeedRange(t *testing.T) {
	testenv.NotShort(t)
	first, count := testenv.Seed(t, 1000), uint64(5000)
	if testenv.Long() {
		count = 20_000
	}
	var sum Stats
	for i := range count {
		sum.Add(check(t, first+i))
	}
	t.Logf("%+v", sum)
}

// TestRestoredDisks also runs its schedules without the guard, to show that the rules can fail.
func TestRestoredDisks(t *testing.T) {
	testenv.NotShort(t)
	var sum Stats
	broken := map[string]int{}
	for k := range uint64(60) {
		seed := (k + 1) * Restore
		sum.Add(check(t, seed))
		w := newWorld(seed, false)
		w.unguarded = true
		if _, v := run(w); v != nil {
			broken[v.Rule]++
		}
	}
	if sum.Abstained < 20 || sum.Conflicts < 3 {
		t.Errorf("the schedules exercise too few faults: %+v", sum)
	}
	if broken["silent-branch"] == 0 || broken["two-values"]+broken["two-leases"] == 0 {
		t.Errorf("without the guard, only these rules are broken: %v", broken)
	}
	t.Log(sum.Abstained, sum.Conflicts, broken)
}

func TestSameSeedSameSchedule(t *testing.T) {
	for seed := uint64(1); seed <= 20; seed++ {
		a, _ := Run(seed)
		b, _ := Explain(seed)
		if a != b {
			t.Fatalf("seed %d: %+v, then %+v", seed, a, b)
		}
	}
}

// BenchmarkSchedules is for profiling schedules with -cpuprofile and -memprofile.
func BenchmarkSchedules(b *testing.B) {
	for seed := uint64(1); b.Loop(); seed++ {
		if _, v := Run(seed); v != nil {
			b.Fatal(v)
		}
	}
}
