package replicator

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

func set(t testing.TB, text string) *gtid.Set {
	t.Helper()
	s, err := gtid.ParseSet(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// The test repeatedly voids (cancels) a random number of the newest transactions in the cluster's
// log, and then reads the source again from its beginning. Each source transaction must take effect
// exactly once and in order. The result is checked against a simple list of the transactions in
// effect.
func TestCanceledTransactionsAreReimportedExactlyOnce(t *testing.T) {
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	origins := []gtid.Source{{UUID: gtid.UUID{1}}, {UUID: gtid.UUID{1}, Tag: "a"}, {UUID: gtid.UUID{2}}}
	for range 200 {
		var source, logged []gtid.GTID
		for _, n := range random.Perm(40) {
			source = append(source, gtid.GTID{Source: origins[random.IntN(len(origins))], GNO: int64(n + 1)})
		}
		h := history{&gtid.Set{}, &gtid.Set{}}
		var model []gtid.GTID
		for applied := 0; applied < len(source); {
			for _, g := range source[:len(model)+random.IntN(len(source)-len(model)+1)] {
				if as, missing := h.next(g); missing {
					if !h.executed.Add(as) || h.original(as) != g {
						t.Fatalf("%v enters the log as %v, which is taken or stands for %v", g, as, h.original(as))
					}
					model, logged = append(model, g), append(logged, as)
				}
			}
			applied += random.IntN(len(model) - applied + 1)
			for _, as := range logged[applied:] {
				h.voided.Add(as)
			}
			model, logged = model[:applied], logged[:applied]
			inEffect := h.inEffect()
			if got := slices.DeleteFunc(slices.Clone(source), func(g gtid.GTID) bool { return !inEffect.Contains(g) }); !slices.Equal(got, model) ||
				!slices.Equal(model, source[:applied]) {
				t.Fatalf("in effect %v, model %v, source %v", got, model, source)
			}
		}
	}
}
