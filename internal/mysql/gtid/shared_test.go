package gtid

import (
	"encoding/binary"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func numberedSource(i int) (src Source) {
	binary.BigEndian.PutUint32(src.UUID[:], uint32(i/2+1)*2654435761)
	src.Tag = []string{"", "tag"}[i%2]
	return src
}

// modeled pairs a set with a naive model of it.
type modeled struct {
	set     *Set
	members map[GTID]bool
}

func (m modeled) without(o modeled) map[GTID]bool {
	left := maps.Clone(m.members)
	maps.DeleteFunc(left, func(g GTID, _ bool) bool { return o.members[g] })
	return left
}

// Sets that descend from each other behave like independent ones, and the parser and Patch agree with ParseSet and String.
func TestSharedSetsMatchModel(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 1))
	var parser Parser
	var formatter Formatter
	sets := make([]modeled, 4)
	for i := range sets {
		sets[i] = modeled{&Set{}, map[GTID]bool{}}
	}
	for range 1000 {
		a, b := &sets[r.IntN(len(sets))], sets[r.IntN(len(sets))]
		before := a.set.String()
		mutate(r, a, b)
		for _, m := range sets {
			all := slices.Collect(m.set.All())
			if len(all) != len(m.members) || slices.ContainsFunc(all, func(g GTID) bool { return !m.members[g] || !m.set.Contains(g) }) {
				t.Fatalf("the set is %v, and the model %v", m.set, m.members)
			}
		}
		text := formatter.Format(a.set)
		plain, _ := ParseSet(a.set.String())
		parsed, err := parser.Parse([]byte(strings.ReplaceAll(text, ",", ",\n")))
		changed, _, ok := Changes(before, text)
		if err != nil || text != a.set.String() || parsed.String() != plain.String() || (ok && Patch(before, changed) != text) {
			t.Fatalf("%s, after %s, is parsed as %v (%v) or patched to %s", text, before, parsed, err, Patch(before, changed))
		}
		if a.set.Count() != uint64(len(a.members)) || a.set.Empty() != (len(a.members) == 0) || a.set.Intervals() != plain.Intervals() {
			t.Fatalf("%v has %d members in %d intervals", a.set, a.set.Count(), a.set.Intervals())
		}
		if o := sets[r.IntN(len(sets))]; a.set.ContainsSet(o.set) != (len(o.without(*a)) == 0) || a.set.Equal(o.set) != maps.Equal(a.members, o.members) {
			t.Fatalf("wrong comparison of %v and %v", a.set, o.set)
		}
	}
}

func mutate(r *rand.Rand, a *modeled, b modeled) {
	switch r.IntN(12) {
	case 0, 1:
		*a = modeled{b.set.Clone(), maps.Clone(b.members)}
	case 2:
		a.set.Union(b.set)
		maps.Copy(a.members, b.members)
	case 3:
		*a = modeled{a.set.Minus(b.set), a.without(b)}
	case 4:
		a.set.Subtract(b.set)
		a.members = a.without(b)
	case 5:
		*a = modeled{a.set.Intersect(b.set), a.without(modeled{members: a.without(b)})}
	default:
		for range []int{1, 1, 3, 60}[r.IntN(4)] {
			g := GTID{Source: numberedSource(r.IntN(4 * maxOwn)), GNO: 1 + r.Int64N(3)}
			a.set.Add(g)
			a.members[g] = true
		}
	}
}

// A node polls its server's set, and compares it with that of the log.
func TestAllocationsOfPollDoNotDependOnSources(t *testing.T) {
	allocations := func(sources int) float64 {
		var parser Parser
		log := &Set{}
		for i := range sources {
			log.Add(GTID{Source: numberedSource(2 * i), GNO: 1})
		}
		log = log.share()
		_, _ = parser.Parse([]byte(log.String()))
		log.Add(GTID{Source: numberedSource(0), GNO: 2})
		text := []byte(log.String())
		log.Add(GTID{Source: numberedSource(2), GNO: 2})
		return testing.AllocsPerRun(10, func() {
			server, err := parser.Parse(text)
			if end := log.Clone(); err != nil || !end.ContainsSet(server) || end.Minus(server).Count() != 1 || end.Equal(server) {
				t.Fatalf("the server lacks %v: %v", end.Minus(server), err)
			}
		})
	}
	if few, many := allocations(50), allocations(1500); many > few {
		t.Errorf("%v allocations with 50 sources, and %v with 1,500", few, many)
	}
}

func TestFormatterHandlesOnlyChangedEntries(t *testing.T) {
	const sources, rounds = 3000, 100
	set := &Set{}
	for i := range sources {
		set.Add(GTID{Source: numberedSource(i), GNO: 1})
	}
	var formatter Formatter
	text := formatter.Format(set)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for n := range rounds {
		set.Add(GTID{Source: numberedSource(n % 4), GNO: int64(n + 2)})
		text = formatter.Format(set)
	}
	runtime.ReadMemStats(&after)
	if text != set.String() {
		t.Errorf("got %s, want %v", text, set)
	}
	if bytes := int(after.TotalAlloc-before.TotalAlloc) / rounds; bytes > 2*len(text) {
		t.Errorf("each update of a text of %d bytes allocates %d bytes", len(text), bytes)
	}
}
