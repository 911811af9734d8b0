package failoverdiff

import (
	"slices"
	"testing"
)

func TestSameSeedGeneratesSameStatements(t *testing.T) {
	statements := func(seed uint64) (list []string) {
		p := NewPlan(seed)
		for _, s := range p.Scenes {
			for _, c := range slices.Concat(s.clients[:]...) {
				list = append(list, c.settings...)
				for _, txn := range c.script {
					for _, st := range txn.steps {
						list = append(list, st.sql)
					}
				}
			}
		}
		return append(list, p.String())
	}
	for seed := range uint64(30) {
		if !slices.Equal(statements(seed), statements(seed)) {
			t.Errorf("seed %d gives two plans", seed)
		}
	}
}

func TestCheckAcceptsOnlyLegalOutcomes(t *testing.T) {
	s, g := &Scene{Name: "s"}, &generator{}
	a, b := s.add("a", table{}), s.add("b", table{})
	both := func(o outcome, k int) record {
		return record{outcome: o, changes: []change{g.insert(a, "INSERT", []row{{k, 0}}).change, g.insert(b, "INSERT", []row{{k, 0}}).change}}
	}
	r := NewRun(&Plan{Scenes: []*Scene{s}}, &Tally{})
	r.records[s] = []record{both(acknowledged, 1), both(refused, 2), both(unknown, 3)}
	for name, c := range map[string]struct {
		a, b  []string
		legal bool
	}{
		"unknown is absent":    {[]string{"1|0"}, []string{"1|0"}, true},
		"unknown is present":   {[]string{"3|0", "1|0"}, []string{"1|0", "3|0"}, true},
		"unknown is partial":   {[]string{"1|0", "3|0"}, []string{"1|0"}, false},
		"acknowledged is lost": {nil, nil, false},
		"refused is present":   {[]string{"1|0", "2|0"}, []string{"1|0", "2|0"}, false},
		"a row is duplicated":  {[]string{"1|0", "1|0"}, []string{"1|0"}, false},
	} {
		if found := r.Check(Answers{{a.name, modelColumns}: c.a, {b.name, modelColumns}: c.b}); (len(found) == 0) != c.legal {
			t.Errorf("%s: found %v", name, found)
		}
	}
}
