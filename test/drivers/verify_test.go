package main

import "testing"

func TestClientResultsAreCheckedAgainstStoredRows(t *testing.T) {
	poolWith := func(id int64, text string) *pool {
		p := &pool{done: map[int64]bool{}}
		if text == "" {
			p.done[id] = true
		} else {
			p.failed = append(p.failed, failure{id: id, text: text})
		}
		return p
	}
	const (
		carriedOut = "it was carried out"
		nothing    = "nothing was done"
		lost       = "Lost connection"
	)
	for _, x := range []struct {
		id     int64
		result string
		// Each string is a possible state of the table: "1,2" means that the operation's first and
		// second rows exist, and "1,1" that its first row exists twice. The test passes each state
		// in stored to verify, which must accept only the states in valid.
		stored, valid []string
	}{
		{5, "", []string{"", "1", "1,1"}, []string{"1"}},
		{5, carriedOut, []string{"", "1", "1,1"}, []string{"1"}},
		{5, nothing, []string{"", "1"}, []string{""}},
		{5, lost, []string{"", "1", "1,1"}, []string{"", "1"}},
		{7, "", []string{"", "1", "2", "1,2", "1,1,2,2"}, []string{"1,2"}},
		{7, nothing, []string{"", "1", "1,2"}, []string{""}},
		{7, lost, []string{"", "1", "1,2"}, []string{"", "1,2"}},
	} {
		for _, parts := range x.stored {
			want := false
			for _, w := range x.valid {
				want = want || w == parts
			}
			if wrong := poolWith(x.id, x.result).verify(map[int64]string{0: "0", x.id: parts}); (len(wrong) == 0) != want {
				t.Errorf("operation %d, result %q, stored %q: %v", x.id, x.result, parts, wrong)
			}
		}
	}
	for _, x := range []struct {
		result, counter string
		want            bool
	}{{"", "1", true}, {"", "0", false}, {"", "2", false}, {nothing, "0", true},
		{nothing, "1", false}, {lost, "0", true}, {lost, "1", true}, {lost, "2", false}} {
		if wrong := poolWith(3, x.result).verify(map[int64]string{0: x.counter}); (len(wrong) == 0) != x.want {
			t.Errorf("result %q, the counter is %s: %v", x.result, x.counter, wrong)
		}
	}
}
